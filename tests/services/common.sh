# What the scripts of this folder have in common; they source it with the name of a server in `name`.
#
# A server is started by whoever needs it first. The caller holds a shared lock on target/services/NAME/users from before
# his call until he needs the server no more. When nobody has held it for ten seconds the server ends and its data goes.
# SERVICES_HOME names another folder, for a server that nobody shares; with SERVICES_INSTALL_ONLY none is started.
# shellcheck shell=bash
# shellcheck disable=SC2034  # Some are for the scripts alone.
set -euo pipefail

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
PATH=$root/target/tools/bin:$PATH
home=${SERVICES_HOME:-$root/target/services/$name}
mkdir -p "$home" "$root/target/tools"

fail() {
    echo "$0: $*" >&2
    exit 1
}

# An authority in FOLDER, and certificates of a server on `localhost` and of a client.
certificates() { # FOLDER
    local name
    mkdir "$1"
    (
        cd "$1"
        new() { openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 30 "$@" 2>>"$home/tls.log"; }
        new -subj /CN=authority -keyout authority.key -out authority.crt
        for name in localhost client; do
            new -CA authority.crt -CAkey authority.key -subj "/CN=$name" -addext "subjectAltName=DNS:$name" \
                -addext basicConstraints=critical,CA:FALSE -keyout "$name.key" -out "$name.crt"
        done
    ) || fail "could not make certificates; see $home/tls.log"
}

# Sets `java` to one of these releases: the machine's own, or the first of them from conda-forge. Ends with 3 where the machine
# has neither: tests that need the server are skipped then.
find_java() { # RELEASE...
    local found release tool
    found=$(java -version 2>&1 | sed -n 's/.*version "\(1\.\)\?\([0-9]*\).*/\2/p' || true)
    java=java
    for release in "$@"; do
        [[ $found != "$release" ]] || return 0
    done
    tool=$root/target/tools/java$1
    java=$tool/bin/java
    if ! command -v micromamba >/dev/null && [[ ! -e $tool/ready ]]; then
        echo "$0: $name needs Java ${*/#/or }, or micromamba to get it" | sed 's/Java or /Java /' >&2
        exit 3
    fi
    # Several servers may want it at once.
    (
        flock 9
        [[ -e $tool/ready ]] || bring "$tool" "openjdk=$1"
    ) 9>"$tool.lock"
}

# Makes a folder of packages from conda-forge.
bring() { # FOLDER PACKAGE...
    local folder=$1
    shift
    rm -rf "$folder"
    micromamba create --yes --quiet --override-channels --channel conda-forge --prefix "$folder" "$@" \
        >"$home/install.log" 2>&1 || fail "could not get $* from conda-forge; see $home/install.log"
    touch "$folder/ready"
}

# Runs a server until it ends or nobody needs it, then removes its folder.
guard() { # FOLDER SIGNAL COMMAND...
    local folder=$1 signal=$2 server idle=0 fd
    shift 2
    # A lock that the caller keeps in a descriptor of its own would live on here, and the server with it.
    for fd in /proc/"$BASHPID"/fd/*; do
        if [[ $fd -ef $home/users ]]; then
            fd=${fd##*/}
            exec {fd}>&-
        fi
    done
    "$@" &
    server=$!
    echo "$server" >"$home/pid"
    exec 7>"$home/users"
    while kill -0 "$server" 2>/dev/null; do
        sleep 1
        if ! flock --nonblock --exclusive 7; then
            idle=0
            continue
        fi
        # Whoever wants it while it ends waits for this lock, and then starts another.
        idle=$((idle + 1))
        if ((idle == 10)); then
            kill "-$signal" "$server"
            break
        fi
        flock --unlock 7
    done
    wait "$server" || true
    rm -rf "$folder"
}

# Starts a server that says READY in its log, and ends by SIGNAL. Fails if its port turns out to be taken.
launch() { # FOLDER PORT READY SIGNAL COMMAND...
    local folder=$1 port=$2 ready=$3 signal=$4 guard
    shift 4
    : >"$home/log"
    # A process group of its own: what ends a test must not end the server under the others.
    set -m
    guard "$folder" "$signal" "$@" >>"$home/log" 2>&1 </dev/null 8>&- &
    guard=$!
    set +m
    disown
    while kill -0 "$guard" 2>/dev/null; do
        if grep -q "$ready" "$home/log"; then
            echo "$port" >"$home/port"
            return
        fi
        sleep 0.1
    done
    grep -q 'Address already in use' "$home/log" || fail "it did not start; see $home/log"
    return 1
}

# Prints the port of the server. Unless it runs, `install` brings its programs to the folder `programs`, once, and `start`
# starts it.
serve() {
    # One start at a time; the others then find it running.
    exec 8>"$home/starting"
    flock 8
    [[ -e $programs/ready ]] || install
    [[ -z ${SERVICES_INSTALL_ONLY:-} ]] || return 0
    if ! { [[ -e $home/pid ]] && kill -0 "$(<"$home/pid")" 2>/dev/null; }; then
        start || start || start || fail "three ports were taken one after the other"
    fi
    cat "$home/port"
}
