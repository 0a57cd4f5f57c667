#!/usr/bin/env bash
# Official clients with certificates, tokens, both and wrong ones: who gets in, and who does not.
# The parts are `access`, `certificates` (made by openssl) and `external` (an external authorizer); an argument runs one.
# `run.sh cost` measures instead what all that costs the server; it needs the load tool, by default LOADGEN=target/quick/loadgen.
# PERDURE_BIN is the server under test (default: target/debug/perdure, built beforehand).
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
root=$(cd "$here/../.." && pwd)
export PERDURE_BIN=${PERDURE_BIN:-$root/target/debug/perdure}
"$root/tests/sdk/run.sh" packages
venv=$root/tests/sdk/.venv
source "$root/tests/sdk/packages.sh"
python_packages "$here"
need_server
for part in ${1:-access certificates external}; do
  "$venv/bin/python" "$here/$part.py"
done
