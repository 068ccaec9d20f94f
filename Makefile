# The targets build, demo and test need only Go. `make help` says what the other targets need.
SHELL := /bin/bash
.DEFAULT_GOAL := help

# All targets use the same build flags as the release packages, so that they share Go's build cache.
export CGO_ENABLED := 0
GOFLAGS ?= $(shell tools/goflags)
export GOFLAGS

VERSION ?= $(shell tools/version 2>/dev/null)
LDFLAGS := -X github.com/replicante-io/playbooks/internal/version.number=$(VERSION)
STATICCHECK := .cache/staticcheck
GOVULNCHECK := .cache/govulncheck
# The tools that `make packages` uses, and the architectures that it builds for, such as ARCHES="amd64 arm64".
PACKAGERS := .cache/nfpm .cache/cyclonedx-gomod .cache/licenses
ARCHES ?= $(shell go env GOARCH)
FORMATS ?= deb rpm
# The maintainer of the packages, and the file with the private OpenPGP key that signs them.
MAINTAINER ?= Replicante Playbooks <replicante-io@users.noreply.github.com>
SIGNING_KEY ?=
DIST ?= dist
# The fleet sizes and the store URLs for `make bench`. "" selects the embedded store.
NODES ?= 1000 10000
STORES ?= ""
# The duration and the seed for `make chaos`. SEED=0 picks a random seed. Set MACHINES=1 to inject faults into whole machines.
DURATION ?= 3m
SEED ?= 0
MACHINES ?=
# Set CAMPAIGNS=1 to include campaigns in `make chaos`.
CAMPAIGNS ?=
# Set CALM=1 for fewer faults and shorter queues in `make chaos`.
CALM ?=
# The parts to run in `make verify`, `make outside` and `make soak`. By default, all parts run.
PARTS ?=
# A regular expression that selects the tests for `make lab`. By default, all tests run.
CASES ?=
# How many times `make lab LAB_PARTS=patching` patches and reboots its machines.
ROUNDS ?= 10
# The Go packages and the extra `go test` flags for the targets that run tests.
PKG ?=
ARGS ?=
# Set AGAIN=1 to make `make verify` also run the parts that have passed on this commit.
AGAIN ?=
# How many times `make test-loaded` runs the tests.
TIMES ?= 20
# How long `make fuzz` runs each fuzz target.
FUZZTIME ?= 1m
# How many random runs `make same-histories` simulates. `make soak` checks each property of the engine on a fifth of that number.
HISTORIES ?= 100000

# The destination for `make install`.
DESTDIR ?=
PREFIX ?= /usr/local
BIN ?= bin
PROGRAMS := replicore repliagent replictl replibench

# The compiler and the linters are faster with fewer garbage collections.
COMPILING := GOGC=400 GOMEMLIMIT=8GiB
MODULES := web/node_modules/.package-lock.json
TEST_TAGS := integration,outside,lab,soak

.PHONY: help build install packages packagers demo test ci verify test-times test-programs test-long test-loaded test-deps integration race installations page-test outside soak \
	versions upgrade-test upgrade-lab lab drills histories whole-race chaos long-chaos machines fuzz same-histories \
	check lint audit check-go check-others compat snapshot generated web page-shots bench figures
help: ## list the targets
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "%-15s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

build: ## build the programs into bin/
	$(COMPILING) go build -ldflags '$(LDFLAGS)' -o $(BIN)/ ./cmd/...

