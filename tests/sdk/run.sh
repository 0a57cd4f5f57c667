#!/usr/bin/env bash
# End-to-end tests with the official SDKs. Installs what it needs into tests/sdk.
#
#   run.sh [python] [typescript] [go] [java] [compare] [-- PATTERN]
#   run.sh packages
#
# Without a part, all of them run; `packages` only installs. PATTERN picks scenarios: a pytest -k expression, a regular
# expression over test names (typescript), globs of scenario names (compare).
# PERDURE_BIN is the server under test (default: target/debug/perdure, built beforehand).
set -uo pipefail
# Not -e: it is off inside functions whose result is tested, so each step says what follows.

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd) || exit
root=$(cd "$here/../.." && pwd) || exit
venv=$here/.venv
source "$here/packages.sh" || exit

parts=()
while (($#)); do
  case $1 in
    python | typescript | go | java | compare | packages) parts+=("$1") ;;
    --) shift; break ;;
    -h | --help) sed -n '2,10s/^# \{0,1\}//p' "${BASH_SOURCE[0]}"; exit 0 ;;
    *) echo "run.sh: unknown part '$1' (python, typescript, go, java, compare)" >&2; exit 2 ;;
  esac
  shift
done
pattern=("$@")
((${#parts[@]})) || parts=(python typescript go java compare)

export PERDURE_BIN=${PERDURE_BIN:-$root/target/debug/perdure}
[[ -n ${PERDURE_ADDRESS:-} ]] || need_server || exit

# Installs when the list of packages is newer than the last installation.
node_packages() (
  take_turns node || return
  local lock=$here/typescript/package-lock.json stamp=$here/typescript/node_modules/.installed
  [[ $stamp -nt $lock ]] ||
    { (cd "$here/typescript" && npm ci --no-audit --no-fund --loglevel error) && touch "$stamp"; }
)

go_worker() (
  take_turns go && cd "$here/go" && go build -o worker .
)

# Maven only brings the packages: the compiler alone is much quicker.
java_worker() (
  take_turns java || return
  local jars=$here/java/target/dependency stamp=$here/java/target/.installed
  [[ $stamp -nt $here/java/pom.xml ]] ||
    { mvn --quiet --batch-mode --file "$here/java/pom.xml" dependency:copy-dependencies && touch "$stamp"; } || return
  local compiled=$here/java/target/.compiled
  [[ -e $compiled && -z $(find "$here"/java/*.java "$stamp" -newer "$compiled") ]] ||
    { javac --release 17 -cp "$jars/*" -d "$here/java/target/classes" "$here"/java/*.java && touch "$compiled"; }
)

# The scenarios whose workflows are written in one language.
scenarios() {
  python_packages "$here/python" || return
  (cd "$here/python" && "$venv/bin/python" -m pytest -m "$1" ${pattern[0]+-k "${pattern[0]}"})
}

run_python() { scenarios python; }
run_go() { go_worker && scenarios go; }
run_java() { java_worker && scenarios java; }

run_typescript() {
  node_packages || return
  (cd "$here/typescript" && npx --no-install tsc -p . &&
    node --import tsx --test --test-reporter=spec \
      ${pattern[0]+--test-name-pattern="${pattern[0]}"} ./*.test.ts)
}

run_packages() {
  python_packages "$here/python" && python_packages "$here/compare" && node_packages && go_worker && java_worker
}

run_compare() {
  python_packages "$here/python" && python_packages "$here/compare" && go_worker && java_worker || return
  (cd "$here/compare" && "$venv/bin/python" -m pytest -q -p no:cacheprovider && "$venv/bin/python" compare.py "${pattern[@]}")
}

failed=()
for part in "${parts[@]}"; do
  echo "== $part"
  began=$SECONDS
  "run_$part" || failed+=("$part")
  echo "== $part: $((SECONDS - began)) s"
done
if ((${#failed[@]})); then
  echo "failed: ${failed[*]}" >&2
  exit 1
fi
