#!/bin/sh
# modlint.sh fails unless go.mod and go.sum are tidy, and go.mod has one block of direct requirements and then one of
# indirect ones. go mod tidy keeps such a layout, but does not restore it.
set -eu
"${GO:-go}" mod tidy -diff
awk '
	function fail(why) { print "go.mod:" NR ": " why; failed = 1 }
	/^require/ && (++block > 2 || $2 != "(") { fail("expected only two require blocks") }
	/^[a-z)]/ { inside = /^require \(/; next }
	inside && NF && $1 != "//" && block == 1 && /\/\/ indirect/ { fail($1 " is indirect, and belongs in the second block") }
	inside && NF && $1 != "//" && block == 2 && !/\/\/ indirect/ { fail($1 " is direct, and belongs in the first block") }
	END { exit failed }
' go.mod
