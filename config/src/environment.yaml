# enable-template
# The variables of Temporal's container image as a static configuration. A problem is reported with the variables
# that its line names, so each line must name every variable that it depends on.
{{- $db := env "DB" | default "cassandra" | lower }}
{{- $es := eq (env "ENABLE_ES" | lower) "true" }}
{{- $ip := env "BIND_ON_IP" | default "127.0.0.1" }}
{{- $announced := env "TEMPORAL_BROADCAST_ADDRESS" | default $ip }}
{{- $port := env "FRONTEND_GRPC_PORT" | default "7233" }}
{{- /* Nodes that share a host have moved their gRPC ports, and must not meet at an HTTP port that they never named. */}}
{{- $alone := eq $port "7233" }}
{{- $httpPort := env "FRONTEND_HTTP_PORT" | default (ternary "7243" "0" $alone) }}
log:
  stdout: true
  level: {{ env "LOG_LEVEL" | quote }}
persistence:
  numHistoryShards: {{ env "NUM_HISTORY_SHARDS" | default "4" }}
  defaultStore: default
  visibilityStore: {{ ternary "es-visibility" "visibility" $es }} {{/* env "ENABLE_ES" */}}
  datastores:
{{- if eq $db "cassandra" }}
    default: {{/* env "DB" */}}
      cassandra:
        hosts: {{ env "CASSANDRA_SEEDS" | quote }}
        port: {{ env "CASSANDRA_PORT" | default "9042" }}
        keyspace: {{ env "KEYSPACE" | default "temporal" | quote }}
        user: {{ env "CASSANDRA_USER" | quote }}
        password: {{ env "CASSANDRA_PASSWORD" | quote }}
        allowedAuthenticators:
{{- if env "CASSANDRA_ALLOWED_AUTHENTICATORS" }}
{{- range $name := splitList "," (env "CASSANDRA_ALLOWED_AUTHENTICATORS") }}
          - {{ trim $name | quote }} {{/* env "CASSANDRA_ALLOWED_AUTHENTICATORS" */}}
{{- end }}
{{- end }}
        maxConns: {{ env "CASSANDRA_MAX_CONNS" | default "0" }}
        tls:
          enabled: {{ env "CASSANDRA_TLS_ENABLED" | default "false" }}
          caFile: {{ env "CASSANDRA_CA" | quote }}
          certFile: {{ env "CASSANDRA_CERT" | quote }}
          keyFile: {{ env "CASSANDRA_CERT_KEY" | quote }}
          caData: {{ env "CASSANDRA_CA_DATA" | quote }}
          certData: {{ env "CASSANDRA_CERT_DATA" | quote }}
          keyData: {{ env "CASSANDRA_CERT_KEY_DATA" | quote }}
          enableHostVerification: {{ env "CASSANDRA_HOST_VERIFICATION" | default "false" }}
          serverName: {{ env "CASSANDRA_HOST_NAME" | quote }}
{{- if env "CASSANDRA_ADDRESS_TRANSLATOR" }}
        addressTranslator:
          translator: {{ env "CASSANDRA_ADDRESS_TRANSLATOR" | quote }}
          options: {advertised-hostname: {{ env "CASSANDRA_ADDRESS_TRANSLATOR_OPTIONS" | quote }} }
{{- end }}
{{- else if eq $db "sqlite" }}
{{- range $store := splitList " " "default visibility" }}
{{- if not (and $es (eq $store "visibility")) }}
    {{ $store }}: {{/* env "DB" */}}
      sql:
        pluginName: sqlite
{{- if eq $store "default" }}
        databaseName: {{ env "DBNAME" | default "temporal" | quote }}
{{- else }}
        databaseName: {{ env "VISIBILITY_DBNAME" | default "temporal_visibility" | quote }}
{{- end }}
        connectAddr: localhost
        connectProtocol: tcp
        connectAttributes:
          mode: {{ env "SQLITE_MODE" | default "rwc" | quote }}
          cache: {{ env "SQLITE_CACHE" | default "private" | quote }}
          setup: {{ env "SQLITE_SETUP" | default "true" | quote }}
          journal_mode: {{ env "SQLITE_JOURNAL_MODE" | default "wal" | quote }}
          synchronous: {{ env "SQLITE_SYNCHRONOUS" | default "2" | quote }}
          busy_timeout: {{ env "SQLITE_BUSY_TIMEOUT" | default "10000" | quote }}
        maxConns: {{ env "SQL_MAX_CONNS" | default "1" }}
{{- end }}
{{- end }}
{{- else }}
{{- $mysql := eq $db "mysql8" }}
{{- $usual := ternary "3306" "5432" $mysql }}
{{- $seeds := ternary (env "MYSQL_SEEDS") (env "POSTGRES_SEEDS") $mysql }}
{{- $user := ternary (env "MYSQL_USER") (env "POSTGRES_USER") $mysql }}
{{- $password := ternary (env "MYSQL_PWD") (env "POSTGRES_PWD") $mysql }}
{{- $listSeeds := ternary (env "VISIBILITY_MYSQL_SEEDS") (env "VISIBILITY_POSTGRES_SEEDS") $mysql | default $seeds }}
{{- $listUser := ternary (env "VISIBILITY_MYSQL_USER") (env "VISIBILITY_POSTGRES_USER") $mysql | default $user }}
{{- $listPassword := ternary (env "VISIBILITY_MYSQL_PWD") (env "VISIBILITY_POSTGRES_PWD") $mysql | default $password }}
{{- range $store := splitList " " "default visibility" }}
{{- $main := eq $store "default" }}
{{- if or $main (not $es) }}
    {{ $store }}: {{/* env "DB" */}}
      sql:
        pluginName: {{ $db | quote }} {{/* env "DB" */}}
{{- if $main }}
        databaseName: {{ env "DBNAME" | default "temporal" | quote }}
        user: {{ $user | quote }}
        password: {{ $password | quote }}
        maxConns: {{ env "SQL_MAX_CONNS" | default "20" }}
        maxIdleConns: {{ env "SQL_MAX_IDLE_CONNS" | default "20" }}
        maxConnLifetime: {{ env "SQL_MAX_CONN_TIME" | default "1h" }}
{{- else }}
        databaseName: {{ env "VISIBILITY_DBNAME" | default "temporal_visibility" | quote }}
        user: {{ $listUser | quote }}
        password: {{ $listPassword | quote }}
        maxConns: {{ env "SQL_VIS_MAX_CONNS" | default "10" }}
        maxIdleConns: {{ env "SQL_VIS_MAX_IDLE_CONNS" | default "10" }}
        maxConnLifetime: {{ env "SQL_VIS_MAX_CONN_TIME" | default "1h" }}
{{- end }}
        connectProtocol: tcp
{{- $hosts := ternary $seeds $listSeeds $main }}
{{- $hostPort := or (and (not $main) (env "VISIBILITY_DB_PORT")) (env "DB_PORT") $usual }}
{{- if $mysql }}
        connectAddr: {{ and $hosts (print $hosts ":" $hostPort) | quote }} {{/* env "MYSQL_SEEDS" */}}
{{- if env "MYSQL_TX_ISOLATION_COMPAT" }}
        connectAttributes:
          tx_isolation: "'READ-COMMITTED'"
{{- end }}
{{- else }}
        connectAddr: {{ and $hosts (print $hosts ":" $hostPort) | quote }} {{/* env "POSTGRES_SEEDS" */}}
{{- end }}
        tls:
          enabled: {{ env "SQL_TLS_ENABLED" | default "false" }}
          caFile: {{ env "SQL_CA" | quote }}
          certFile: {{ env "SQL_CERT" | quote }}
          keyFile: {{ env "SQL_CERT_KEY" | quote }}
          enableHostVerification: {{ env "SQL_HOST_VERIFICATION" | default "false" }}
          serverName: {{ env "SQL_HOST_NAME" | quote }}
{{- end }}
{{- end }}
{{- end }}
{{- if $es }}
    es-visibility: {{/* env "ENABLE_ES" */}}
      elasticsearch:
        version: {{ env "ES_VERSION" | quote }}
        url:
          scheme: {{ env "ES_SCHEME" | default "http" }}
          host: {{ print (env "ES_SEEDS") ":" (env "ES_PORT" | default "9200") | quote }}
        username: {{ env "ES_USER" | quote }}
        password: {{ env "ES_PWD" | quote }}
        indices:
          visibility: {{ env "ES_VIS_INDEX" | default "temporal_visibility_v1_dev" | quote }}
{{- with env "ES_SEC_VIS_INDEX" }}
          secondary_visibility: {{ . | quote }} {{/* env "ES_SEC_VIS_INDEX" */}}
{{- end }}
{{- else if eq $db "cassandra" }}
    visibility: {{/* env "DB" */}}
      cassandra: {hosts: {{ env "CASSANDRA_SEEDS" | quote }}, keyspace: visibility}
{{- end }}
global:
  membership:
    maxJoinDuration: 30s
    broadcastAddress: {{ env "TEMPORAL_BROADCAST_ADDRESS" | quote }}
  pprof:
    port: {{ env "PPROF_PORT" | default "0" }}
  tls:
    refreshInterval: {{ env "TEMPORAL_TLS_REFRESH_INTERVAL" | default "0s" }}
    expirationChecks:
      warningWindow: {{ env "TEMPORAL_TLS_EXPIRATION_CHECKS_WARNING_WINDOW" | default "0s" }}
      errorWindow: {{ env "TEMPORAL_TLS_EXPIRATION_CHECKS_ERROR_WINDOW" | default "0s" }}
      checkInterval: {{ env "TEMPORAL_TLS_EXPIRATION_CHECKS_CHECK_INTERVAL" | default "0s" }}
    internode:
      server:
        certFile: {{ env "TEMPORAL_TLS_SERVER_CERT" | quote }}
        keyFile: {{ env "TEMPORAL_TLS_SERVER_KEY" | quote }}
        certData: {{ env "TEMPORAL_TLS_SERVER_CERT_DATA" | quote }}
        keyData: {{ env "TEMPORAL_TLS_SERVER_KEY_DATA" | quote }}
        clientCaFiles: [{{ env "TEMPORAL_TLS_SERVER_CA_CERT" | quote }}]
        clientCaData: [{{ env "TEMPORAL_TLS_SERVER_CA_CERT_DATA" | quote }}]
        requireClientAuth: {{ env "TEMPORAL_TLS_REQUIRE_CLIENT_AUTH" | default "false" }}
      client:
        serverName: {{ env "TEMPORAL_TLS_INTERNODE_SERVER_NAME" | quote }}
        disableHostVerification: {{ env "TEMPORAL_TLS_INTERNODE_DISABLE_HOST_VERIFICATION" | default "false" }}
        rootCaFiles: [{{ env "TEMPORAL_TLS_SERVER_CA_CERT" | quote }}]
        rootCaData: [{{ env "TEMPORAL_TLS_SERVER_CA_CERT_DATA" | quote }}]
    frontend:
      server:
        certFile: {{ env "TEMPORAL_TLS_FRONTEND_CERT" | quote }}
        keyFile: {{ env "TEMPORAL_TLS_FRONTEND_KEY" | quote }}
        certData: {{ env "TEMPORAL_TLS_FRONTEND_CERT_DATA" | quote }}
        keyData: {{ env "TEMPORAL_TLS_FRONTEND_KEY_DATA" | quote }}
        clientCaFiles: [{{ env "TEMPORAL_TLS_CLIENT1_CA_CERT" | quote }}, {{ env "TEMPORAL_TLS_CLIENT2_CA_CERT" | quote }}]
        clientCaData: [{{ env "TEMPORAL_TLS_CLIENT1_CA_CERT_DATA" | quote }}, {{ env "TEMPORAL_TLS_CLIENT2_CA_CERT_DATA" | quote }}]
        requireClientAuth: {{ env "TEMPORAL_TLS_REQUIRE_CLIENT_AUTH" | default "false" }}
      client:
        serverName: {{ env "TEMPORAL_TLS_FRONTEND_SERVER_NAME" | quote }}
        disableHostVerification: {{ env "TEMPORAL_TLS_FRONTEND_DISABLE_HOST_VERIFICATION" | default "false" }}
        rootCaFiles: [{{ env "TEMPORAL_TLS_SERVER_CA_CERT" | quote }}]
        rootCaData: [{{ env "TEMPORAL_TLS_SERVER_CA_CERT_DATA" | quote }}]
{{- if env "STATSD_ENDPOINT" }}
  metrics:
    statsd: {{/* env "STATSD_ENDPOINT" */}}
      hostPort: {{ env "STATSD_ENDPOINT" | quote }}
      prefix: temporal
{{- else if env "PROMETHEUS_ENDPOINT" }}
  metrics:
    prometheus:
      listenAddress: {{ env "PROMETHEUS_ENDPOINT" | quote }}
      timerType: {{ env "PROMETHEUS_TIMER_TYPE" | default "histogram" | quote }}
{{- end }}
  authorization:
    authorizer: {{ env "TEMPORAL_AUTH_AUTHORIZER" | quote }}
    claimMapper: {{ env "TEMPORAL_AUTH_CLAIM_MAPPER" | quote }}
    permissionsClaimName: {{ env "TEMPORAL_JWT_PERMISSIONS_CLAIM" | default "permissions" | quote }}
    permissionsRegex: {{ env "TEMPORAL_JWT_PERMISSIONS_REGEX" | quote }}
    jwtKeyProvider:
      keySourceURIs: [{{ env "TEMPORAL_JWT_KEY_SOURCE1" | quote }}, {{ env "TEMPORAL_JWT_KEY_SOURCE2" | quote }}]
      refreshInterval: {{ env "TEMPORAL_JWT_KEY_REFRESH" | default "1m" }}
