# build, demo and test need only Go. `make help` says what the other targets need.
SHELL := /bin/bash
.DEFAULT_GOAL := help

# Everything is built in one way, that of the packages: what one target compiles, the others need not compile again.
export CGO_ENABLED := 0
GOFLAGS ?= -trimpath
export GOFLAGS

VERSION ?= $(shell tools/version 2>/dev/null)
LDFLAGS := -X github.com/replicante-io/playbooks/internal/version.number=$(VERSION)
STATICCHECK := .cache/staticcheck
GOVULNCHECK := .cache/govulncheck
# What make packages uses, and for which machines it makes packages: ARCHES="amd64 arm64".
PACKAGERS := .cache/nfpm .cache/cyclonedx-gomod .cache/licenses
ARCHES ?= $(shell go env GOARCH)
FORMATS ?= deb rpm
# Who makes the packages; and the file of a private OpenPGP key, to sign them.
MAINTAINER ?= Replicante Playbooks <replicante-io@users.noreply.github.com>
SIGNING_KEY ?=
DIST ?= dist
# The numbers of nodes and the primary stores (URLs; "" is the embedded one) of make bench.
NODES ?= 1000 10000
STORES ?= ""
# How long make chaos injects faults, and from which seed (0 takes a random one); and whether it breaks machines.
DURATION ?= 3m
SEED ?= 0
MACHINES ?=
# Whether the operators of make chaos run campaigns.
CAMPAIGNS ?=
# From which versions make upgrade-test upgrades: those whose data and commands have to keep working.
PREVIOUS ?= 23920b0 6ba8d61
# Which tests make lab runs.
CASES ?= .
# How often make test-loaded runs the tests.
TIMES ?= 20
# How long make fuzz runs each fuzz target.
FUZZTIME ?= 1m
# How many random histories of runs make soak judges and make same-histories compares.
HISTORIES ?= 100000

# Where make install installs.
DESTDIR ?=
PREFIX ?= /usr/local
BIN ?= bin
PROGRAMS := replicore repliagent replictl replibench

# The tests that generated parts of the documents are current. With UPDATE=1 they write them again.
GENERATED := ^TestGenerated
GENERATING := ./cmd/... ./docs

# Packages whose integration tests measure times: one after the other, beside nothing else.
TIMED := ./cmd/replibench ./election ./internal/replica
# The same, but their tests only drive other processes, which -race does not see.
TIMED_OUTSIDE := ./tests/robustness/failover

# Packages whose tests only drive other processes, mostly wait, and measure no time: three at once, the longest first, without -race.
# tests/systemd is not among them, since it cannot boot its machine while tests/packages has one.
PATIENT := ./tests/packages ./examples/mongodb ./tests/clients ./examples/postgresql ./examples/...

# Packages without goroutines or integration tests. make test runs them; -race could find nothing in them.
SEQUENTIAL := ./access ./controller/policy/choose ./internal/calendar ./internal/config ./internal/imports ./internal/jsonkeys ./internal/manual \
	./internal/schema ./internal/spelling ./internal/yamltree ./record ./store ./tests/robustness/validate ./tests/walkthrough ./text ./web

# The tests that judge random histories.
WORLDS := ^(TestRecordsStayConsistentUnderAnyPlaybookAndInput|TestWhateverHappensBudgetsHoldAndNothingStartsTwice|TestRetriesLeadToTheEnd|TestTwoRunsOfOneClusterKeepTheirLimitsTogether|TestAPlanIsTheBatchesThatARunTakesWhereNothingFails)$$

# Long tests of one goroutine. make test runs them; -race could find nothing in them.
COMPUTING := $(WORLDS)|^TestNoExpressionTakesMuchMemory$$|^TestExpressionsThatNeedTooMuchTimeOrMemoryFail$$|^FuzzExpressions$$
COMPUTING := $(COMPUTING)|^TestManyProblemsInsideOneLineCostWhatTheyAreReportedFor$$|^TestProblemsAreBounded$$|^TestMistakesAreReportedAndAreNotAbsentFacts$$

