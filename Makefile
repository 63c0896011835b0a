# `make help` lists the targets.

# A source archive has no git history; `make source` writes its version into this file.
-include source.mk

# Releases are named by their tag, other builds by their commit. A repository around the sources is not Skiff's.
GIT        := $(if $(wildcard .git),git,false)
VERSION    ?= $(or $(shell $(GIT) describe --tags --match 'v*' --dirty 2>/dev/null),v0.1.0-dev$(addprefix +g,$(shell $(GIT) describe --always --dirty 2>/dev/null)))
COMMIT     ?= $(shell $(GIT) rev-parse HEAD 2>/dev/null)
DATE       ?= $(shell TZ=UTC0 $(GIT) log -1 --date=format-local:%Y-%m-%dT%H:%M:%SZ --format=%cd 2>/dev/null)

# The address of the code in memory: one page after a multiple of 64 KiB that is not a
# multiple of 2 MiB. docs/internals/adr/0009-memory-of-the-start.md says why.
TEXT       := 0x411000
# As long as a release key, so that tests of upgrades can write theirs into a copy of the executable.
NO_KEY     := --------------------------------------------------------
LINK       := -s -w -funcalign 8 -T $(TEXT) -X skiff/internal/version.Skiff=$(VERSION) -X skiff/internal/version.Commit=$(COMMIT) -X skiff/internal/version.Date=$(DATE) -X skiff/internal/version.ReleaseKey=$(or $(RELEASE_PUBLIC_KEY),$(NO_KEY)) -X skiff/internal/release.URL=$(RELEASES_URL)
GOBUILD    := scripts/overlay go build -ldflags '$(LINK) $(GO_LDFLAGS)'
DIST_ARCHS := amd64 arm64 arm riscv64

# These tags exclude parts of libraries; docs/internals/adr/0006-linked-code.md says why.
TAGS       := grpcnotrace,hashicorpmetrics,netgo,no_rdt,nri_no_wasm,urfave_cli_no_docs,urfave_cli_no_suggest

# Building, linting and testing use the same flags, so that they share the build cache.
# The executable is stripped, so DWARF is not generated, which makes compiling 14 % faster.
override export GOFLAGS     := -trimpath -buildvcs=false -gcflags=all=-dwarf=false -tags=$(TAGS) $(GOFLAGS)
override export CGO_ENABLED := 0

.DEFAULT_GOAL := help

.PHONY: help
help: ## list the targets
	@awk -F ':.*## ' '/^[a-z-]+:.*## / {printf "  make %-12s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

.PHONY: env
env: ## print the flags with which your own go commands share the build's cache: eval "$(make env)"
	@echo "export GOFLAGS=\"$$GOFLAGS\" CGO_ENABLED=$(CGO_ENABLED)"

.PHONY: root
root:
	@[ "$$(id -u)" = 0 ] || { echo "this needs root for network namespaces, mounts and cgroups; docs/internals/development.md says how to use sudo" >&2; exit 1; }

# Only tests and benchmarks wait for the packages that they need.
.PHONY: deps
deps:
	@scripts/deps $(if $(filter-out build quickstart source,$(MAKECMDGOALS)),,--build)

.PHONY: payload
payload: deps
	@scripts/payload

.PHONY: dashboard
dashboard: deps
	@scripts/dashboard

.PHONY: build
build: deps ## build bin/skiff, one executable without dynamic libraries; with RUNC=/usr/sbin/runc, it uses the system's runc
	@$(MAKE) --no-print-directory -j 2 -o deps payload dashboard
	$(GOBUILD) -o bin/skiff .

# The best compression takes a minute; the next `make build` catches up on it.
.PHONY: quickstart
quickstart: export COMPRESSION := 3
quickstart: build ## start a cluster with NODES=1 nodes on this machine, and run an example application
	@QUICKSTART_NODES=$(NODES) scripts/quickstart

.PHONY: check
check: ## lint and unit tests, without root
	@scripts/check -short

.PHONY: test
test: root build ## lint, unit, integration and end-to-end tests; needs root
	@scripts/test

