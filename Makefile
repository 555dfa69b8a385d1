# One or two lines each; what needs more has a program of its own.
COMMIT = $(shell git describe --always --abbrev=7 --exclude='*' --dirty=.dirty 2>/dev/null)
VERSION ?= $(shell cat internal/base/buildinfo/VERSION)$(addprefix +,$(COMMIT))
GOLANGCI = github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v2.15.0
NFPM = github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.45.2
FUZZTIME ?= 10s
SIMULATION = go test -vet=off -tags portable ./test/simulation
export CGO_ENABLED ?= 0
export PREFIX DESTDIR
# With -trimpath everywhere, the programs, the tests and every clone share their compiled packages.
override GOFLAGS := $(filter-out -trimpath,$(or $(GOFLAGS),$(shell go env GOFLAGS 2>/dev/null))) -trimpath
export GOFLAGS

.PHONY: build install uninstall demo try test test-root test-long race simulations portable trials lint vet peers fuzz bench chaos chaos-topologies simulate soak imports clean

build: ## the commands, in bin: static, stripped, reproducible
	go build -trimpath -buildvcs=false -ldflags '-s -w -X main.version=$(VERSION)' -o bin/ ./cmd/...

install: ## programs, manual pages, completions and the systemd unit below PREFIX (/usr/local)
	[ -x bin/pen ] || $(MAKE) build
	deploy/install.sh install

uninstall: ## takes them away again
	deploy/install.sh uninstall

.PHONY: packages
packages: ## deb, rpm and apk for amd64 and arm64, in bin/packages
	VERSION='$(VERSION)' NFPM='go run $(NFPM)' deploy/packages.sh

demo: build ## a cluster of three nodes, whose holder is killed before your eyes (root); KEEP=1 leaves it running until Ctrl-C
	go build -o bin/demo ./test/demo
	bin/demo $(if $(filter-out 0,$(KEEP)),-keep)

try: build ## one node at work: three servers, six clients, one failure
	go run ./test/try

test: ## the first tier: needs only Go, runs as any user, installs nothing
	PEN_TIER=quick EXCEPT='^pen/(test|bench)(/|$$)' .ci/short
	$(SIMULATION)

test-root: peers ## the second tier: also what needs root or other programs; not the packages that match EXCEPT
	PEN_TIER=root EXCEPT='$(EXCEPT)' .ci/with-programs .ci/short

test-long: export PEN_TIER = long
test-long: peers lint race simulations portable trials ## the third tier: all that must hold before a change is merged

# The packages whose tests have leases or timeouts in real time run one at a time.
REAL_TIME = ^pen/(bench/failover|cluster|vip|proxy$$|proxy/direct|internal/daemon|internal/health)
RERUN_LISTED = .ci/with-programs .ci/rerun-listed -vet=off -timeout 30m

race: ## the packages of the program in full, under the race detector (needs a C compiler); only tests in .ci/reruns run again
	CGO_ENABLED=1 PACKAGES="$$(go list ./... | grep -Ev '^pen/test/|$(REAL_TIME)')" $(RERUN_LISTED) -race -parallel 4
	CGO_ENABLED=1 PACKAGES="$$(go list ./... | grep -E '$(REAL_TIME)')" $(RERUN_LISTED) -race -p 1 -parallel 4

simulations: ## what skips under the race detector, in full: clusters in virtual time, a million clients
	go test -vet=off -p 1 -parallel 8 ./cluster ./cluster/internal/transport ./state

portable: ## the proxy on the sockets that other systems use
	go test -short -tags portable -vet=off -parallel 8 ./proxy

trials: ## the tests of whole programs in full, rerun as in race; the programs are those that are shipped
	PACKAGES=./test/... $(RERUN_LISTED) -p 1

.PHONY: audit
audit: ## known vulnerabilities and licences of what the programs are made of; needs the network, and says so
	.ci/audit

lint: vet ## style and the import rules of .golangci.yml
	go run $(GOLANGCI) run ./...

vet: ## for every system that pen runs on; what no test will reuse is compiled without optimization, to save time
	GOOS=linux go vet ./...
	set -e; for os in darwin freebsd windows; do GOOS=$$os go vet -gcflags='all=-N -l -dwarf=false' ./...; done

peers: ## the programs that tests and benchmarks run beside ours (Debian; root)
	.ci/peers

fuzz: ## every fuzz test for FUZZTIME
	.ci/fuzz $(FUZZTIME)

bench: build peers ## beside haproxy, nginx and keepalived, in half an hour (root); writes docs/benchmarks.md
	go build -trimpath -o bin/ ./bench ./bench/failover
	go run ./bench/page

FAULTS ?= 1000
SEED ?= 0
chaos: ## FAULTS random faults drawn from SEED (0: any), in network namespaces (root); rewrites its part of test/chaos/README.md
	go run ./test/chaos -faults $(FAULTS) -seed $(SEED) -markdown test/chaos/README.md

chaos-topologies: ## connections through 500 faults in 25 networks drawn from SEED (root); rewrites its part of test/chaos/README.md
	go run ./test/chaos -faults 500 -topologies 25 -seed $(SEED) -markdown test/chaos/README.md

FOR ?= 10m
simulate: ## whole clusters in virtual time: seeds from SEED on (0: any), for as long as FOR says
	$(SIMULATION) -count=1 -timeout 0 -v -run TestSeeds -seed $(SEED) -for $(FOR)

SEEDS ?= 200
soak: ## HTTP through servers that misbehave: SEEDS seeds from SEED on (0: any), about a second each
	go test -vet=off -count=1 -timeout 0 -v ./test/soak -seed $(SEED) -seeds $(SEEDS)

imports: ## imported files beside haproxy: SEEDS seeds from SEED on (0: any)
	go test -vet=off -count=1 -timeout 0 -v ./test/imported -run Haproxy -seed $(SEED) -seeds $(SEEDS)

clean:
	rm -rf bin