# Tests that do what others do, with more data, more simulated time or another wrapper. make test runs them, and make soak with -race.
LARGE := ^TestStatsCountRunsNodesAndWork$$|^TestNodesWithLargeArgumentsAreCommittedInParts$$|^TestDueTimesFollowDaylightSaving$$|^TestAnInterceptedStorePassesTheSuite$$

# Tests that make all packages again, to compare or to sign them. make soak runs them.
REPACKING := ^TestTheSameSourceGivesTheSamePackages$$|^TestAptAndRPMAcceptWhatIsSigned$$

# How tests with real servers are run. The compiler and the linker are faster with GOGC=400; the tests do not get it.
SERVERS := -exec 'env -u GOGC CGO_ENABLED=0' -tags integration -count=1 -timeout 20m
PLAIN := GOGC=400 tools/gotest $(SERVERS)
# -race needs cgo; the programs that the tests build do not. It also checks each use of unsafe, of which SQLite, translated from C, consists.
RACE := GOGC=400 CGO_ENABLED=1 tools/gotest -race -gcflags='modernc.org/...=-d=checkptr=0' $(SERVERS)

.PHONY: help build install packages demo web page-test page-shots test test-loaded compat snapshot generated fuzz same-histories check check-go packagers test-deps integration drills chaos lab upgrade-test upgrade-lab soak bench
help: ## list the targets
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "%-12s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

build: ## build the programs into bin/
	go build -ldflags '$(LDFLAGS)' -o $(BIN)/ ./cmd/...