.PHONY: gate
gate: root bin/gate ## all suites that have not passed for these sources, or those of SUITES='conformance-*' that fit into MINUTES=120; needs root
	@set -f; exec bin/gate -minutes $(or $(MINUTES),0) $(SUITES)

.PHONY: bin/gate
bin/gate:
	@go build -o $@ ./scripts/gate

.PHONY: test-fresh
test-fresh: root ## make check and make test on the last commit, in a new Debian that has nothing but Go and Node.js; needs root, takes over an hour
	@scripts/fresh '$(RUN)'

.PHONY: test-long
test-long: root build ## the long forms of tests that make test runs, and tests that need a distribution or wait for minutes; needs root
	SKIFF_COST=25000 SKIFF_SEQUENCES=1000 SKIFF_FAULTS=30 go test -count=1 -v -timeout 60m -run 'Test(Cost|LikeLibrary|Faults)$$' \
		./server/api ./server/api/fieldmanager ./store/cluster
	E2E_RENEWAL=1 SKIFF_DAMAGE=. go test -count=1 -v -timeout 60m -run 'Test(BehindNAT|DamagedFiles|LifeOfABox)$$' ./test/e2e ./test/install/systems
	SKIFF_BINARY=$(CURDIR)/bin/skiff go test -C test/conformance -count=1 -v ./results ./cloud

# TestReassignedAddresses is left to `make test`: hashicorp/raft reads a follower's ID without its lock while the address
# changes (https://github.com/hashicorp/raft/issues/681). The ID stays the same.
.PHONY: test-race
test-race: ## test the packages with the most shared memory under the race detector
	@scripts/deps --tests
	ETCD_BINARY=$$(scripts/etcd) CGO_ENABLED=1 go test -race -vet=off -v -timeout 30m -skip TestReassignedAddresses ./store/... ./scheduler/... ./proxy/... ./server/api ./server/controllers/reconcile/... ./agent/kubelet/pod

.PHONY: test-crash
test-crash: ## kill the store 200 times, and simulate 200 power failures
	SKIFF_CRASH_ROUNDS=200 go test ./test/crash -run 'TestKill|TestLostBuffer|TestPowerCut' -v -timeout 60m

.PHONY: test-vm
test-vm: ## tests that need iSCSI, project quotas or WireGuard, in a virtual machine with Debian's kernel
	go test -count=1 -v -timeout 20m -exec '$(CURDIR)/scripts/vm' ./agent/kubelet/volume/iscsi ./agent/kubelet/localvolume/projectquota
	go test -count=1 -v -exec '$(CURDIR)/scripts/vm' ./proxy/overlay -run TestFamiliesPass

.PHONY: test-resources
test-resources: build ## end-to-end tests with cgroup v2, swap, huge pages and NUMA nodes, in a virtual machine
	go test -count=1 -v -parallel 1 -timeout 60m -exec '$(CURDIR)/scripts/vm --e2e' ./test/e2e \
		-run 'Test(ExclusiveCPU|Swap|ReservedCgroup|ResizeAfterKill)$$'
	VM_KERNEL_OPTIONS=cgroup_disable=memory,cpu,pids go test -count=1 -v -exec '$(CURDIR)/scripts/vm --e2e' ./test/e2e -run TestBootWithoutMemoryCgroup

.PHONY: test-boxes
test-boxes: DIST_ARCHS = $(sort arm64 arm $(shell go env GOHOSTARCH))
test-boxes: root dist ## run small emulated machines through reboots, power cuts and greedy pods, or only TEST=TestLife/arm64; needs root
	@scripts/example $(DIST_ARCHS)
	SKIFF_DIST=$(CURDIR)/dist go test ./test/boxes -count=1 -v -timeout 3h -run '$(TEST)'

.PHONY: test-release
test-release: root ## make a release to try, and install its archive on an emulated arm64 box by the tutorial; needs root
	$(MAKE) release TRIAL=yes DIST_ARCHS=arm64
	SKIFF_ARCHIVE=$(CURDIR)/dist/skiff-arm64.tar.gz go test ./test/boxes -count=1 -v -timeout 1h -run TestRelease

