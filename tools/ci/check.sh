#!/bin/sh
# check.sh STEP [ARGUMENT...] runs one check. Start it with `make check STEP=NAME`, because the Makefile sets Go's flags.
# `make check STEP=help` lists the steps. With PAGES_ONLY=1, a step that reads pages runs only the tests that may do so.
set -eu
step=${1:?usage: check.sh STEP}
shift
packages=${PACKAGES:?is not set. Use: make check STEP=$step}
unset PACKAGES # The programs that the tests start must not inherit so common a name.
go=${GO:-go}

# The steps skip go test's own vet pass, which would repeat the work of lint.
# The tag and the linker's flag let tests with gVisor run in virtual time, as internal/testbed/bubble explains.
test_flags='-vet=off -tags=bubble -ldflags=-checklinkname=0'
# The tag short leaves out the code that needs nats-server or go-redis, which are slow to compile. test-long runs its tests.
short_flags='-short -tags=bubble,short'

# `make check` runs these end-to-end and package tests. `make check-all` runs the other end-to-end tests, and all package tests.
core_e2e='^Test(Isolation|Exact|MosquittoClients|Restart|RestartKeepsConnections|KillBoth|SlowLossyLink|Split|NothingLeftBehind|Commands|ReadOnlyCommands|TUNIsRepaired|Fallback|Twins|TLSExact|TLSClientOutlivesGateways|TLSTermination|ClientCertificates|BrokerSeesEachDevice|GuestsHost|BrokerRecipe|BridgeBesideTheTunnel|OrdinarySetups|ContainersAreAdoptedLikeTheHostsPrograms|SiteNetworks|RootlessPage|RootlessFiles|SeveralGateways|Purge|DDS|DemoTUN|DemoAfterGoInstall|PageInBrowser)$'
core_packages='^Test(Debian|Exposure|MakeBuild|PackagedDocumentation|ManPagesAndCompletions)$'

prepare() { tools/ci/prepare.sh "$@"; }

gotestsum() {
	"$go" run gotest.tools/gotestsum --jsonfile "bin/check/$step.json" --hide-summary skipped \
		--post-run-command "$go run ./tools/ci/skips" "$@"
}

go_test() { gotestsum --format standard-quiet -- $test_flags "$@"; }

lab_test() {
	export E2E=1
	gotestsum --format standard-verbose -- $test_flags -count=1 "$@"
}

# The packages run one at a time, because each can fill the CPUs.
e2e_test() { lab_test -p 1 ./e2e ./e2e/tls ./e2e/vm ./e2e/bench "$@"; }

# page_tests FOLDER prints a pattern for the tests below a folder that may read pages. An empty pattern selects all tests.
page_tests() {
	listed=$("$go" run ./tools/ci/longtests -pages)
	echo "$listed" | sed -n "s|^$1[^ ]* -run=||p" | paste -s -d '|' -
}

# Fewer garbage collections save the linters and the tests about a third of their CPU time.
collect_less_often() { export GOGC="${GOGC-400}"; }

# The packages are the same whether make or a packager runs their script. Only test-packages-core builds them with
# the Makefile's flags, which spares CI a second compilation. Those affect only debugging information, which the packages lack.
use_packagers_flags() { export GOFLAGS="$USER_GOFLAGS"; }

# cross_test EMULATOR ARGUMENT... tests for the CPU in GOARCH. With -trimpath, it shares its compiled packages with test-packages.
cross_test() { "$go" test -trimpath -vet=off -count=1 -exec "$@"; }

case $step in
help)
	awk -F '[)] ## ' '/^##@ / { printf "\n%s\n", substr($0, 5) } /^[a-z0-9-]+[)] ## / { printf "  %-20s%s\n", $1, $2 }' "$0"
	;;

# These are the recipes of the Makefile's targets that are no step of a check.
test)
	collect_less_often
	go_test $short_flags $packages
	;;
test-full)
	collect_less_often
	export LONG=1
	go_test -timeout 20m $packages
	;;
e2e)
	prepare lab sdks
	e2e_test -timeout 55m "$@"
	;;
compile)
	collect_less_often
	"$go" build $packages
	;;

