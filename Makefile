# What people do with this repository. `make` alone says so.

GO        ?= go
FUZZTIME  ?= 30s
CAPTURES  ?= ../shared/captures
PACKAGES  := ./...
BEFORE    ?= HEAD
SOAK      ?= 20m
LAB       := mosquitto mosquitto-clients iproute2 ethtool tcpdump iputils-ping traceroute iperf3 nftables
OTHERS    := nats-server redis-server rabbitmq-server openvpn openssl
PACKAGING := debootstrap systemd-container rpm buildah busybox qemu-user xz-utils groff-base iproute2
TARGETS   ?= $(foreach a,amd64 arm64 armv7 mipsle,$(a) $(a)-slim)
STAMP      = -X sheaf/engine/version.commit=$(shell packaging/commit.sh)
LIVE      ?= -page ../docs/benchmarks.md
PRELOAD   ?= bin/libsheafkeylog.so
BROWSER_PACKAGES := chromium chromium-driver fonts-dejavu-core

.PHONY: help build passt preload test race lint vuln notices fuzz fuzz-long bench bench-live frames mutants simulate demo e2e soak captures recorded
.PHONY: packages packagers test-packages lab page

help: ## this list
	@grep -hE '^[a-z0-9-]+:.*## ' $(MAKEFILE_LIST) | sed 's/:.*## /\t/' | expand -t 15

build: ## build bin/sheaf, linked statically
	CGO_ENABLED=0 $(GO) build -trimpath -ldflags '$(STAMP)' -o bin/sheaf ./tools/sheaf

packages: ## .deb, .rpm and .tar.xz for each of TARGETS, in bin/packages; docs/install.md
	GO=$(GO) packaging/build.sh bin/packages $(TARGETS)

packagers:
	apt-get update -q && apt-get install -qy --no-install-recommends $(PACKAGING)

test-packages: packagers ## install and run the packages, foreign ones under qemu-user; root, installs from Debian
	E2E=1 $(GO) run ./tools/gotest ./packaging -count=1 -v -timeout 0

passt: ## build bin/passt, which QEMU's -netdev passt starts in passt's place; docs/vm.md
	$(GO) build -trimpath -o bin/passt ./tools/passt

preload: ## build bin/libsheafkeylog.so, which has programs with OpenSSL write a key log; docs/tls.md
	@mkdir -p $(dir $(PRELOAD))
	gcc -shared -fPIC -O2 -Wall -Wextra -Werror -o $(PRELOAD) tools/keylog/preload/keylog.c -ldl

test: lint ## run the linters and all tests, and say which were skipped and why
	CAPTURES=$(CAPTURES) $(GO) run ./tools/gotest $(PACKAGES)

race: ## the packages that have goroutines, under the race detector; 3 minutes
	$(GO) run ./tools/gotest -race ./engine ./engine/keylog ./engine/logs ./netstack ./netstack/governor ./netstack/firsthop ./netstack/link ./netstack/vhostuser ./netstack/vsock ./tunnel ./tools/checker/... ./tools/demo

lint: ## gofmt, go vet, staticcheck
	@test -z "$$(gofmt -l $$(git ls-files '*.go'))" || { echo 'not gofmt-ed:'; gofmt -l $$(git ls-files '*.go'); exit 1; }
	$(GO) vet $(PACKAGES)
	$(GO) tool staticcheck $(PACKAGES)

vuln: ## govulncheck of what is installed; says so where its database cannot be had
	@$(GO) run ./tools/vuln ./tools/sheaf ./tools/passt

notices: ## write THIRD_PARTY_NOTICES anew, from what is linked
	$(GO) test . -count=1 -run TestThirdPartyNotices -notices

fuzz: ## run every fuzz target for FUZZTIME each
	@FUZZTIME=$(FUZZTIME) GO=$(GO) ./tools/fuzz.sh

# An execution of the expander's or the stack's target is a whole exchange, of milliseconds.
fuzz-long: ## 10 million executions over expander, stack, wire and the twelve scanners; 20 minutes
	@FUZZTIME=100000x GO=$(GO) ./tools/fuzz.sh ' Fuzz(Expander|Stack)$$'
	@FUZZTIME=2100000x GO=$(GO) ./tools/fuzz.sh ' Fuzz(ParseFrame|ICMP|Splittable)$$'
	@FUZZTIME=300000x GO=$(GO) ./tools/fuzz.sh '^./parsers/.* FuzzScanner$$'

bench: ## README's table of sizes, and speed, in one run
	$(GO) run ./tools/bench $(if $(wildcard $(CAPTURES)/full),-captures $(CAPTURES))

frames: ## whether the working tree writes, byte for byte, the frames of the commit BEFORE; 3 minutes
	@CAPTURES=$(CAPTURES) GO=$(GO) ./tools/frames.sh $(BEFORE)

mutants: ## put small bugs into the core, one at a time: do its tests notice? 10 minutes
	$(GO) run ./tools/mutants

simulate: ## simulate faults with exact replay until Ctrl-C, or SEEDS seeds from SEED; RUN=. runs all simulator tests
	cd tools/simulate && EXACT=1 SEED=$(SEED) SEEDS=$(or $(SEEDS),$(if $(RUN),,0)) TRACE=$(TRACE) $(GO) test -v -run '$(or $(RUN),^TestSeeds$$)' -timeout 0

demo: ## a broker, 100 subscribers, two gateways; no root, 15 s
	@$(GO) run ./tools/demo

# The services that Debian starts with some of the packages are in nobody's way:
# the tests start brokers of their own in namespaces of their own.
lab:
	apt-get update -q && apt-get install -qy $(LAB) $(OTHERS) gcc libc6-dev make sudo curl
	DEBIAN_FRONTEND=noninteractive apt-get install -qy --no-install-recommends tshark prometheus
	apt-get install -qy --no-install-recommends qemu-system-x86 $(BROWSER_PACKAGES)

e2e: lab ## real clients and real brokers in network namespaces; root, installs from Debian, 30 minutes
	E2E=1 $(GO) run ./tools/gotest ./e2e -count=1 -v -timeout 55m $(E2EFLAGS)

page: ## of those, the page in Chromium; SHOTS=folder keeps screenshots
	apt-get update -q && apt-get install -qy --no-install-recommends $(LAB) $(BROWSER_PACKAGES)
	E2E=1 E2E_SHOTS=$(abspath $(SHOTS)) $(GO) test ./e2e -count=1 -v -run '^TestPageInBrowser$$'

bench-live: ## sheaf beside plain, wireguard-go, openvpn, a bridge and a leaf node; root, installs from Debian, 22 minutes
	apt-get update -q && apt-get install -qy $(LAB) $(OTHERS)
	@mkdir -p bin
	E2E=1 $(GO) test ./e2e -count=1 -v -timeout 0 -run '^TestBenchLive$$' -args -workloads '.*' -json ../bin/bench-live.json $(LIVE)

soak: ## gateways live for SOAK, 20 minutes: is what they hold flat? root, installs from Debian
	apt-get update -q && apt-get install -qy $(LAB)
	E2E=1 E2E_SOAK=$(SOAK) $(GO) run ./tools/gotest ./e2e -count=1 -v -timeout 0 -run '^TestSoak$$'

captures: ## make the simulated captures in testdata/ anew
	$(GO) run ./tools/mkcapture -dir testdata

recorded: ## record real clients and brokers into testdata/recorded anew, and README's table of them; 4 minutes
	$(GO) run ./tools/mkcapture -record testdata/recorded
	$(GO) run ./tools/bench -only sizes -page docs/benchmarks.md
