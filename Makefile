# One or two lines each; what needs more has a program of its own.
COMMIT = $(shell git describe --always --abbrev=7 --exclude='*' --dirty=.dirty 2>/dev/null)
VERSION ?= $(shell cat internal/base/buildinfo/VERSION)$(addprefix +,$(COMMIT))
GOLANGCI = github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v2.16.0
NFPM = github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.49.1
FUZZTIME ?= 10s
# The Go that builds what we ship. GOTOOLCHAIN=local ignores the line in go.mod, so it is selected here.
TOOLCHAIN ?= $(shell sed -n 's/^toolchain //p' go.mod)
SIMULATION_FLAGS = -tags portable -ldflags=-checklinkname=0
SIMULATION = go test -vet=off $(SIMULATION_FLAGS) ./test/simulation
# Compiling costs more than the short tests do, and far less without inlining and debug information.
QUICK_FLAGS = -gcflags='pen/...=-l -dwarf=false'
# The directories whose tests mention a text, except those that a further argument excludes.
dirs_with = $$(git grep -lF $(1) -- '*_test.go' $(2) | sed 's,\(.*\)/.*,./\1,' | sort -u)
export CGO_ENABLED ?= 0
export PREFIX DESTDIR
# With -trimpath everywhere, the programs, the tests and every clone share their compiled packages.
override GOFLAGS := $(filter-out -trimpath,$(or $(GOFLAGS),$(shell GOTOOLCHAIN=local go env GOFLAGS 2>/dev/null))) -trimpath
export GOFLAGS

.PHONY: build install uninstall demo try test test-root test-long lint vet peers fuzz bench chaos chaos-topologies simulate soak imports parity neighbours clean

build: ## the commands, in bin: static, stripped, reproducible
	go build -trimpath -buildvcs=false -ldflags '-s -w -X main.version=$(VERSION)' -o bin/ ./cmd/...

.PHONY: help
help: ## this list
	@awk '/^[a-z0-9-]+:.* ## / { printf "%-17s %s\n", substr($$1, 1, length($$1) - 1), substr($$0, index($$0, " ## ") + 4) }' Makefile

install: ## programs, manual pages, completions and the systemd unit below PREFIX (/usr/local)
	[ -x bin/pen ] || $(MAKE) build
	deploy/install.sh install

uninstall: ## takes them away again
	deploy/install.sh uninstall

packages archives audit release: export GOTOOLCHAIN = $(TOOLCHAIN)

.PHONY: packages
packages: ## deb, rpm and apk for amd64 and arm64, in bin/packages
	VERSION='$(VERSION)' NFPM='go run $(NFPM)' deploy/packages.sh

.PHONY: archives
archives: ## archives for Linux, FreeBSD, macOS and Windows, and the list of their components, in bin/packages
	VERSION='$(VERSION)' deploy/archives.sh

demo: build ## three nodes, one apply and a takeover; KEEP=1 leaves them and the status page running until Ctrl-C
	go build -buildvcs=false -o bin/demo ./test/tools/demo
	bin/demo $(if $(filter-out 0,$(KEEP)),-keep)

.PHONY: picture
picture: build ## takes docs/web.png again: the status page after a takeover, in ten minutes (root, chromium)
	go run ./test/tools/picture -o docs/web.png

try: build ## one node at work: three servers, six clients, one failure
	go run ./test/tools/try

test: ## the first tier: needs only Go, runs as any user, installs nothing
	@echo 'Compiling and running the unit tests. Results appear by package; the first run takes a few minutes.' >&2
	@GOGC=300 PEN_TIER=quick EXCEPT='^pen/(test|bench)(/|$$)' .ci/short $(QUICK_FLAGS)

test-root: peers ## the second tier: also what needs root or other programs; not the packages that match EXCEPT
	PEN_TIER=root EXCEPT='$(EXCEPT)' .ci/with-programs .ci/short
	$(SIMULATION)

test-long: export PEN_TIER = long
test-long: peers lint prebuild precompile simulations heavy race packaging portable nocgo realtime proxy labs alone ## the third tier: every test in full