.PHONY: soak
soak: build ## create and delete COUNT=20000 pods, and check that the server holds no more than before; needs root, takes an hour
	SKIFF_SOAK=$(or $(COUNT),20000) go test ./test/e2e -count=1 -run TestSoak -v -timeout 6h

.PHONY: test-volumes
test-volumes: build ## fail volumes over and move them under hangs, kills, partitions and power cuts, and measure the pauses; needs root
	SKIFF_VOLUMES=1 go test ./test/e2e -count=1 -run 'TestVolume(Failover|MoveInterrupted)' -v -timeout 30m

.PHONY: test-problems
test-problems: build ## cause faults, and check that status, the dashboard and a webhook name the same causes; needs root
	@scripts/deps --browser
	SKIFF_PROBLEMS=1 go test ./test/e2e -count=1 -run TestProblems -v -timeout 30m

.PHONY: test-kill
test-kill: build ## kill an agent, a server and the helpers of their containers 24 times while pods are created and deleted; needs root
	SKIFF_KILL_ROUNDS=24 go test ./test/e2e -count=1 -run 'TestKilled(Helpers)?$$' -v -timeout 30m

.PHONY: test-mistakes
test-mistakes: build ## take COUNT=200 random sequences of an administrator's steps from SEED, PARALLEL=4 at a time, and check that no data is lost; needs root
	SKIFF_MISTAKES=$(or $(COUNT),200) SKIFF_MISTAKES_SEED=$(SEED) SKIFF_MISTAKES_SHRINK=20m \
		go test ./test/e2e/mistakes -count=1 -run TestSequences -v -parallel $(or $(PARALLEL),4) -timeout 6h

.PHONY: test-mistakes-found
test-mistakes-found: build ## show that test-mistakes finds how commit 50e71b87 deleted a volume after an election; needs root
	scripts/build-commit 50e71b87 bin/skiff-before
	SKIFF_BEFORE=$(CURDIR)/bin/skiff-before SKIFF_MISTAKES_SEED=1 SKIFF_MISTAKES_ONLY='^(append leader shop|apply|restart|kill|elect)' \
		go test ./test/e2e/mistakes -count=1 -run TestSequences -timeout 20m | tee bin/mistakes-found.log
	grep -A1 'shrunk to' bin/mistakes-found.log | grep 'a claim that nobody has deleted keeps its volume'

.PHONY: chaos
chaos: build ## inject failures into a server under load, 10 times each: kill, stop, full disk, power failure, wrong clock, slow disk; needs root
	SKIFF_CHAOS_ROUNDS=10 go test ./test/e2e -count=1 -run 'TestChaos$$|TestSlowDisk$$' -v -timeout 60m

.PHONY: chaos-cluster
chaos-cluster: build ## inject failures into one after the other of three servers under load, for TIME=1h; needs root
	SKIFF_CHAOS_TIME=$(or $(TIME),1h) go test ./test/e2e -count=1 -run 'TestClusterChaos$$|TestSlowServer$$' -v -timeout 24h

.PHONY: test-upgrade
test-upgrade: build ## rolling upgrade of three servers from an earlier commit, FROM=HEAD~1, to this one; needs root
	scripts/build-commit $(or $(FROM),HEAD~1) bin/skiff-before
	SKIFF_BEFORE=$(CURDIR)/bin/skiff-before go test ./test/e2e -count=1 -run 'TestRollingUpgrade$$' -v

.PHONY: bench-upgrade
bench-upgrade: build ## measure `skiff upgrade` of three servers and two agents under load, for docs/operations/upgrades.md; needs root
	SKIFF_MEASURE_UPGRADE=1 go test ./test/e2e -count=1 -run 'TestUpgradeCluster$$' -v

