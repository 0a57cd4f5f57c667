#!/usr/bin/env bash
# run.sh with lists in a database server, which is started for it: stores.sh postgres | mysql | opensearch [--seed N] ...
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
root=$(cd "$here/../.." && pwd)

# Sets `address` to that of a server, and keeps it for as long as this runs.
serve() { # SCRIPT [VERSION]
    local home=$root/target/services/$1${2:-} users
    mkdir -p "$home"
    exec {users}>"$home/users"
    flock --shared "$users"
    address=127.0.0.1:$("$root/tests/services/$1" "${@:2}")
}

sql() { # PLUGIN USER
    echo "{sql: {pluginName: $1, databaseName: filters_$$, connectAddr: '$address', connectProtocol: tcp, user: $2}}"
}

case ${1:-} in
    postgres)
        serve postgres 18
        MAIN_STORE=$(sql postgres12 postgres) LISTS_STORE=$MAIN_STORE
        ;;
    mysql)
        serve mysql 8.0
        MAIN_STORE=$(sql mysql8 root) LISTS_STORE=$MAIN_STORE
        ;;
    opensearch)
        serve opensearch
        LISTS_STORE="{elasticsearch: {url: {scheme: http, host: '$address'}, indices: {visibility: filters_$$}}}"
        ;;
    *)
        echo "$0: which store? There are: postgres mysql opensearch" >&2
        exit 2
        ;;
esac
PERDURE=$(realpath "${PERDURE_BIN:-$root/target/debug/perdure}")
export MAIN_STORE LISTS_STORE PERDURE
PERDURE_BIN=$here/configured "$here/run.sh" "${@:2}"
