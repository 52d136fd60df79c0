#!/bin/sh
# Runs fuzz targets for FUZZTIME each (30s, or 1000x for so many executions), three
# at a time, one worker each: all of the module, or those whose "./folder Name" matches
# the regular expression in $1. A finding is printed with the input's file, and is an
# error. A target that ends with "context deadline exceeded" and no input found nothing:
# go test says so, now and then, when the time ends while an input is running.
#
# A target that has tried no new input is printed as NOT FUZZED, and is an error too. On a loaded machine, a time can
# end among the known inputs. Such a target then gets a count instead, which no load can shorten.
set -eu
export GO="${GO:-go}" FUZZTIME="${FUZZTIME:-30s}"

# new_inputs is the number of inputs that such a count adds to the known ones.
new_inputs=100

# fuzz FOLDER NAME LIMIT runs a target, and sets runs, known and outcome. A finding ends the script, and xargs with it.
fuzz() {
	# Making an input smaller may take a minute by default, in which nothing new is tried.
	if "$GO" test -vet=off -run '^$' -fuzz "^$2\$" -fuzztime "$3" -fuzzminimizetime 100x -parallel 1 "$1" >"$out" 2>&1; then
		outcome='nothing found'
	elif grep -q '^ *context deadline exceeded' "$out" && ! grep -q 'Failing input written' "$out"; then
		outcome='nothing found when the time ended in the middle of an input'
	else
		echo "$1 $2 FAILED"
		cat "$out"
		exit 255
	fi
	# The executions include the known inputs.
	runs=$(sed -n 's/^fuzz:.* execs: \([0-9]*\) .*/\1/p' "$out" | tail -n 1)
	known=$(sed -n 's|^fuzz:.* baseline coverage: [0-9]*/\([0-9]*\) .*|\1|p' "$out" | tail -n 1)
}

has_tried_new_input() { [ "${runs:-0}" -gt "${known:-0}" ]; }

# xargs starts this script again for each target, with the arguments -target FOLDER NAME.
if [ "${1-}" = -target ]; then
	shift
	out=$(mktemp)
	trap 'rm -f "$out"' EXIT

	limit=$FUZZTIME
	fuzz "$1" "$2" "$limit"
	if ! has_tried_new_input && [ "$limit" = "${limit%x}" ]; then
		limit=$((${known:-0} + new_inputs))x
		fuzz "$1" "$2" "$limit"
	fi
	if ! has_tried_new_input; then
		echo "$1 $2: NOT FUZZED, because no new input was tried in $limit"
		exit 1
	fi
	echo "$1 $2: $runs executions, $outcome"
	exit
fi

declaration='^func Fuzz[A-Za-z0-9_]*(.* \*testing\.F)'
targets=$(
	for dir in $(grep -rl --include='*_test.go' "$declaration" . | xargs -n1 dirname | sort -u); do
		grep -h "$declaration" "$dir"/*_test.go | sed "s|func \(Fuzz[A-Za-z0-9_]*\).*|$dir \1|" | sort
	done | grep -E "${1:-.}"
) || {
	echo "no fuzz target matches ${1:-}" >&2
	exit 2
}

# The packages are vetted once here. go test would analyse their instrumented dependencies again.
echo "$targets" | cut -d' ' -f1 | sort -u | xargs "$GO" vet
echo "$targets" | xargs -P 3 -L 1 "$0" -target