.PHONY: test-install
test-install: build ## install, reboot, upgrade from an earlier commit, FROM=HEAD~1, and uninstall on several distributions; needs root
	scripts/build-commit $(or $(FROM),HEAD~1) bin/skiff-before
	SKIFF_BEFORE=$(CURDIR)/bin/skiff-before SKIFF_DISTRIBUTIONS='$(or $(DISTRIBUTIONS),debian-12 debian-13 debian-12-runit debian-12-sysvinit busybox-openrc busybox)' \
		go test -count=1 -timeout 60m -v ./test/install/systems

.PHONY: test-apps
test-apps: build ## run real applications from the manifests of their charts: all in docs/guides/applications.md, or APPS='redis nginx'; needs root
	SKIFF_APPS='$(or $(APPS),all)' go test ./test/apps -count=1 -v -parallel 2 -timeout 2h

.PHONY: test-migrate
test-migrate: root build ## move boxes from a stand-in for k3s and back, with power cuts: all tests, or TEST=Downtime; needs root
	scripts/deps --tests
	SKIFF_MIGRATE=1 go test ./test/migrate -count=1 -v -timeout 2h -run '$(TEST)'

.PHONY: test-ecosystem
test-ecosystem: build ## build and run real operators and tools: all in docs/reference/compatibility.md, or SOFTWARE='helm operator'; needs root
	@scripts/deps --tests
	SKIFF_ECOSYSTEM='$(or $(SOFTWARE),all)' go test ./test/ecosystem -count=1 -v -parallel 2 -timeout 3h

.PHONY: test-laptop
test-laptop: build ## resolve an Ingress with Avahi, sign in through oauth2-proxy in Chromium, and upload over a slow link; needs root and micromamba
	@scripts/deps --tests --browser
	OAUTH2_PROXY=$$(scripts/conda oauth2-proxy 7.15.1) go test ./test/e2e -count=1 -run TestLaptop -v

.PHONY: test-gateway
test-gateway: build ## run the conformance suite of Gateway API, or only TEST=HTTPRouteMatching; needs root
	SKIFF_GATEWAY_CONFORMANCE=$(or $(TEST),all) go test ./test/e2e -count=1 -run TestGatewayConformance -v -timeout 1h

# By default, minimizing one new input may take a minute, in which no other is tried.
.PHONY: fuzz
fuzz: ## run each fuzz test for a minute
	@grep -rl '^func Fuzz' --include='*_test.go' . | while read -r f; do \
		for target in $$(sed -n 's/^func \(Fuzz[A-Za-z]*\).*/\1/p' $$f); do \
			echo "== $$target"; go test $$(dirname $$f) -vet=off -run XXX -fuzz "^$$target\$$" -fuzztime 1m -fuzzminimizetime 100x || exit 1; \
		done; \
	done

.PHONY: test-s3
test-s3: root build ## test backups to a bucket on a real S3 server, which is built first; needs root
	@scripts/peers versitygw
	go test -count=1 -run Bucket -v ./server/backup ./test/e2e

.PHONY: oracle
oracle: ## compare validation, patches, apply, custom resources, admission and scheduling with upstream's code; TEST=TestObjects/pods and SKIP select tests
	@scripts/oracle '$(TEST)' '$(SKIP)'

.PHONY: conformance
conformance: build ## run upstream's conformance specs on a cluster of two nodes, or its other specs with OTHERS=yes; FOCUS and SKIP select specs, PARALLEL=4, FAMILIES=46 for dual-stack; PART=others:1/6 checks recorded results; needs root
	@scripts/conformance $(if $(OTHERS)$(filter-out conformance:%,$(PART)),--csi)
	SKIFF_BINARY=$(CURDIR)/bin/skiff go test -C test/conformance -count=1 -v -run TestSuite -timeout 6h . -part '$(PART)' -focus '$(FOCUS)' -skip-specs '$(SKIP)' $(if $(OTHERS),-others) -parallel-specs $(or $(PARALLEL),4) -families $(or $(FAMILIES),4)

