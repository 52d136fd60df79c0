#!/usr/bin/env bash
# freeze.sh PROGRAM ARGUMENT... runs a program, and keeps stopping it or one of its child processes for a random time,
# as an overloaded host would. Most stops last up to 0.2 s, and one in thirty up to 3 s. The exit code is the program's.
set -u

# sleep_up_to MILLISECONDS sleeps for a random time.
sleep_up_to() {
	local ms=$((RANDOM % $1 + 1))
	sleep "$((ms / 1000)).$(printf %03d $((ms % 1000)))"
}

# The program gets a process group of its own, so that no other process is ever stopped.
set -m
"$@" &
program=$!
set +m
for signal in HUP INT QUIT TERM; do
	trap "kill -$signal -- -$program; kill -CONT -- -$program" $signal
done

while sleep_up_to 400 && kill -0 $program; do
	members=($(pgrep -g $program || echo $program))
	victim=${members[RANDOM % ${#members[@]}]}
	kill -STOP "$victim"
	sleep_up_to $((RANDOM % 30 == 0 ? 3000 : 200))
	kill -CONT "$victim"
done >/dev/null 2>&1 &

wait $program