# The stages of test-long and .ci/run. Only tests in .ci/reruns run again after a failure.
# With PEN_TIER=root they have the short form of the gate.
.PHONY: prebuild precompile simulations heavy race packaging portable nocgo realtime proxy labs alone
GATE = $(filter root,$(PEN_TIER))
REAL_TIME = ^pen/(bench/failover|cluster|vip|proxy/direct|internal/daemon|internal/health)
SIMULATED = $(call dirs_with,racedetector.,':!test')
HEAVY = $(call dirs_with,tier.Heavy,':!test')
HEAVY_TESTS = "$$(CGO_ENABLED=0 go run ./test/tools/runner using tier.Heavy $(HEAVY))"
# The gate spares these the race detector, under which they are slow and have little to show.
NO_RACE = ^pen/test/$(if $(GATE),|^pen/(bench$$|docs|internal/config))
RACE = .ci/with-programs .ci/rerun-listed -race $(if $(GATE),-short -skip $(HEAVY_TESTS))
COMPILE_TESTS = GOGC=400 go list -test -export -f '{{""}}'

prebuild: ## compiles what labs and alone need, so that no compiler disturbs a lease
	$(COMPILE_TESTS) ./cmd/... $(if $(GATE),./test/cluster ./test/process ./test/released,./test/...)
	PACKAGES='./test/released ./test/cluster' .ci/rerun-listed -run '^TestPrebuild'
	$(if $(GATE),,GOTOOLCHAIN=$(TOOLCHAIN) go run $(NFPM) --version >/dev/null)

precompile: ## the same for the other stages
	CGO_ENABLED=1 $(COMPILE_TESTS) -race $$(go list ./... | grep -Ev '$(NO_RACE)')
	$(if $(GATE),,$(COMPILE_TESTS) -tags portable ./proxy)
	$(if $(GATE),,GOGC=400 GOARCH=arm64 go list -export -f '{{""}}' ./cmd/...)

simulations: ## whole clusters in virtual time; outside the gate also what skips under the race detector, in full
	PACKAGES=./test/simulation .ci/rerun-listed $(SIMULATION_FLAGS) $(QUICK_FLAGS)
	$(if $(GATE),,tests=$$(go run ./test/tools/runner using racedetector $(SIMULATED)) && PACKAGES="$(SIMULATED)" .ci/rerun-listed -parallel 8 -run "$$tests")

heavy: ## the short tests that make test leaves out for their cost, compiled as it compiles them
	PACKAGES="$(HEAVY)" .ci/rerun-listed -short $(QUICK_FLAGS) -p 1 -parallel 8 -run $(HEAVY_TESTS)

race: ## the packages of the program under the race detector (needs a C compiler); not those of the next two
	CGO_ENABLED=1 PACKAGES="$$(go list ./... | grep -Ev '$(NO_RACE)|^pen/proxy$$|$(REAL_TIME)')" $(RACE) -p 3 -parallel 4

realtime: ## the same for the packages whose tests have leases or timeouts in real time, one at a time
	CGO_ENABLED=1 PACKAGES="$$(go list ./... | grep -E '$(REAL_TIME)')" $(RACE) -p 1 -parallel 4

proxy: ## the same for the package proxy, with a process for each test
	CGO_ENABLED=1 PACKAGES=./proxy $(RACE) -parallel 4

packaging: ## the deb, rpm and apk, and their installation under systemd
	PACKAGES=./test/packages .ci/rerun-listed -parallel 3

portable: ## the proxy on the sockets that other systems use
	PACKAGES=./proxy .ci/rerun-listed -short -tags portable -parallel 6

nocgo: ## what changes users or capabilities, as it is shipped: the race detector needs cgo, which does both differently
	PACKAGES='$(addprefix ./internal/,node/privileges node/runas node/notify node/preflight host/program)' .ci/rerun-listed -short

labs: ## the tests of whole programs that can share the machine
	.ci/with-programs .ci/trials labs

alone: ## the other tests of whole programs
	.ci/with-programs .ci/trials alone

.PHONY: stress
stress: ## the tests that differ from BASE (main), or TESTS of PACKAGE, COUNT (20) times with random pauses
	.ci/stress

.PHONY: audit
audit: ## known vulnerabilities and licences of what the programs are made of; needs the network, and says so
	.ci/audit

lint: vet ## style and the import rules of .golangci.yml
	go run $(GOLANGCI) run ./...

vet: ## for every system that pen runs on, or in the gate for Linux; what no test will reuse is compiled without optimization, to save time
	GOOS=linux go vet ./...
	set -e; for os in $(if $(GATE),,darwin freebsd windows); do GOOS=$$os go vet -gcflags='all=-N -l -dwarf=false' ./...; done

peers: ## the programs that tests and benchmarks run beside ours (Debian; root)
	.ci/peers

fuzz: ## every fuzz test for FUZZTIME
	.ci/fuzz $(FUZZTIME)

