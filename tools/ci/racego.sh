#!/bin/sh
# racego.sh COMMAND... runs a command with a go command whose race detector works in virtual time.
#
# Go 1.26 runs all timers of a synctest bubble in one race context. If two threads receive from expired timers
# at the same moment, they corrupt that context and the test crashes (golang/go#78156). Go 1.27 uses the context
# of each processor instead, and this script makes the same change in an overlay. Delete it when go.mod requires 1.27.
set -eu
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT

# GOROOT gets another path, because a toolchain may lie in the module cache, where overlays are not allowed.
ln -s "$("${GO:-go}" env GOROOT)" "$dir/go"
timers=$dir/go/src/runtime/time.go
sed -e 's/tsLocal = &bubble\.timers$/tsLocal = \&gp.m.p.ptr().timers/' \
	-e 's/gp\.racectx = bubble\.timers\.raceCtx$/gp.racectx = gp.m.p.ptr().timers.raceCtx/' "$timers" >"$dir/time.go"
printf '{"Replace": {"%s": "%s"}}\n' "$timers" "$dir/time.go" >"$dir/overlay.json"

PATH=$dir/go/bin:$PATH GOROOT=$dir/go GOTOOLCHAIN=local GOFLAGS="${GOFLAGS:-} -overlay=$dir/overlay.json" "$@"
