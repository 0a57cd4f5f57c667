#!/usr/bin/env bash
# Builds the program of a release from this repository's history, once, and prints its path.
#
#   build.sh [COMMIT]       default: the last line of releases.txt
set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
root=$(cd "$here/../.." && pwd)
release=${1:-$(tail -n 1 "$here/releases.txt")}
folder=$root/target/releases/$release
if [[ ! -x $folder/perdure ]]; then
    rm -rf "$folder"
    mkdir -p "$folder/source"
    git -C "$root" archive "$release" | tar -x -C "$folder/source"
    (
        cd "$folder/source"
        CARGO_INCREMENTAL=0 CARGO_PROFILE_DEV_DEBUG=false \
            cargo build --locked --target-dir target --package perdure-server --bin perdure
    ) >&2
    mv "$folder/source/target/debug/perdure" "$folder/perdure"
    rm -rf "$folder/source"
fi
echo "$folder/perdure"
