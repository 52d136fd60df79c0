#!/bin/sh
# Runs fuzz targets for FUZZTIME each (30s, or 1000x for so many executions), three
# at a time, one worker each: all of the module, or those whose "./folder Name" matches
# the regular expression in $1. A finding is printed with the input's file, and is an
# error. A target that ends with "context deadline exceeded" and no input found nothing:
# go test says so, now and then, when the time ends while an input is running. A target
# whose time ends among its known inputs has tried no new one, and is printed as NOT FUZZED.
set -eu
export GO="${GO:-go}" FUZZTIME="${FUZZTIME:-30s}"

declaration='^func Fuzz[A-Za-z0-9_]*(.* \*testing\.F)'
targets=$(
	for dir in $(grep -rl --include='*_test.go' "$declaration" . | xargs -n1 dirname | sort -u); do
		grep -h "$declaration" "$dir"/*_test.go | sed "s|func \(Fuzz[A-Za-z0-9_]*\).*|$dir \1|" | sort
	done | grep -E "${1:-.}"
) || {
	echo "no fuzz target matches ${1:-}" >&2
	exit 2
}

# Built once each, so that two runs do not build the same package twice.
echo "$targets" | cut -d' ' -f1 | sort -u | xargs "$GO" vet
# Making an input smaller may take a minute by default, in which nothing new is tried.
echo "$targets" | xargs -P 3 -L 1 sh -c '
	out=$(mktemp)
	trap "rm -f $out" EXIT
	said() {
		runs=$(sed -n "s/^fuzz:.* execs: \([0-9]*\) .*/\1/p" "$out" | tail -n 1)
		# The executions include the known inputs.
		known=$(sed -n "s|^fuzz:.* baseline coverage: [0-9]*/\([0-9]*\) .*|\1|p" "$out" | tail -n 1)
		if [ "${runs:-0}" -le "${known:-0}" ]; then
			echo "$1: NOT FUZZED, because no new input was tried in $FUZZTIME"
		else
			echo "$1: $runs executions, $2"
		fi
	}
	if "$GO" test -run "^\$" -fuzz "^$2\$" -fuzztime "$FUZZTIME" -fuzzminimizetime 100x -parallel 1 "$1" >"$out" 2>&1; then
		said "$1 $2" "nothing found"
	elif grep -q "^ *context deadline exceeded" "$out" && ! grep -q "Failing input written" "$out"; then
		said "$1 $2" "nothing found when the time ended in the middle of an input"
	else
		echo "$1 $2 FAILED"
		cat "$out"
		exit 255
	fi' fuzz