.PHONY: conformance-runtime
conformance-runtime: build ## run upstream's node conformance specs on the containerd of DEBIAN=trixie or bookworm; FOCUS, SKIP and PARALLEL as above; needs root
	@scripts/conformance
	SKIFF_BINARY=$(CURDIR)/bin/skiff go test -C test/conformance -count=1 -v -run TestSuite -timeout 3h . -containerd $(or $(DEBIAN),trixie) -strict -focus '$(FOCUS)' -skip-specs '$(SKIP)' -parallel-specs $(or $(PARALLEL),4)

.PHONY: conformance-diff
conformance-diff: ## compare the last conformance run with docs/reference/conformance.md
	@go run -C test/conformance ./report diff

.PHONY: conformance-accept
conformance-accept: ## write the results of the last conformance run to docs/reference/conformance.md
	@go run -C test/conformance ./report accept

.PHONY: lint
lint: ## formatting, workflows, vet and staticcheck
	@scripts/lint

.PHONY: licenses
licenses: ## regenerate the licenses of all that is linked or embedded, after a change of dependencies
	@scripts/dashboard --libraries
	go build -C scripts/tools -o $(CURDIR)/bin/licenses ./licenses
	bin/licenses

.PHONY: vulncheck
vulncheck: build ## look up skiff and its embedded programs in Go's vulnerability database, or in a copy at GOVULNDB=URL
	@scripts/vulncheck

.PHONY: fleet
fleet: build ## measure what up to 1,000 idle agents cost a server, for docs/reference/scale.md; needs root, takes 4 minutes
	go test -run XXX -bench Fleet -benchtime 1x -timeout 20m ./test/bench

.PHONY: bench
bench: build ## benchmark the store, API server, proxy, startup and pods on this machine; needs root
	go test -run XXX -bench . ./store/cluster ./server/api ./proxy/nft
	go test -run XXX -bench Ready -benchtime 20x ./test/bench
	go test -run XXX -bench 'PodDelete|Deployment' -benchtime 5x ./test/bench

.PHONY: bench-wear
bench-wear: build ## measure what boxes write to their disks in a day, for docs/reference/footprint.md; needs root, takes TIME=1h
	SKIFF_WEAR_TIME=$(TIME) go test -run XXX -bench Wear -benchtime 1x -timeout 24h ./test/bench

.PHONY: bench-backup
bench-backup: ## compare backups and restores of volumes with the restic in PATH; needs GNU time and 20 GB, takes up to an hour
	go build -o bin/skiff-backup ./internal/programs/backup
	go test -run XXX -bench 'BesideRestic/($(PART))' -benchtime 1x -v -timeout 2h ./internal/programs/backup

.PHONY: bench-raftlog
bench-raftlog: ## compare the Raft log with raft-boltdb and raft-wal, for docs/internals/adr/0025; takes 10 minutes
	go test -C test/bench/raftlog -bench . -benchtime 10000x -count 3

.PHONY: bench-peers
bench-peers: build ## compare Skiff with the upstream components, for docs/reference/benchmarks; PART=nodes, api, scheduling, affinity, extensions, definitions, store or services selects a part; needs root, takes 40 minutes
	@scripts/deps --peers
	@scripts/peers
	go test -run XXX -bench 'Beside/$(PART)' -benchtime 1x -timeout 90m ./test/bench

.PHONY: bench-servers
bench-servers: build ## compare the stores of three servers with three etcd members, for docs/reference/benchmarks, and measure idle servers; needs root, takes 10 minutes
	@scripts/peers etcd
	go test -run XXX -bench Servers -benchtime 1x -timeout 60m ./test/bench

.PHONY: failovers
failovers: build ## measure COUNT=500 failovers under load, for docs/pictures/failover.svg; needs root, takes half an hour
	SKIFF_FAILOVERS=$(or $(COUNT),500) go test ./test/e2e -count=1 -run 'TestFailovers$$' -v -timeout 3h

.PHONY: bench-proxy
bench-proxy: build ## compare services with kube-proxy in nftables mode, for docs/guides/networking.md; needs root, takes 5 minutes
	@scripts/deps --peers
	@scripts/peers kube-proxy
	go test -run XXX -bench Proxies -benchtime 1x -timeout 20m ./test/bench

