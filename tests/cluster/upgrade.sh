#!/usr/bin/env bash
# Rolls three nodes from the previous release to the checkout and back, under load. Takes root, as run.sh does.
#
#   upgrade.sh [--rounds N]             on PostgreSQL
#   DATABASE=mysql upgrade.sh           or cassandra
#
# RELEASE is the commit to start from (default: the last line of tests/releases/releases.txt). It is built once, into
# target/releases, unless PREVIOUS_BIN names its program. PERDURE_BIN is the checkout's (default: target/debug/perdure).
set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
PREVIOUS_BIN=${PREVIOUS_BIN:-$("$here/../releases/build.sh" "${RELEASE:-}")}
PREVIOUS_BIN=$(realpath "$PREVIOUS_BIN")
export PREVIOUS_BIN
exec "$here/run.sh" upgrade "$@"
