#!/usr/bin/env bash
# flakes.sh RUNS ARGUMENT... repeats go test with the arguments while each CPU runs a busy loop, and freeze.sh stops the tests'
# processes at random. It prints the output of the failures, and ends with a list of the packages and tests that have failed.
set -u -o pipefail
runs=${1:-}
if ! [[ $runs =~ ^[1-9][0-9]*$ ]]; then
	echo "flakes: the number of runs is '$runs': expected 1 or more" >&2
	exit 2
fi
shift
freeze=$(cd "$(dirname "$0")" && pwd)/freeze.sh
log=$(mktemp) || exit
trap 'kill $(jobs -p) 2>/dev/null; rm -f "$log"' EXIT

for _ in $(seq "$(nproc 2>/dev/null || getconf _NPROCESSORS_ONLN)"); do
	# The loop also ends if this script is killed.
	while kill -0 $$; do :; done >/dev/null 2>&1 &
done

failed=0
for run in $(seq "$runs"); do
	echo "==> run $run of $runs"
	"${GO:-go}" test -count=1 -exec "'$freeze'" "$@" 2>&1 | tee -a "$log" | awk '$1 != "ok" && $1 != "?"' || failed=$((failed + 1))
done

echo "$failed of $runs runs have failed."
# go test names a package after its tests. A package fails without a test if it crashes or does not compile.
awk -v runs="$runs" '
	/^ *--- FAIL: / { tests[++n] = " " $3 }
	/^FAIL\t/ {
		if (n == 0) failures[$2]++
		for (; n > 0; n--) failures[$2 tests[n]]++
	}
	END { for (name in failures) printf "  %s: %d of %d\n", name, failures[name], runs }
' "$log" | LC_ALL=C sort
[ "$failed" -eq 0 ]