##@ Steps of make check
lint) ## Run gofmt, go vet, staticcheck, headerlint, and the check for an untidy go.mod
	collect_less_often
	sources=$(git ls-files '*.go')
	unformatted=$(gofmt -l $sources)
	if [ -n "$unformatted" ]; then
		printf 'not gofmt-ed:\n%s\n' "$unformatted"
		exit 1
	fi
	tools/ci/modlint.sh
	"$go" run ./tools/ci/headerlint $sources
	"$go" vet -tags bubble $packages
	# `go tool staticcheck` would ignore GOFLAGS, and compile the standard library again.
	"$go" run honnef.co/go/tools/cmd/staticcheck -tags bubble $packages
	;;
simulate-exact) ## Run all simulator tests with exact replay, which also judges the targets for bytes and seconds
	collect_less_often
	export EXACT=1
	go_test -count=1 -timeout 40m ./tools/simulate
	;;
test-long) ## Run the long cases that make test leaves out, except the simulator's
	collect_less_often
	mkdir -p bin/check
	"$go" run ./tools/ci/longtests >bin/check/long-tests
	# The slowest packages start first, or they would end alone beside idle CPUs.
	slowest='tools/sheaf/internal/cmd/replay|tools/bench'
	{
		grep -E "^./($slowest) " bin/check/long-tests
		grep -Ev "^./($slowest|tools/simulate) " bin/check/long-tests
	} |
		gotestsum --format standard-quiet --raw-command -- \
			xargs -L 1 -P "$(getconf _NPROCESSORS_ONLN)" "$go" test -json $test_flags -timeout 20m
	;;
race) ## Test the concurrent packages with the race detector
	# The race detector runs on everything below these folders except the codec and the cores, which have no goroutines.
	# The two slowest packages start first, or one would end alone beside idle CPUs.
	listed=$("$go" list ./engine ./netstack ./engine/... ./netstack/... ./tunnel/... ./tools/checker ./tools/demo ./internal/testbed/bubble ./internal/testbed/check)
	cores='lane/(lanecore|thin)|split/(beat|conncore|estimate|hold|keepalive|oneway|retained|stream)'
	concurrent=$(echo "$listed" | grep -Ev "/engine/(aggregate|wire|$cores)(/|\$)")
	export CGO_ENABLED=1
	go_test -race $concurrent
	;;
compat) ## Compare the working tree with the last release, run the two side by side, and roll back (needs the git history)
	collect_less_often
	export COMPAT=1
	go_test ./tools/compat -count=1 -timeout 30m
	;;
test-user) ## Run make test as an ordinary user without a TUN driver, IPv6 or namespaces, with another umask and time zone (root)
	tools/ci/apt-install.sh iproute2 procps tzdata
	tools/ci/machine.sh user make test PACKAGES="$packages"
	;;
e2e-core) ## Run the end-to-end tests of exactness, restart, routes, split mode, adoption, TLS, one guest and the page (root)
	prepare lab-core
	e2e_test -timeout 20m -run "$core_e2e"
	;;
test-packages-core) ## Install and run only this machine's package (root)
	prepare packagers
	lab_test ./packaging -timeout 0 -run "$core_packages"
	;;

##@ Steps of make check-all
vuln) ## Run govulncheck on the shipped programs, if its database is reachable
	"$go" run ./tools/ci/vuln ./tools/sheaf ./tools/demo ./tools/passt
	;;
vet-slim) ## Run go vet on the slim build
	collect_less_often
	"$go" vet -tags slim $packages
	;;
vet-darwin) ## Check that the tree compiles for macOS, with and without the tags of make test
	collect_less_often
	export GOOS=darwin
	"$go" vet $packages
	"$go" vet -tags bubble,short $packages
	;;
test-cross) ## Check the codec's golden vectors on arm64, mipsle and big-endian mips under qemu-user (root)
	prepare packagers
	use_packagers_flags
	collect_less_often
	vectors='-run Vectors ./engine/aggregate/internal/mix ./engine/aggregate/model'
	export GOARCH=arm64
	cross_test qemu-aarch64 $vectors
	export GOARCH=mipsle GOMIPS=softfloat
	cross_test qemu-mipsel $vectors
	export GOARCH=mips
	cross_test qemu-mips $vectors
	;;
fuzz-short) ## Run every fuzz target for 3 seconds
	FUZZTIME=3s tools/ci/fuzz.sh
	;;