install: build ## install programs, units, users, man pages and examples: DESTDIR=tree PREFIX=/usr for a package
	install -d $(DESTDIR)$(PREFIX)/bin $(DESTDIR)$(PREFIX)/lib/systemd/system $(DESTDIR)$(PREFIX)/share/doc/replicante/examples
	install $(addprefix $(BIN)/,$(PROGRAMS)) $(DESTDIR)$(PREFIX)/bin
	umask 022 && for program in $(PROGRAMS); do \
		GOOS= GOARCH= go run -tags manpages ./cmd/$$program $(DESTDIR)$(PREFIX)/share || exit; done
	for unit in deploy/systemd/*.service; do \
		sed 's|/usr/bin/repli|$(PREFIX)/bin/repli|' $$unit >$(DESTDIR)$(PREFIX)/lib/systemd/system/$${unit##*/} || exit; done
	install -D -m 644 -t $(DESTDIR)$(PREFIX)/lib/sysusers.d deploy/sysusers.d/*.conf
	install -D -m 644 -t $(DESTDIR)$(PREFIX)/lib/tmpfiles.d deploy/tmpfiles.d/*.conf
	cd docs && for file in *.md */*.md images/*; do \
		install -D -m 644 $$file $(abspath $(DESTDIR)$(PREFIX))/share/doc/replicante/$$file || exit; done
	install -m 644 deploy/examples/*.yaml $(DESTDIR)$(PREFIX)/share/doc/replicante/examples
	install -D -t $(DESTDIR)$(PREFIX)/share/doc/replicante/examples/probes examples/probes/*
	install -D -t $(DESTDIR)$(PREFIX)/share/doc/replicante/examples/ansible deploy/ansible/replicante
	for file in $$(cd deploy/ansible && find roles -type f); do \
		install -D -m 644 deploy/ansible/$$file $(DESTDIR)$(PREFIX)/share/doc/replicante/examples/ansible/$$file || exit; done
	install -D -m 644 deploy/prometheus/alerts.yaml $(DESTDIR)$(PREFIX)/share/doc/replicante/prometheus/alerts.yaml
	install -D -m 644 -t $(DESTDIR)$(PREFIX)/share/doc/replicante/grafana deploy/grafana/*.json

packages: ## write packages for Debian and RPM, and an apt repository of them, into dist/; ARCHES="amd64 arm64", SIGNING_KEY=file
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

demo: build ## run a playbook over five nodes, all on this machine
	@examples/demo.sh

# More packages at once than there are processors: many tests wait for leases and timeouts.
test: ## run the tests that need only Go
	tools/gotest -p $$(($$(getconf _NPROCESSORS_ONLN) + 2)) ./...

test-loaded: ## run the tests of each package TIMES times, beside each other; TIMES=20
	tools/loaded $(TIMES) ./...

generated: ## write again what is generated and committed: the reference, Grafana dashboards
	UPDATE=1 go test -vet=off -count=1 -run '$(GENERATED)' $(GENERATING)
	cd tools && go run ./dashboards ../deploy/grafana

web: web/node_modules/.package-lock.json ## build the web page into web/dist, which is committed (needs Node.js)
	cd web && npx tsc && npm test --silent && node build.mjs

web/node_modules/.package-lock.json: web/package-lock.json
	cd web && npm ci --silent --no-audit --no-fund --ignore-scripts
	@touch $@

page-test: build web/node_modules/.package-lock.json ## use the web page in Chromium; REQUIRE=chromium makes its absence a failure
	cd tests/page && ../../tools/gotest -count=1 -timeout 20m .

page-shots: build ## write pictures of each screen of the web page to docs/images (needs Chromium)
	cd tests/page && SHOTS=../../docs/images go test -vet=off -count=1 -timeout 20m -run TestScreensForTheDocuments .

fuzz: ## give what reads foreign bytes random input, FUZZTIME=1m for each target; make test runs the seeds only
	tools/fuzz $(FUZZTIME)

same-histories: ## check that the run engine decides as it does in the commit BASE, on HISTORIES=100000 random histories
	tools/same-histories "$(BASE)" $(HISTORIES)

check: check-go ## make check-go; generated files; units, alerts and scripts, where systemd, promtool and shellcheck are installed
	tools/check-deploy
	tools/check-scripts
	tools/check-monitoring
	tools/check-web

check-go: $(STATICCHECK) $(GOVULNCHECK) ## format, vet, lint, import rules, known vulnerabilities (needs only Go)
	@unformatted=$$(gofmt -l .); test -z "$$unformatted" || { echo "make check: run gofmt -w on:"; echo "$$unformatted"; exit 1; }
	go vet -tags integration,lab ./...
	go vet -tags failpoints,manpages ./...
	cd tests/page && go vet .
	$(STATICCHECK) -tags integration,lab ./...
	$(STATICCHECK) -tags failpoints ./agent ./internal/etcd ./internal/failpoint ./internal/replica ./record ./store/mongo
	go test -count=1 ./internal/imports
	tools/vulncheck

$(STATICCHECK): tools/go.mod tools/go.sum
	cd tools && go build -o ../$@ honnef.co/go/tools/cmd/staticcheck

$(GOVULNCHECK): tools/go.mod tools/go.sum
	cd tools && go build -o ../$@ golang.org/x/vuln/cmd/govulncheck

test-deps: ## install MongoDB, Redis, etcd, PostgreSQL, Patroni, MariaDB and Chromium for the tests (needs root and the network)
	tools/test-deps

integration: ## run the tests with real servers and kills, and those with goroutines with -race; REQUIRE=mongo,redis,etcd,postgresql,patroni,galera,sentinel,machine makes skips failures
	$(RACE) -skip '$(COMPUTING)|$(LARGE)' -p 2 \
		$$(go list -tags integration ./... | grep -vxFf <(go list -tags integration $(SEQUENTIAL) $(PATIENT) $(TIMED) $(TIMED_OUTSIDE)))
	$(PLAIN) -skip '$(REPACKING)' -p 3 $(PATIENT)
	$(RACE) -p 1 $(TIMED)
	$(PLAIN) -p 1 $(TIMED_OUTSIDE)

drills: ## break an upgrade of Patroni in four ways, and measure how long failover stays off (make test-deps)
	DRILLS=1 REQUIRE=patroni go test -v -vet=off -ldflags=-w -tags integration -count=1 -timeout 30m -run TestFailoverIsSwitchedOnAgain ./tests/recipes

chaos: $(if $(MACHINES),lab-files) ## break replicas, etcd, MongoDB and agents at random and validate the result; DURATION=3m SEED=…; CAMPAIGNS=1 during campaigns; MACHINES=1 for the machines of make lab
	$(if $(MACHINES),$(LAB) MACHINE_ROOT=$$(tools/machine lab)) go run ./tests/robustness/chaos $(if $(MACHINES),--machines) $(if $(CAMPAIGNS),--campaigns) --duration $(DURATION) --seed $(SEED)

lab: lab-files ## install everything on nine machines as docs/install/high-availability.md says; take away their power, network, space and memory, and restore MongoDB (needs root; make test-deps)
	REQUIRE=machine,mongo $(LAB) go test -v -vet=off -ldflags=-w -tags lab -count=1 -timeout 30m -run '$(CASES)' ./tests/robustness/lab

# What lab-files has prepared, for the programs that use it.
LAB = PACKAGES=$(CURDIR)/.cache/lab/dist PROGRAMS=$(CURDIR)/.cache/packages/$(shell go env GOARCH) TOOLS=$(CURDIR)/.cache/lab

.PHONY: lab-files lab-machine lab-programs
lab-files:
	$(MAKE) --no-print-directory -j 3 lab-machine lab-programs packages ARCHES=$(shell go env GOARCH) FORMATS=deb DIST=.cache/lab/dist

lab-machine:
	tools/machine --install lab >/dev/null

# Programs in which tests step the clock, and those that dump and restore MongoDB.
lab-programs:
	go build -tags failpoints -o .cache/lab/ ./cmd/replicore ./cmd/repliagent
	cd tools && for tool in mongodump mongorestore; do go build -o ../.cache/lab/$$tool github.com/mongodb/mongo-tools/$$tool/main || exit; done

compat: build ## find what earlier versions offered and this one does not: commands, routes, keys, metrics, Go packages, data (needs Python, curl, xz)
	tests/compat/check.py $(BIN) .

snapshot: build ## record what this version offers, for make compat: NAME=v1.2.0
	tests/compat/record.py $(BIN) . $(NAME)

upgrade-test: ## upgrade an installation from the programs of each version in PREVIOUS (tags or commits) during a run, and take it back where it can be
	for previous in $(PREVIOUS); do \
		programs=$$(PREVIOUS=$$previous tools/previous) && \
		PREVIOUS_PROGRAMS=$$programs tools/gotest -tags integration -count=1 -timeout 20m ./tests/robustness/upgrade || exit; done

upgrade-lab: ## upgrade by the packages of an earlier version, in the lab (needs root)
	packages=$$(tools/previous packages) && PREVIOUS_PACKAGES=$$packages $(MAKE) lab CASES=TestPackagesOfAnEarlierVersion

soak: ## make fuzz; judge random histories of runs (HISTORIES=100000); large tests with -race; packages made twice, and signed; make chaos for ten minutes, and again with CAMPAIGNS=1; etcd away for three minutes during a health gate, a hook for ten; make drills; make upgrade-test; make lab and, for root, make upgrade-lab; make chaos MACHINES=1 for ten minutes
	$(MAKE) fuzz
	go test -count=1 -timeout 12h -v -run '$(WORLDS)' ./controller/policy -rapid.checks=$$(($(HISTORIES) / 5 + 1))
	go test -count=1 -timeout 1h -run TestWhateverHappensACampaign ./controller -campaigns=2000
	$(RACE) -run '$(LARGE)' ./controller ./tests/storetest
	$(PLAIN) -run '$(REPACKING)' ./tests/packages
	$(MAKE) chaos DURATION=10m
	$(MAKE) chaos CAMPAIGNS=1 DURATION=10m
	AWAY=3m go test -tags integration -count=1 -run TestEtcdThatIsAway ./tests/robustness/failover
	AWAY=10m go test -tags integration -count=1 -timeout 30m -run TestAReceiverThatIsAway ./tests/robustness/failover
	$(MAKE) drills
	$(MAKE) upgrade-test
	tools/other-versions
	$(MAKE) lab
	if ((EUID == 0)); then $(MAKE) upgrade-lab; fi
	$(MAKE) chaos MACHINES=1 DURATION=10m

bench: build ## measure runs over a simulated fleet: against the bare fan-out, and with limits; NODES="1000 10000" STORES="mongodb://…"
	@for store in $(STORES); do for n in $(NODES); do \
		bin/replibench run --limits --nodes $$n $${store:+--store "$$store"} || exit; done; done
