#!/usr/bin/env bash
# steps.sh 'TARGET...' ['TARGET...'] runs make targets, keeps going after a failure, and ends
# with a summary. The second list runs beside the first, with the niceness $NICE, so that it
# uses the CPU time that waiting tests leave. The output of a target is printed when it ends,
# and can be followed in $LOGS/TARGET.log (default bin/check). A target that succeeds although
# it could check nothing prints "NAME: NOT RUN, ...", and is listed as not run.
set -u
logs=${LOGS:-bin/check}
mkdir -p "$logs" && summary=$(mktemp) || exit
trap 'rm -f "$summary"' EXIT

# run NICENESS TARGET... runs the targets one after another.
run() {
	local niceness=$1 target began result
	shift
	for target; do
		began=$SECONDS result=ok
		echo "==> make $target: started"
		nice -n "$niceness" make --no-print-directory "$target" >"$logs/$target.log" 2>&1 || result=FAILED
		if [ "$result" = ok ] && grep -q '^[[:alnum:]-]*: NOT RUN, ' "$logs/$target.log"; then
			result='not run'
		fi
		cat "$logs/$target.log"
		printf '%-7s %5d s  make %s\n' "$result" $((SECONDS - began)) "$target" | tee -a "$summary"
	done
}

# A pipeline, unlike a background job, also ends on Ctrl-C.
{ run "${NICE:-0}" ${2:-} >&3 | run 0 ${1:-}; } 3>&1

printf '\nSummary after %d s (logs in %s):\n' $SECONDS "$logs"
cat "$summary"
[ "$(grep -cE '^(ok|not run) ' "$summary")" -eq "$(wc -w <<<"$*")" ]
