#!/usr/bin/env bash
# Fixtures of what releases have stored and handed out. See README.md.
#
#   run.sh [PYTEST ARGUMENT...]         the checkout opens all of them; -k postgres picks some
#   run.sh record RELEASE [SETUP...]    records those of PERDURE_BIN, which was built from the commit RELEASE
#
# PERDURE_BIN is the server under test (default: target/debug/perdure, built beforehand).
set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
root=$(cd "$here/../.." && pwd)
PERDURE_BIN=$(realpath "${PERDURE_BIN:-$root/target/debug/perdure}")
export PERDURE_BIN PYTHONPATH=$root/tests/sdk/python
venv=$root/tests/sdk/.venv
# shellcheck source=tests/sdk/packages.sh
source "$root/tests/sdk/packages.sh"
python_packages "$root/tests/sdk/python"
python_packages "$here"

if [[ ${1:-} == record ]]; then
    # Debian 12 has pg_dump 15, which reads no newer server.
    export PERDURE_POSTGRES=15 PERDURE_MYSQL=8.0 PERDURE_CASSANDRA=4.1
    exec "$venv/bin/python" "$here/record.py" "${@:2}"
fi
exec "$venv/bin/python" -m pytest -q -p no:cacheprovider "$here" "$@"