PEERS ?= bin/peers
# The Go that we ship, and OpenSSL's own defaults: a machine's policy on curves can slow the peers down.
bench: export GOTOOLCHAIN = $(TOOLCHAIN)
bench: export OPENSSL_CONF = /dev/null
bench: build ## beside haproxy, nginx, dnsdist and keepalived, in about an hour (root); writes docs/benchmarks.md, or only the rows of CASES
	.ci/peers bench
	go build -trimpath -o bin/ ./bench ./bench/clients ./bench/failover ./bench/large
	[ -z '$(PEERS)' ] || [ -x '$(PEERS)/haproxy' ] || bench/unpack-peers '$(PEERS)'
ifdef CASES
	bin/bench -peers '$(PEERS)' -baseline '$(BASELINE)' -run '$(CASES)' -update docs/benchmarks.md
else
	go test -vet=off -count=1 -timeout 0 ./test/parity/clusters -run Table -table 3 -pen '$(CURDIR)/bin'
	bin/bench -peers '$(PEERS)' -baseline '$(BASELINE)' -page docs/benchmarks.md
endif

FAULTS ?= 1000
SEED ?= 0
chaos: ## FAULTS random faults drawn from SEED (0: any), in network namespaces (root)
	go run ./test/chaos -faults $(FAULTS) -seed $(SEED)

chaos-topologies: ## connections through 500 faults in 25 networks drawn from SEED (root)
	go run ./test/chaos -faults 500 -topologies 25 -seed $(SEED)

FOR ?= 10m
SEEDS ?= 200
simulate: ## whole clusters in virtual time: seeds from SEED on (0: any), for as long as FOR says, or SEEDS with FOR=0
	$(SIMULATION) -count=1 -timeout 0 -v -run TestSeeds -seed $(SEED) -for $(FOR) -seeds $(SEEDS)

soak: ## HTTP through servers that misbehave: SEEDS seeds from SEED on (0: any), about a second each
	go test -vet=off -count=1 -timeout 0 -v ./test/soak -seed $(SEED) -seeds $(SEEDS)

imports: ## imported files beside haproxy: SEEDS seeds from SEED on (0: any)
	go test -vet=off -count=1 -timeout 0 -v ./test/imported -run Haproxy -seed $(SEED) -seeds $(SEEDS)

parity: ## plain TCP, UDP and clusters beside haproxy, nginx and keepalived: SEEDS seeds from SEED on (0: any) (root)
	go test -vet=off -count=1 -timeout 0 -v -p 1 ./test/parity/... -seed $(SEED) -seeds $(SEEDS)

neighbours: peers ## beside real firewalls, network managers and other programs, with the slow rows (root)
	[ -d /opt/pen-neighbours ] || { apt-get update -qq && test/neighbours/unpack /opt/pen-neighbours; }
	go test -vet=off -count=1 -timeout 1h -v -parallel 4 ./test/neighbours -unpacked /opt/pen-neighbours

.PHONY: properties e2e guest nightly release
properties: ## the property tests, with twenty times as many new cases as usual
	dirs=$(call dirs_with,pgregory.net/rapid) && \
	tests=$$(go run ./test/tools/runner using rapid $$dirs) && RAPID_CHECKS=2000 go test -vet=off -count=1 -timeout 1h -v -run "$$tests" $$dirs

ROUNDS ?= 20
e2e: peers ## the tests of clusters that have a long form, in that form, with each fault ROUNDS times (root)
	tests=$$(go run ./test/tools/runner using long ./test/cluster) && PEN_E2E=long go test -vet=off -count=1 -timeout 2h -v -run "$$tests" ./test/cluster -rounds $(ROUNDS)

GUEST ?= /opt/pen-guest
guest: peers $(if $(DEB),,packages) ## the deb, or the file DEB, on a Debian machine in qemu, whose image is kept in GUEST (root)
	[ -d '$(GUEST)' ] || { apt-get update -qq && apt-get install -y -qq --no-install-recommends mmdebstrap e2fsprogs && test/guest/build-image '$(GUEST)'; }
	deb=$$(realpath -e $(or $(DEB),bin/packages/pen_*_amd64.deb)) && \
	go test -vet=off -count=1 -timeout 1h -v -exec 'unshare --net' ./test/guest -image '$(abspath $(GUEST))' -deb "$$deb"

nightly: ## the generated tests with new seeds, or from SEED; only STAGES (root)
	.ci/nightly $(STAGES)

release: ## the tests with fixed seeds, then the files of a release; RELEASING.md has its variables (root)
	.ci/release $(STAGES)

clean: ## removes bin
	rm -rf bin
