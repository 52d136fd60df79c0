#!/bin/sh
# generate.sh WHAT regenerates one kind of committed file. Start it with `make generate WHAT=NAME`, because the Makefile sets Go's flags.
set -eu
go=${GO:-go}

case ${1-} in
api) ## testdata/api.txt, the list of public Go names
	"$go" test ./internal/repotest -count=1 -run TestPublicAPIIsListed -api
	;;
captures) ## The simulated captures in testdata
	"$go" run ./tools/mkcapture -dir testdata
	;;
figures) ## The charts and the tables in the docs, from the benchmarks' files in docs/data
	tools/ci/apt-install.sh gnuplot-nox
	gnuplot tools/bench/charts.gp
	"$go" test ./internal/repotest -count=1 -run TestDocsFigures -figures
	;;
notices) ## THIRD_PARTY_NOTICES
	"$go" test ./internal/repotest -count=1 -run TestThirdPartyNotices -notices
	;;
picture) ## The README's picture of a frame, from what sheaf inspect says about a recorded capture
	mkdir -p bin
	"$go" run ./tools/sheaf inspect --json --frame 340 testdata/recorded/mqtt-fanout-100.pcap.gz >bin/frame.json
	"$go" run ./tools/sheaf/internal/framepicture <bin/frame.json >bin/frame.svg
	mv bin/frame.svg docs/images/frame.svg
	;;
quality) ## The figures with which the step quality compares later changes, at a release
	tools/ci/check.sh quality -quality.record
	;;
recorded) ## The captures in testdata/recorded, and their figures in docs/data (4 minutes)
	"$go" run ./tools/mkcapture -record testdata/recorded
	"$go" run ./tools/bench -only sizes -page docs/benchmarks.md
	;;
ways) ## tools/simulate/testdata/ways.txt, the attempts that adoption costs each kind of client
	cd tools/simulate
	EXACT=1 "$go" test -timeout 0 -run '^TestTableOfWays$' -args -table.record
	;;
*)
	echo 'usage: make generate WHAT=NAME, with one of these names:' >&2
	awk -F '[)] ## ' '/^[a-z]+[)] ## / { printf "  %-10s%s\n", $1, $2 }' "$0" >&2
	exit 2
	;;
esac