services:
  frontend:
    rpc:
      grpcPort: {{ $port }} {{/* env "FRONTEND_GRPC_PORT" */}}
      membershipPort: {{ env "FRONTEND_MEMBERSHIP_PORT" | default "6933" }}
      httpPort: {{ $httpPort }} {{/* env "FRONTEND_HTTP_PORT" */}}
      bindOnIP: {{ $ip | quote }} {{/* env "BIND_ON_IP" */}}
{{- if env "USE_INTERNAL_FRONTEND" }}
  internal-frontend:
    rpc:
      grpcPort: {{ env "INTERNAL_FRONTEND_GRPC_PORT" | default "7236" }}
      membershipPort: {{ env "INTERNAL_FRONTEND_MEMBERSHIP_PORT" | default "6936" }}
      httpPort: {{ env "INTERNAL_FRONTEND_HTTP_PORT" | default (ternary "7246" "0" $alone) }}
      bindOnIP: {{ $ip | quote }} {{/* env "BIND_ON_IP" */}}
{{- end }}
  history:
    rpc:
      grpcPort: {{ env "HISTORY_GRPC_PORT" | default "7234" }}
      membershipPort: {{ env "HISTORY_MEMBERSHIP_PORT" | default "6934" }}
      bindOnIP: {{ $ip | quote }} {{/* env "BIND_ON_IP" */}}
  matching:
    rpc:
      grpcPort: {{ env "MATCHING_GRPC_PORT" | default "7235" }}
      membershipPort: {{ env "MATCHING_MEMBERSHIP_PORT" | default "6935" }}
      bindOnIP: {{ $ip | quote }} {{/* env "BIND_ON_IP" */}}
  worker:
    rpc:
      grpcPort: {{ env "WORKER_GRPC_PORT" | default "7239" }}
      membershipPort: {{ env "WORKER_MEMBERSHIP_PORT" | default "6939" }}
      bindOnIP: {{ $ip | quote }} {{/* env "BIND_ON_IP" */}}
