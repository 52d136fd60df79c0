#!/usr/bin/env bash
# steps.sh 'TARGET...' ['TARGET...' 'TARGET...'] runs make targets, keeps going after a failure, and ends
# with a summary. The targets of the first list run one at a time, and have the machine to themselves.
# The other two lists run before it, side by side. The output of a target is printed when it ends,
# and can be followed in $LOGS/TARGET.log (default bin/check). A target that succeeds although
# it could check nothing prints "NAME: NOT RUN, ...", and is listed as not run.
set -u
logs=${LOGS:-bin/check}
mkdir -p "$logs" && summary=$(mktemp) || exit
trap 'rm -f "$summary"' EXIT

# run TARGET... runs the targets one after another.
run() {
	local target began result
	for target; do
		began=$SECONDS result=ok
		echo "==> make $target: started"
		make --no-print-directory "$target" >"$logs/$target.log" 2>&1 || result=FAILED
		if [ "$result" = ok ] && grep -q '^[[:alnum:]-]*: NOT RUN, ' "$logs/$target.log"; then
			result='not run'
		fi
		cat "$logs/$target.log"
		printf '%-7s %5d s  make %s\n' "$result" $((SECONDS - began)) "$target" | tee -a "$summary"
	done
}

# A pipeline, unlike a background job, also ends on Ctrl-C.
{ run ${2:-} >&3 | run ${3:-}; } 3>&1
run ${1:-}

printf '\nSummary after %d s (logs in %s):\n' $SECONDS "$logs"
cat "$summary"
[ "$(grep -cE '^(ok|not run) ' "$summary")" -eq "$(wc -w <<<"$*")" ]
