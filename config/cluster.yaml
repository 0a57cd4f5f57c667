# enable-template
# One file for every node of a cluster: `make cluster` starts three nodes from it, each on its own address.
# The keys are those of Temporal's static configuration. `perdure config check config/cluster.yaml` validates it.
log:
  stdout: true
  level: {{ default "info" (env "LOG_LEVEL") }}
  format: console

persistence:
  defaultStore: main
  visibilityStore: main
  numHistoryShards: {{ default "128" (env "NUM_HISTORY_SHARDS") }} # cannot be changed after the database is created
  datastores:
    main:
      sql:
        pluginName: postgres12
        databaseName: {{ default "perdure" (env "DBNAME") }} # created at the first start
        connectAddr: {{ default "127.0.0.1" (env "POSTGRES_SEEDS") }}:{{ default "5432" (env "DB_PORT") }}
        connectProtocol: tcp
        user: {{ default "perdure" (env "POSTGRES_USER") }}
        password: {{ env "POSTGRES_PWD" | quote }}
        maxConns: 20

{{ if env "TLS_DIR" -}}
# The files that `perdure tls init` generates; docs/configuration.md describes each key.
global:
  tls:
    refreshInterval: {{ default "1m" (env "TLS_REFRESH_INTERVAL") }}
    internode:
      allowPlaintext: {{ default "false" (env "TLS_ALLOW_PLAINTEXT") }} # true while a cluster migrates to TLS
      server:
        certFile: {{ env "TLS_DIR" }}/{{ env "BIND_ON_IP" }}.pem
        keyFile: {{ env "TLS_DIR" }}/{{ env "BIND_ON_IP" }}.key
        requireClientAuth: true
        clientCaFiles: [{{ env "TLS_DIR" }}/ca.pem]
      client:
        serverName: perdure-node
        rootCaFiles: [{{ env "TLS_DIR" }}/ca.pem]
    frontend:
      allowPlaintext: {{ default "false" (env "TLS_ALLOW_PLAINTEXT") }}
      server:
        certFile: {{ env "TLS_DIR" }}/{{ env "BIND_ON_IP" }}.pem
        keyFile: {{ env "TLS_DIR" }}/{{ env "BIND_ON_IP" }}.key
        requireClientAuth: true
        clientCaFiles: [{{ env "TLS_DIR" }}/clients-ca.pem]
{{ end }}
{{ if env "DYNAMIC_CONFIG_FILE_PATH" -}}
dynamicConfigClient:
  filepath: {{ env "DYNAMIC_CONFIG_FILE_PATH" }}
  pollInterval: 10s
{{ end }}
services:
  frontend:
    rpc:
      bindOnIP: {{ default "127.0.0.1" (env "BIND_ON_IP") }}
      grpcPort: 7233 # for clients
      membershipPort: 6933 # for the other nodes
  history:
    rpc:
      bindOnIP: {{ default "127.0.0.1" (env "BIND_ON_IP") }}
      grpcPort: 7234 # answers health checks, as do the ports below
      membershipPort: 6934
  matching:
    rpc:
      bindOnIP: {{ default "127.0.0.1" (env "BIND_ON_IP") }}
      grpcPort: 7235
      membershipPort: 6935
  worker:
    rpc:
      bindOnIP: {{ default "127.0.0.1" (env "BIND_ON_IP") }}
      grpcPort: 7239
      membershipPort: 6939

clusterMetadata:
  currentClusterName: active
  masterClusterName: active
  failoverVersionIncrement: 10
  clusterInformation:
    active:
      enabled: true
      initialFailoverVersion: 1
      rpcAddress: 127.0.0.1:7233