clusterMetadata:
  failoverVersionIncrement: 10
  masterClusterName: active
  currentClusterName: active
  clusterInformation:
    active:
      enabled: true
      initialFailoverVersion: 1
      rpcAddress: {{ env "CLUSTER_RPC_ADDRESS" | default (print $announced ":" $port) | quote }}
      httpAddress: {{ env "CLUSTER_HTTP_ADDRESS" | default (ternary "" (print $announced ":" $httpPort) (eq $httpPort "0")) | quote }}
archival:
{{- range $subject := splitList " " "history visibility" }}
  {{ $subject }}:
    state: enabled
    enableRead: true
    provider:
      filestore: {fileMode: "0666", dirMode: "0766"}
{{- end }}
namespaceDefaults:
  archival:
    history: {state: disabled, URI: "file:///tmp/temporal_archival/development"}
    visibility: {state: disabled, URI: "file:///tmp/temporal_vis_archival/development"}
{{- if and (env "PUBLIC_FRONTEND_ADDRESS") (not (env "USE_INTERNAL_FRONTEND")) }}
publicClient:
  hostPort: {{ env "PUBLIC_FRONTEND_ADDRESS" | quote }}
{{- end }}
dynamicConfigClient:
  filepath: {{ env "DYNAMIC_CONFIG_FILE_PATH" | default "/etc/temporal/config/dynamicconfig/docker.yaml" | quote }}
  pollInterval: 60s
