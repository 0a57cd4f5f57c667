#!/usr/bin/env bash
# The workload of `perdure chaos` on a node that keeps its state in a database server.
#
#   stores.sh postgres | mysql | cassandra    the node is killed repeatedly
#   stores.sh cassandra-hosts                 one of three Cassandra hosts is paused, and another is killed
#
# Everything runs in private network and PID namespaces, which needs root, and ends with them.
# PERDURE_BIN is the server under test (default: target/debug/perdure, built beforehand).
set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
root=$(cd "$here/../.." && pwd)
perdure=$(realpath "${PERDURE_BIN:-$root/target/debug/perdure}")
store=${1:-}
case $store in
    postgres) service=("$root/tests/services/postgres" 18) ;;
    mysql) service=("$root/tests/services/mysql" 8.0) ;;
    cassandra | cassandra-hosts) service=("$root/tests/services/cassandra" 4.1) ;;
    *)
        echo "$0: which store? There are: postgres mysql cassandra cassandra-hosts" >&2
        exit 2
        ;;
esac

if [[ ${2:-} != inside ]]; then
    # The namespaces have no network access, so download everything first.
    SERVICES_INSTALL_ONLY=1 "${service[@]}"
    folder=$(mktemp -d "${TMPDIR:-/tmp}/perdure-stores.XXXXXX")
    chmod 711 "$folder"
    if ! TMPDIR=$folder unshare --net --pid --mount-proc --kill-child -- "$0" "$store" inside; then
        echo "$0: logs and report are in $folder" >&2
        exit 1
    fi
    exec rm -rf "$folder"
fi

ip link set lo up
cd "$TMPDIR"

# Starts a server whose files are in a folder, and sets `port`.
serve() { # FOLDER
    local users
    mkdir "$1"
    exec {users}>"$1/users"
    flock --shared "$users"
    port=$(SERVICES_HOME=$PWD/$1 "${service[@]}")
}

sql() { # PLUGIN USER
    echo "{sql: {pluginName: $1, databaseName: chaos, connectAddr: '127.0.0.1:$port', connectProtocol: tcp, user: $2}}"
}

plan=node-dies replicas=()
file="{sql: {pluginName: sqlite, databaseName: $PWD/lists.db, connectAddr: localhost, connectProtocol: tcp}}"
case $store in
    postgres)
        serve database
        main=$(sql postgres12 postgres) lists=$main
        ;;
    mysql)
        serve database
        main=$(sql mysql8 root) lists=$main
        ;;
    cassandra)
        serve database
        main="{cassandra: {hosts: 127.0.0.1, port: $port, keyspace: chaos, user: cassandra, password: cassandra}}" lists=$file
        ;;
    cassandra-hosts)
        for host in 1 2 3; do CASSANDRA_HOST=$host serve "host-$host"; done
        main="{cassandra: {hosts: '127.0.0.1,127.0.0.2', port: $port, keyspace: chaos, datacenter: datacenter1}}" lists=$file
        plan=host-dies replicas=(--replicas datacenter1=3)
        # A host accepts connections before gossip has announced it to the others.
        for host in 1 2 3; do
            until (($(grep -o '[0-9.:]* is now UP' "host-$host/log" | sort -u | wc -l) == 2)); do sleep 0.1; done
        done
        ;;
esac
cat >node.yaml <<END
persistence:
  defaultStore: main
  visibilityStore: lists
  numHistoryShards: 8
  datastores: {main: $main, lists: $lists}
$(sed -n '/^services:/,$s/{{.*}}/127.0.0.1/;/^services:/,$p' "$root/config/cluster.yaml")
END
"$perdure" db create --config-file node.yaml "${replicas[@]}"

# Restarts the node when it is killed, as a service manager would.
keep() {
    local status=137
    while ((status == 137)); do
        "$perdure" start --config-file node.yaml --namespace default --allow-no-auth &
        echo $! >node.pid
        wait $! && status=0 || status=$?
    done
}
keep >node.log 2>&1 &
keeper=$!
until "$perdure" describe cluster --address 127.0.0.1:7233 >/dev/null 2>&1; do
    kill -0 "$keeper"
    sleep 0.1
done
"$perdure" chaos --plan "$here/$plan.yaml" --i-own-this-cluster 127.0.0.1:7233
"$perdure" db check --address 127.0.0.1:7233