install: build ## install the programs, systemd units, user definitions, man pages and examples; for packaging, set DESTDIR=tree PREFIX=/usr
	install -d $(DESTDIR)$(PREFIX)/bin $(DESTDIR)$(PREFIX)/lib/systemd/system $(DESTDIR)$(PREFIX)/share/doc/replicante/examples
	install $(addprefix $(BIN)/,$(PROGRAMS)) $(DESTDIR)$(PREFIX)/bin
	umask 022 && for program in $(PROGRAMS); do \
		GOOS= GOARCH= $(COMPILING) go run -tags manpages ./cmd/$$program $(DESTDIR)$(PREFIX)/share || exit; done
	for unit in deploy/systemd/*.service; do \
		sed 's|/usr/bin/repli|$(PREFIX)/bin/repli|' $$unit >$(DESTDIR)$(PREFIX)/lib/systemd/system/$${unit##*/} || exit; done
	sed -f deploy/systemd/instance.sed $(DESTDIR)$(PREFIX)/lib/systemd/system/repliagent.service >$(DESTDIR)$(PREFIX)/lib/systemd/system/repliagent@.service
	$(if $(filter /usr /usr/local,$(PREFIX)),umask 022 && mkdir -p $(DESTDIR)/etc/replicante/actions.d || echo "make that folder as root")
	install -D -m 644 -t $(DESTDIR)$(PREFIX)/lib/sysusers.d deploy/sysusers.d/*.conf
	install -D -m 644 -t $(DESTDIR)$(PREFIX)/lib/tmpfiles.d deploy/tmpfiles.d/*.conf
	install -D -t $(DESTDIR)$(PREFIX)/lib/replicante deploy/unattended-upgrades/unattended-upgrade $(filter-out %.yaml,$(wildcard deploy/recipes/*))
	install -D -m 644 -t $(DESTDIR)$(PREFIX)/share/replicante deploy/recipes/*.yaml
	tools/install-manual $(abspath $(DESTDIR)$(PREFIX))/share/doc/replicante
	install -m 644 deploy/examples/*.yaml $(DESTDIR)$(PREFIX)/share/doc/replicante/examples
	install -D -t $(DESTDIR)$(PREFIX)/share/doc/replicante/examples/probes examples/probes/*-probe
	install -D -t $(DESTDIR)$(PREFIX)/share/doc/replicante/examples/ansible deploy/ansible/replicante
	install -m 644 deploy/ansible/inspect.yml $(DESTDIR)$(PREFIX)/share/doc/replicante/examples/ansible
	for file in $$(cd deploy/ansible && find roles -type f ! -name '*.pyc'); do \
		install -D -m 644 deploy/ansible/$$file $(DESTDIR)$(PREFIX)/share/doc/replicante/examples/ansible/$$file || exit; done
	install -D -m 644 deploy/prometheus/alerts.yaml $(DESTDIR)$(PREFIX)/share/doc/replicante/prometheus/alerts.yaml
	install -D -m 644 -t $(DESTDIR)$(PREFIX)/share/doc/replicante/grafana deploy/grafana/*.json

packages: ## build Debian and RPM packages and an apt repository in dist/; ARCHES="amd64 arm64", SIGNING_KEY=file
	@SIGNING_KEY='$(SIGNING_KEY)' tools/packages check
	@$(MAKE) --no-print-directory $(PACKAGERS)
	@VERSION='$(VERSION)' LDFLAGS='$(LDFLAGS)' ARCHES='$(ARCHES)' FORMATS='$(FORMATS)' MAINTAINER='$(MAINTAINER)' SIGNING_KEY='$(SIGNING_KEY)' DIST='$(DIST)' tools/packages

packagers: $(PACKAGERS)

.cache/nfpm: tools/go.mod tools/go.sum
	cd tools && go build -o ../$@ github.com/goreleaser/nfpm/v2/cmd/nfpm

.cache/cyclonedx-gomod: tools/go.mod tools/go.sum
	cd tools && go build -o ../$@ github.com/CycloneDX/cyclonedx-gomod/cmd/cyclonedx-gomod

.cache/licenses: tools/go.mod tools/go.sum tools/licenses/main.go
	cd tools && go build -o ../$@ ./licenses

demo: ## show a refused plan, its repair and the restart on a simulated datastore, all on this machine
	@echo "Compiling replicore and replictl. The first time, that is about 800 packages and takes a few minutes."
	@set -o pipefail; $(COMPILING) go build -v -ldflags '$(LDFLAGS)' -o $(BIN)/ ./cmd/replicore ./cmd/replictl 2>&1 | tools/progress
	@BIN=$(BIN) examples/demo.sh

# tests/lanes.yaml lists the lanes and their parts.
test: ## run the quick tests, which need only Go; PKG=./controller/policy ARGS="-run Batch"
	@tools/gotest $(if $(PKG),$(PKG) -- -short,-lane test -parts '$(PARTS)' --) $(ARGS)

ci: $(MODULES) ## run what .ci/run runs after 'make demo' and 'make test'
	@tools/gotest -lane ci -parts '$(PARTS)' $(PKG) -- $(ARGS)

verify: $(MODULES) ## test every feature, and leave out what has passed on this commit (needs root and 'make test-deps'); PARTS="redis page" AGAIN=1
	@REQUIRE=all tools/gotest -lane 'test ci verify' $(if $(filter-out 0,$(AGAIN)),,-resume) -parts '$(PARTS)' $(PKG) -- $(ARGS)

test-times: ## print where the time of each lane went when it last ran, and its slowest tests
	@tools/gotest -times -parts '$(PARTS)'

test-programs:
	go run ./tests/programs

test-long: ## run all tests that need only Go, with more random inputs and large data
	@tools/gotest $(PKG) -- -p 4 -parallel 6 $(ARGS)

integration: race installations ## run 'make race' and 'make installations'

race: ## run the race detector on the packages with the most concurrency, or on PKG
	@tools/gotest $(if $(PKG),-race $(PKG) -- -short,-parts race --) $(ARGS)

installations: ## test whole installations, with faults
	@tools/gotest -parts 'failover operations chaos' $(PKG) -- $(ARGS)

outside: ## test further versions of the datastores and of the product; PARTS=versions-mysql, or parts of 'make verify'
	@tools/gotest -lane 'outside $(if $(PARTS),ci verify)' -parts '$(PARTS)' $(PKG) -- $(ARGS)

soak: ## test for hours: long outages, many seeds, fuzzing; PARTS="outages histories"
	@tools/gotest -lane soak -parts '$(PARTS)' $(PKG) -- $(ARGS)

test-loaded: ## run each package's tests repeatedly and concurrently, to test under CPU load; TIMES=20
	tools/loaded $(TIMES) ./...

generated: ## regenerate the reference pages and the Grafana dashboards; commit the result
	UPDATE=1 go test -vet=off -count=1 -run '^TestGenerated' ./cmd/... ./docs
	cd tools && go run ./dashboards ../deploy/grafana

web: $(MODULES) ## generate the web page's types from the API, and build the page into internal/web/dist; commit the result (needs Node.js 26)
	set -o pipefail; go run ./tests/openapi | (cd web && node types.mjs)
	cd web && npx tsc && npm test --silent && node build.mjs

$(MODULES): web/package-lock.json
	cd web && npm ci --silent --no-audit --no-fund --ignore-scripts
	@touch $@

page-test: $(MODULES) ## test the web page in Chromium
	@tools/gotest -parts page -- $(ARGS)

page-shots: ## save screenshots of the web page to docs/images (needs Chromium)
	@tools/gotest -parts shots

fuzz: ## fuzz the code that parses untrusted input ('make test' runs only the seed inputs); FUZZTIME=1m per target
	tools/fuzz $(FUZZTIME)

same-histories: ## check on random runs that the engine makes the same decisions as in another commit; BASE=main HISTORIES=100000
	tools/same-histories "$(BASE)" $(HISTORIES)

check: lint audit ## run 'make lint' and 'make audit'

lint: check-go check-others ## run 'make check-go' and 'make check-others'

audit: $(GOVULNCHECK) ## look for known vulnerabilities, run vet on the failpoints, and check that the nightly tests compile
	$(COMPILING) tools/vulncheck
	$(VET),failpoints,manpages $(TAGGED)
	for folder in $$(grep -rlE '^//go:build .*soak' --include='*.go' . | xargs dirname | sort -u); do \
		$(COMPILING) go -C $$folder list -test -export -tags integration,soak . >/dev/null || exit; done

check-others: ## check the generated files; also lint units, alerts, scripts and workflows if their linters are installed
	tools/check-deploy
	tools/check-scripts
	tools/check-monitoring
	tools/check-web

# The packages in which the build tags "failpoints" and "manpages" select different files.
TAGGED = $$(grep -rlE '^//go:build .*(failpoints|manpages)' --include='*.go' . | xargs dirname | sort -u)
# For each new list of tags, vet analyses all libraries again. So only `make audit` runs it with those two tags.
VET := $(COMPILING) go vet -tags $(TEST_TAGS)

check-go: $(STATICCHECK) ## check formatting, import rules and the lanes, and run vet and staticcheck (needs only Go)
	@unformatted=$$(gofmt -l .); test -z "$$unformatted" || { echo "make check: run gofmt -w on:"; echo "$$unformatted"; exit 1; }
	$(VET) ./...
	$(COMPILING) $(STATICCHECK) -tags $(TEST_TAGS) ./...
	$(COMPILING) $(STATICCHECK) -tags failpoints,manpages $(TAGGED)
	cd tests/page && $(VET) . && $(COMPILING) ../../$(STATICCHECK) -tags $(TEST_TAGS) .
	cd tools && $(VET) ./...
	tools/gotest ./internal/imports -- -count=1 # the test cache does not track the files that this test reads

$(STATICCHECK): tools/go.mod tools/go.sum
	cd tools && $(COMPILING) go build -o ../$@ honnef.co/go/tools/cmd/staticcheck

$(GOVULNCHECK): tools/go.mod tools/go.sum
	cd tools && $(COMPILING) go build -o ../$@ golang.org/x/vuln/cmd/govulncheck

test-deps: ## install all servers and programs that tests use (needs root and the network); to install only one, run tools/test-deps NAME
	tools/test-deps

drills: ## break an upgrade of Patroni in four ways, and measure how long failover stays off
	REQUIRE=all tools/gotest -v -parts recipes tests/recipes/drills_test.go

versions: ## run the examples and the primary store on the oldest and newest versions of their datastores
	tools/other-versions

histories: ## check random runs and 2,000 random campaigns, and run all property tests with new seeds; HISTORIES=100000
	RAPID_SEED=0 RAPID_CHECKS=1000 tools/gotest $$(grep -rl --include='*_test.go' pgregory.net/rapid . | xargs dirname | sort -u) -- -count=1 -timeout 1h
	RAPID_SEED=0 tools/gotest ./controller/policy -- -count=1 -timeout 12h -rapid.checks=$$(($(HISTORIES) / 5 + 1))
	tools/gotest ./controller -- -count=1 -timeout 1h -campaigns=2000

whole-race: ## run the race detector on all packages, including their long tests and those with servers
	@tools/gotest -parts whole-race

long-chaos: ## run 'make chaos' for ten minutes, and then again with campaigns
	$(MAKE) chaos DURATION=10m
	$(MAKE) chaos DURATION=10m CAMPAIGNS=1

machines: ## run 'make chaos MACHINES=1' for ten minutes (needs root)
	$(MAKE) chaos DURATION=10m MACHINES=1

chaos: $(if $(MACHINES),lab-files) ## inject random faults into replicas, etcd, MongoDB and agents, and validate the result; DURATION=3m SEED=…; CAMPAIGNS=1 adds campaigns; MACHINES=1 uses the lab's machines
	$(if $(MACHINES),$(LAB) MACHINE_ROOT=$$(tools/machine lab)) go run ./tests/robustness/chaos $(if $(MACHINES),--machines) $(if $(CAMPAIGNS),--campaigns) $(if $(CALM),--calm) --duration $(DURATION) --seed $(SEED)

lab: ## follow docs/install.md and docs/install/high-availability.md on simulated machines, then test power, network, disk and memory failures and a MongoDB restore (needs root and 'make test-deps')
	REQUIRE=all ROUNDS=$(ROUNDS) tools/gotest -parts '$(or $(addprefix lab-,$(LAB_PARTS)),lab)' -- -timeout 2h $(if $(CASES),-run '$(CASES)')

# Environment variables that point `make chaos MACHINES=1` to the output of `make lab-files`.
LAB = PACKAGES=$(CURDIR)/.cache/lab/dist PROGRAMS=$(CURDIR)/.cache/packages/$(shell go env GOARCH) TOOLS=$(CURDIR)/.cache/lab

.PHONY: lab-files lab-machine lab-programs
lab-files:
	$(MAKE) --no-print-directory -j 3 lab-machine lab-programs packages ARCHES=$(shell go env GOARCH) FORMATS=deb DIST=.cache/lab/dist
	previous=$$(tools/previous packages) && ln -sfn "$$previous" .cache/lab/previous

lab-machine:
	for kind in lab patroni unattended; do tools/machine --install $$kind >/dev/null || exit; done

# Builds test versions of our programs whose clock can be shifted.
lab-programs:
	go build -tags failpoints -o .cache/lab/ ./cmd/replicore ./cmd/repliagent

compat: build ## check that commands, routes, keys, metrics, Go packages and data are compatible with earlier releases (needs Python, curl, xz)
	tests/compat/check.py $(BIN) .

snapshot: build ## record the documented names and the stored formats of a release, in a clean checkout of its tag; NAME=v1.2.0
	test "$$(git rev-parse '$(NAME)^{commit}')" = "$$(git rev-parse HEAD)"
	tests/compat/record.py $(BIN) . $(NAME)
	RECORD=$(NAME) go test -count=1 -run '^TestWrittenBy' $$(git grep -l '^func TestWrittenBy' -- '*_test.go' | sed 's|^|./|; s|/[^/]*$$||')
	RECORD=$(NAME) tools/gotest -parts released-data

upgrade-test: ## upgrade an installation from the previous release during a run, then downgrade it; PREVIOUS=COMMIT selects another version
	tools/gotest -parts upgrade

upgrade-lab: ## test a package upgrade from the previous release on the lab's machines (needs root)
	$(MAKE) lab LAB_PARTS=faults CASES=PackagesOfAnEarlierVersion

bench: build ## benchmark runs on a simulated fleet, with and without limits, against a baseline of plain requests; NODES="1000 10000" STORES="mongodb://…"
	@for store in $(STORES); do for n in $(NODES); do \
		bin/replibench run --limits --pairs 3 --nodes $$n $${store:+--store "$$store"} || exit; done; done

figures: ## measure the figures in docs/performance.md; takes about an hour (needs an idle machine with 16 GiB, and 'tools/test-deps mongo redis ansible chromium'); ARGS="-run Takeover"
	@tools/figures $(ARGS)