quality) ## Compare delay, wills, losses and bytes in 750 scenarios with the last release; CASE=fleet-12 runs one
	cd tools/simulate
	"$go" test -vet=off -v -timeout 0 -run '^TestQuality$' -args -quality -quality.case "${CASE-}" "$@"
	;;
simulate-fixed) ## Run the first 1,000 seeds of TestDifferential
	make simulate RUN=TestDifferential SEED=0 SEEDS=1000
	;;
test-gvisor) ## Run make demo and make test under gVisor (root)
	prepare runsc
	if [ "$PAGES_ONLY" ]; then
		listed=$("$go" run ./tools/ci/longtests -pages)
		packages=$(echo "$listed" | cut -d ' ' -f 1 | xargs)
	fi
	RUNSC=$PWD/bin/runsc tools/ci/machine.sh gvisor make demo test PACKAGES="$packages"
	;;
e2e-rest) ## Run the end-to-end tests that e2e-core leaves out (root)
	prepare lab sdks
	e2e_test -timeout 55m -skip "$core_e2e" ${PAGES_ONLY:+-run "$(page_tests ./e2e)"}
	;;
test-packages) ## Build the packages, and install and run them, with qemu-user for other CPUs (root)
	prepare packagers kubernetes
	use_packagers_flags
	# The packages contain the pages, so a change to those also repeats the core, which builds and installs a package.
	lab_test ./packaging -timeout 0 ${PAGES_ONLY:+-run "$core_packages|$(page_tests ./packaging)"}
	;;

##@ Steps that run only on request
flakes) ## Repeat make test RUNS times (5) with busy CPUs and random freezes, and list the tests that fail; PACKAGES and RUN select
	collect_less_often
	tools/ci/flakes/flakes.sh "${RUNS-5}" $test_flags $short_flags -timeout 30m ${RUN:+-run "$RUN"} $packages
	;;
frames) ## Check that the working tree encodes the same frames as the commit BEFORE (3 minutes)
	tools/ci/frames.sh "${BEFORE:-HEAD}"
	;;
fuzz-long) ## Fuzz the decoder, network stack and parsers for 10 million executions (20 minutes)
	# One execution of FuzzExpander or FuzzStack is a whole exchange and takes milliseconds.
	FUZZTIME=100000x tools/ci/fuzz.sh ' Fuzz(Expander|Stack)$'
	FUZZTIME=2100000x tools/ci/fuzz.sh ' Fuzz(ParseFrame|ICMP|Splittable)$'
	FUZZTIME=300000x tools/ci/fuzz.sh '^./parsers/.* FuzzScanner$'
	;;
mutants) ## Run mutation tests on the codec, the lane core, congestion control, split mode, site identities and the verdicts (15 minutes)
	"$go" run ./tools/ci/mutants
	# The generated mutants take about half an hour, so the default is a sample. MUTANTS= tests all of them.
	"$go" run ./tools/ci/mutants -generate -survivors 40 ${MUTANTS--sample 300} ./engine/lane/lanecore ./tunnel/internal/congestion \
		./engine/split ./engine/split/beat ./engine/split/conncore ./engine/split/hold ./engine/split/keepalive \
		./engine/split/oneway ./engine/split/retained ./engine/split/stream ./engine/fleet/siteidentity ./engine/health
	;;
page) ## Test the status page in Chromium; SHOTS=folder keeps screenshots (root)
	prepare network browser
	export E2E_SHOTS="${SHOTS:+$(realpath -m "$SHOTS")}"
	lab_test ./e2e -run '^TestPageInBrowser'
	;;
simulate-new) ## Search 1,000 new seeds, or SEEDS of them, for faults in the safety and recovery of split mode and adoption
	make simulate RUN=TestDifferential SEED="$(od -An -N4 -tu4 /dev/urandom | tr -d ' ')" SEEDS="${SEEDS:-1000}"
	;;
soak) ## Run gateways for SOAK (20 minutes) and check that they leak nothing (root)
	prepare network
	export E2E_SOAK="${SOAK:-20m}"
	lab_test ./e2e -timeout 0 -run '^TestSoak$'
	;;
*)
	echo "check.sh: there is no step '$step'. This command lists the steps: make check STEP=help" >&2
	exit 2
	;;
esac