.PHONY: bench-policies
bench-policies: build ## measure what network policies cost packets, and how soon they apply, for docs/guides/network-policies.md; needs root
	go test -run XXX -bench Policies -benchtime 1x -timeout 20m ./test/bench

.PHONY: bench-ingress
bench-ingress: build ## compare the ingress proxy with nginx, Caddy and the Traefik in PATH, for docs/internals/adr/0040; needs root, takes 3 minutes
	@scripts/deps --proxies
	go test -run XXX -bench Ingress -benchtime 1x -timeout 20m ./test/bench

.PHONY: bench-failover
bench-failover: build ## measure how fast the address of a load balancer moves to another node, for docs/guides/load-balancers.md; needs root, takes 6 minutes
	go test -run XXX -bench AddressFailover -benchtime $(or $(COUNT),10)x -timeout 30m ./test/bench

.PHONY: bench-dashboard
bench-dashboard: build ## measure the dashboard's first view and memory, also with 5,000 pods, for docs/guides/dashboard.md; needs root
	go test -run XXX -bench Dashboard -benchtime 1x -timeout 20m ./test/e2e

.PHONY: pictures
pictures: build ## take the pictures of the dashboard in docs/pictures; needs root
	SKIFF_PICTURES=$(CURDIR)/docs/pictures go test ./test/e2e -count=1 -run 'TestDashboard$$' -v

.PHONY: footprint
footprint: build ## measure the resources and startup time of an idle server and an idle agent; needs root, takes 5 minutes
	@scripts/footprint

.PHONY: dist
dist: ## cross-build dist/skiff-ARCH for amd64, arm64, arm (v7) and riscv64, and their SHA256SUMS
	@scripts/deps $(DIST_ARCHS)
	@scripts/payload $(DIST_ARCHS)
	@scripts/dashboard
	@mkdir -p dist
	for arch in $(DIST_ARCHS); do GOARCH=$$arch GOARM=7 $(GOBUILD) -o dist/skiff-$$arch . || exit 1; done
	cd dist && sha256sum $(DIST_ARCHS:%=skiff-%) >SHA256SUMS

.PHONY: source
source: deps ## pack the last commit with all that it needs into dist/skiff-source.tar.gz, which builds without a network
	@scripts/source '$(VERSION)' '$(COMMIT)' '$(DATE)' dist/skiff-source.tar.gz

.PHONY: source-check
source-check: root source ## build that archive as a packager does, and run pods with the system's runc; needs root
	@scripts/source-check

.PHONY: release
release: bin/gate ## make all files of a release in dist/, signed with RELEASE_KEY=FILE, once make gate has passed; without a key, TRIAL=yes does not wait for that
	@$(if $(RELEASE_KEY),,$(if $(TRIAL),true ||)) bin/gate -check || { echo "there is no release without the gate; make release TRIAL=yes makes one to try, with a throw-away key" >&2; exit 1; }
	go build -C scripts/release -o $(CURDIR)/bin/release .
	@bin/release -version '$(VERSION)' -date '$(DATE)' -archs '$(DIST_ARCHS)' -url '$(RELEASES_URL)' -key '$(RELEASE_KEY)' $(MAKE) dist source

.PHONY: release-check
release-check: export TRIAL := yes
release-check: release ## make the release again in another directory, without the build cache, and compare the files
	@scripts/release-check RELEASE_KEY='$(abspath $(RELEASE_KEY))'

.PHONY: dist-check
dist-check: ## start the executables that make dist built, those for other architectures under qemu; needs root
	@scripts/deps --emulate
	@scripts/dist-check $(DIST_ARCHS)

.PHONY: vet-cross
vet-cross: ## run go vet for all architectures of make dist
	for arch in $(DIST_ARCHS); do GOARCH=$$arch GOARM=7 GOGC=400 scripts/overlay go vet ./... || exit 1; done

.PHONY: clean
clean: ## remove the build output
	rm -rf bin dist
