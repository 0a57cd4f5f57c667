#!/usr/bin/env bash
# Compares the metrics of Temporal's server and Perdure for the same workload.
# PERDURE_BIN is the server under test (default: target/debug/perdure, built beforehand).
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
source "$here/../sdk/packages.sh"
compare "$here/compare.py" "$@"
