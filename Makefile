# Run `make` to list the targets. They need only Go, make and git unless their help says otherwise. The first
# `make check` takes a few minutes to build the pinned tools.
.DEFAULT_GOAL := help
SHELL := /bin/bash
export CGO_ENABLED := 0

# The demo, the tests and the programs that tests build share one set of compiled packages. Leaving out the profile and
# the debug information saves about a sixth of the compile time. Releases and benchmarks use the caller's flags.
caller_goflags := $(shell go env GOFLAGS)
export GOFLAGS := $(caller_goflags) -pgo=off -gcflags=all=-dwarf=false -ldflags=-s
build dist bench profile build/walletnode: export GOFLAGS := $(caller_goflags)

# Compilers, linkers and tests have small heaps, and would spend much of their time on GC.
quick-build install tools test test-frozen test-core test-long race race-long compat-api compat build/e2e.test build/dist: export GOGC ?= 400

SEEDS    ?= 1000
SEED     ?= 1
TIME     ?= 60s
NODES    ?= 1
ROUNDS   ?= 9
FUZZTIME ?= 10s
COUNT    ?= 5
PKG      ?= ./...

# SEED selects the cases of the property tests, the random lives and the other tests that call testkit.Seed.
export RAPID_SEED        ?= $(SEED)
export GRANARY_TEST_SEED := $(SEED)

PLATFORMS ?= linux/amd64 linux/arm64 darwin/amd64 darwin/arm64

chosen_packages := $(filter-out ./...,$(PKG))

# `.ci/run since` lists the affected packages in ONLY. This is empty if ONLY has none of the given ones.
affected = $(if $(ONLY),$(filter $1,$(ONLY)),all)

# `make lint` vets.
go_test  := go test -vet=off

# One binary has all end-to-end tests that need other programs. `$(e2e) PATTERN` runs some of them.
e2e_tags := deploy,dist,examples,feast,models,s3,sql
e2e      := cd test/e2e && "$(CURDIR)/build/e2e.test" -test.timeout=10m -test.run

buf := "$$("$(CURDIR)/scripts/tool.sh" buf)"

# In a workspace, the other modules share Granary's compiled packages even with -trimpath.
modules   := . ./examples/ownkind ./test/peers
workspace := GOWORK="$(CURDIR)/build/modules.work"

first_build_notice := [ -e bin/granary ] || echo "The first build takes about 5 minutes on 2 cores. Later ones take seconds."

.PHONY: help
help: ## Show this list
	@awk -F ':.*## ' '/^[a-z0-9-]+:.*## / { printf "  make %-16s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

.PHONY: build
build: ## Build bin/granary with profile-guided optimization, as for a release
	go build -o bin/granary ./cmd/granary

.PHONY: quick-build
quick-build: ## Build bin/granary from the same compiled packages as the tests
	@$(first_build_notice)
	go build -o bin/granary ./cmd/granary

.PHONY: install
install: ## Put a quick build on PATH with go install
	@$(first_build_notice)
	go install ./cmd/granary

.PHONY: demo
demo: quick-build ## Show three nodes that survive a crash, then apps: a decline, a chargeback, a recommendation and a checkout
	scripts/demo-failover.sh
	scripts/demo.sh

.PHONY: demo-cluster
demo-cluster: quick-build ## Run three nodes with sample traffic until Ctrl-C
	bin/granary demo --nodes 3

.PHONY: test
test: build/modules.work ## Run the tests of PKG (all), except the long ones
	scripts/test.sh short $(chosen_packages)
ifeq ($(chosen_packages),)
ifneq ($(call affected,./test/sim),)
	$(go_test) ./test/sim -run '^(TestSeeds|TestSeveralNodes|TestMessaging)$$' -seed=1 -seeds=1
endif
ifneq ($(call affected,./cmd/granary ./examples ./examples/%),)
	$(workspace) $(go_test) -count=1 ./examples/ownkind/...
endif
endif

.PHONY: test-frozen
test-frozen: ## Open the stored data of the releases between the oldest and the newest, which `make test` opens
	GRANARY_FROZEN=between $(go_test) -count=1 ./test/frozen

.PHONY: test-core
test-core: ## Run the most valuable long tests of PKG (all)
	scripts/test.sh core $(chosen_packages)

.PHONY: test-long
test-long: ## Run all long tests, with the simulation and fault tests, of PKG (all)
	scripts/test.sh long $(chosen_packages)

# Go links it again only after a change.
.PHONY: build/e2e.test
build/e2e.test:
	$(go_test) -c -tags $(e2e_tags) -o $@ ./test/e2e

.PHONY: test-examples
test-examples: build/e2e.test ## Test the exported .proto files, the gRPC guide and the Kafka examples (needs protoc, Python's gRPC and kcat)
	$(e2e) '^TestExample'

check-clients test-clients: export PATH := $(CURDIR)/build/client-tools/bin:$(PATH)

.PHONY: check-clients
check-clients: client/typescript/node_modules ## Lint all Python files, and lint and type-check the clients (needs micromamba, npm)
	scripts/python-tools.sh client
	ruff check --no-cache --quiet $$(git ls-files --cached --others --exclude-standard '*.py')
	cd client/python && ruff format --no-cache --check --quiet . && mypy --cache-dir ../../build/mypy
	cd client/typescript && npm run --silent build && npm run --silent lint

.PHONY: test-clients
test-clients: check-clients test/e2e/testdata/senders/node_modules build/e2e.test ## Check and test those clients, the tutorial, and webhooks from the senders' own libraries (needs the same)
	cd client/python && PYTHONPATH=. python3 -B -m unittest discover --quiet -s tests
	cd client/typescript && npm run --silent test
	$(e2e) '^Test(Clients|ClientsPage|TimersPage|WorkflowsPage|Tutorial|CheckoutPage|DecisionsPage|Senders)$$'

test-deploy: export PATH := $(CURDIR)/build/deploy-tools/bin:$(PATH)

.PHONY: test-readme
test-readme: build/e2e.test ## Follow the README (needs curl)
	$(e2e) '^TestReadme$$'

.PHONY: test-deploy
test-deploy: build/e2e.test ## Test the Helm chart, the alert rules, and the pages on scaling, nginx and grpcurl (needs Linux: see scripts/deploy-tools.sh)
	$(e2e) '^TestDeploy' -test.timeout=20m

.PHONY: test-s3
test-s3: export PATH := $(PATH):$(CURDIR)/build/s3-tools/bin
test-s3: build/e2e.test ## Test the archive and backups against a local S3 server (needs curl and SeaweedFS: see scripts/s3-tools.sh)
	$(e2e) '^TestS3'

.PHONY: console
console: console/node_modules ## Build the web console into gateway/console/assets (needs npm)
	cd console && npm run --silent build

.PHONY: check-console
check-console: console/node_modules ## Lint and type-check the console, and check its assets (needs npm)
	cd console && npm run --silent lint && npm run --silent typecheck
	cd console && npm run --silent build -- --logLevel warn --outDir ../build/console/assets
	@diff -rq build/console/assets gateway/console/assets || { echo "the assets are stale; run make console"; exit 1; }

.PHONY: test-console
test-console: console/node_modules $(if $(GRANARY_BINARY),,quick-build) ## Test the console of GRANARY_BINARY (a new build) in a browser (needs npm, chromium, curl)
	cd console && GRANARY_BINARY="$(abspath $(GRANARY_BINARY))" npm run --silent test -- $(console_specs)

.PHONY: smoke-console
smoke-console: console_specs := analyst.spec.ts screens.spec.ts security.spec.ts
smoke-console: test-console ## Run only the tests that visit each screen, and those of security (needs the same)

console/node_modules client/typescript/node_modules test/e2e/testdata/senders/node_modules test/peers/restate/node_modules: %/node_modules: %/package-lock.json
	cd $* && npm ci --ignore-scripts --no-audit --no-fund --loglevel error
	@touch $@

.PHONY: test-sql
test-sql: export PATH := $(PATH):$(CURDIR)/build/sql-tools/bin
test-sql: build/e2e.test ## Compare SQL answers and exports with DuckDB's (needs duckdb: see scripts/sql-tools.sh)
	$(e2e) '^Test(SQL(EqualsDuckDB|Scale)|AppEqualsDuckDB)' -test.v -test.timeout=3h

.PHONY: test-models
test-models: export MODELS_PYTHON := $(CURDIR)/build/model-tools/bin/python
test-models: build/e2e.test ## Compare imported models with XGBoost and LightGBM, which it installs (needs micromamba)
	scripts/python-tools.sh model
	$(go_test) -tags models -count=1 -run '^TestModels' ./grains/compute/learn/trees
	$(e2e) '^TestModels'

.PHONY: test-feast
test-feast: export FEAST_PYTHON := $(CURDIR)/build/feast-tools/bin/python
test-feast: build/e2e.test ## Read features with Feast's client, which it installs (needs micromamba)
	scripts/python-tools.sh feast
	$(e2e) '^TestFeast'

.PHONY: dist
dist: ## Build archives, Debian packages and checksums for PLATFORMS (Linux, macOS) in dist/
	scripts/dist.sh dist $(PLATFORMS)

.PHONY: build/dist
build/dist:
	scripts/dist.sh $@ linux/$$(go env GOARCH)

.PHONY: test-dist
test-dist: build/dist build/e2e.test ## Build and test the archive and Debian package for this machine (needs Linux and dpkg-deb)
	$(e2e) '^TestDist'

# With -trimpath, the previous release in a temporary directory shares the working tree's unchanged packages.
compat-api compat: export GOFLAGS += -trimpath
compat := $(go_test) -tags compat -count=1 -timeout=30m ./test/compat

.PHONY: compat-api
compat-api: build/proto ## Check the protobuf messages and the manual's Go names against the previous release (needs the git history)
	$(compat) -run 'API$$'

.PHONY: compat
compat: ## Upgrade from the previous release under load, and roll back (needs the git history)
	$(compat) -skip 'API$$'

.PHONY: freeze
freeze: ## Record what release RELEASE stores and answers, for `make test` (of the working tree, or of COMMIT)
	@test -n "$(RELEASE)" || { echo "usage: make freeze RELEASE=X.Y.Z [COMMIT=ID]" >&2; exit 2; }
	scripts/build-release.sh $(or $(COMMIT),.) test/frozen/testdata/main.go build/frozen
	$(go_test) -count=1 -timeout=30m ./test/frozen -run '^TestFreeze$$' \
		-binary "$(CURDIR)/build/frozen" -release $(RELEASE)

.PHONY: walkthrough
walkthrough: ## Follow docs/reference/kinds.md in an empty directory (downloads Go modules)
	GRANARY_WALKTHROUGH=1 $(go_test) -count=1 -timeout=20m -run TestWalkThrough ./test/e2e

.PHONY: race
race: ## Test nodes, storage, SQL and the client with the race detector (needs a C compiler)
	scripts/test.sh race $(chosen_packages)

.PHONY: race-long
race-long: ## Like race, with all concurrent packages and all long tests
	scripts/test.sh race-long $(chosen_packages)

.PHONY: check
check: check-generated lint tidy vuln ## Run check-generated, lint, tidy and vuln

.PHONY: check-generated
check-generated: ## Check that the generated code is up to date
	scripts/check-generated.sh

.PHONY: lint
lint: build/proto build/modules.work ## Run buf lint, gofmt, the checks of line length and unused functions, and golangci-lint
	$(buf) lint
	@unformatted=$$(gofmt -l $$(git ls-files --cached --others --exclude-standard '*.go')); \
	  if [ -n "$$unformatted" ]; then echo "these files are not formatted; run gofmt -w on them:"; echo "$$unformatted"; exit 1; fi
	scripts/line-length.sh
	$(go_test) -count=1 -run '^TestInternalFunctionsAreUsed$$' ./test/lint
	scripts/lint-go.sh --build-tags compat,$(e2e_tags) $(addsuffix /...,$(modules))

.PHONY: portable-math
portable-math: ## Check that the built-in kinds compute the same on every CPU
	scripts/portable-math.sh

.PHONY: tools
tools: ## Build the pinned generators and linters in advance
	@for tool in buf:buf lint:golangci-lint vuln:govulncheck gen:protoc-gen-go gen:protoc-gen-go-grpc \
	  gen:protoc-gen-go-vtproto apidiff:apidiff nfpm:nfpm; do \
	  echo "$${tool#*:}"; go tool -modfile=tools/$${tool%:*}.mod -n "$${tool#*:}" >/dev/null || exit 1; done

.PHONY: tidy
tidy: ## Check that go.mod and go.sum are tidy
	go mod tidy -diff
	cd examples/ownkind && go mod tidy -diff

.PHONY: vuln
vuln: ## Check dependencies for known vulnerabilities (skipped when offline)
	scripts/vuln.sh

.PHONY: fuzz
fuzz: ## Run each fuzz target for FUZZTIME (10s)
	scripts/fuzz.sh $(FUZZTIME)

.PHONY: crash
crash: ## Run the power-cut test with SEEDS (1000) seeds
	go test ./test/crash -run TestPowerCuts -count=1 -timeout=0 -seeds=$(SEEDS)

.PHONY: lives
lives: ## Compare SEEDS (1000) random lives of an app, from SEED (1), with a model; WITHOUT=a,b leaves out operations
	set -o pipefail; go test ./test/lives -run TestRandomLives -count=1 -timeout=0 -v -seeds=$(SEEDS) -seed=$(SEED) -without=$(WITHOUT) | grep -v '^ *--- PASS\|^=== '

.PHONY: sim
sim: ## Simulate SEEDS (1000) seeds from SEED (1) on NODES (1; 35 means 3 to 5), TIME each (60s; clusters 20s)
	set -o pipefail; go test ./test/sim -run TestSeeds -count=1 -timeout=0 -v -seeds=$(SEEDS) -seed=$(SEED) -nodes=$(NODES) $(if $(filter file,$(origin TIME)),,-virtual=$(TIME)) | grep -v '^ *--- PASS\|^=== RUN\|, hash '

.PHONY: chaos
chaos: ## Inject faults into NODES (1) real processes for TIME (60s); some faults need root
	go test ./test/chaos -run TestChaos -count=1 -timeout=0 -v -for=$(TIME) -nodes=$(NODES) $(if $(filter file,$(origin SEED)),,-seed=$(SEED))

.PHONY: chaos-partial
chaos-partial: ## Check an app's decisions with bad links and slow nodes (needs root, ip, nft, strace)
	go test ./test/chaos -run TestPartialFailures -count=1 -timeout=20m -v -partial

.PHONY: failover
failover: ## Measure failover after ROUNDS (9) node kills, a pause, a partition and a full disk
	go test ./test/chaos -run TestFailover -count=1 -timeout=0 -v -rounds=$(ROUNDS)

.PHONY: mutants
mutants: ## Check that the tests find deliberately injected bugs
	go run ./test/mutants

.PHONY: bench
bench: ## Run the benchmarks of PKG (all) COUNT (5) times
	go test -run '^$$' -bench . -benchmem -count=$(COUNT) $(PKG)

# The harness is a module of its own, so that Granary does not depend on the peers' drivers.
.PHONY: build/peers
build/peers: build/modules.work
	$(workspace) go build -o $@ ./test/peers

.PHONY: bench-peers
bench-peers: build build/peers ## Compare with Redis, PostgreSQL and the bare pipeline (needs both and Linux; ARGS=-help)
	build/peers $(ARGS)

.PHONY: client/typescript/dist
client/typescript/dist: client/typescript/node_modules
	cd client/typescript && npm run --silent build

.PHONY: bench-all
bench-all: build build/peers client/typescript/dist ## Time each feature through each interface (needs PostgreSQL, python3, npm and Linux; ARGS='-rows sql')
	build/peers -rows . $(ARGS)

# `$(offline) COMMAND` has only loopback, which keeps Restate from checking for updates.
offline := unshare --net --map-root-user sh -c 'ip link set lo up && exec "$$@"' offline

# A release build with a wallet in Go.
.PHONY: build/walletnode
build/walletnode:
	go build -pgo=cmd/granary/default.pgo -o $@ ./test/walletnode

.PHONY: bench-actors
bench-actors: build/walletnode build/peers test/peers/restate/node_modules ## Compare scripted actors with Go and Restate (needs npm, ip and Linux; ARGS=-help)
	$(offline) build/peers -granary build/walletnode -workloads actors-cpu,actors-state,actors-insert,actors-http \
	  -warm-up 5s -for 15s -rounds 2 $(ARGS)

.PHONY: test-peers
test-peers: quick-build build/modules.work ## Test the benchmark's harness, also against the real servers (needs Redis, PostgreSQL and Linux)
	$(workspace) $(go_test) ./test/peers -args -granary $(CURDIR)/bin/granary

.PHONY: smoke-peers
smoke-peers: quick-build build/peers test/peers/restate/node_modules client/typescript/dist ## Run some of the benchmark's workloads briefly (needs the same, python3, npm and ip)
	build/peers -rows . -size 1000 -out build/smoke-peers
	build/peers -workloads streams,callers,authorize -rounds 1 \
	  -for 100ms -warm-up 0s -keys 500 -out build/smoke-peers
	build/peers -rounds 1 -for 100ms -keys 500 -events 4000 -out build/smoke-peers \
	  -workloads features,features-read
	build/peers -workloads app-aging,app-decide -app-nodes 1 -rounds 1 -for 100ms \
	  -warm-up 100ms -long 1s -rate 1000 -keys 400 -out build/smoke-peers
	build/peers -workloads small-cards -systems '*-many' -cards 1000 -rounds 1 -for 100ms \
	  -warm-up 0s -out build/smoke-peers
	build/peers -workloads small-million -cards 1000 -rounds 1 -for 100ms -warm-up 0s -out build/smoke-peers
	build/peers -workloads cluster-callers -shards 4 -history 0 -rounds 1 -for 100ms -warm-up 0s -out build/smoke-peers
	build/peers -workloads small-background -cards 1000 -for 300ms -out build/smoke-peers
	go build -o build/smoke-peers/walletnode ./test/walletnode
	$(offline) build/peers -granary build/smoke-peers/walletnode -workloads actors-cpu,actors-state,actors-insert,actors-http \
	  -keys 500 -rounds 1 -for 100ms -warm-up 0s -out build/smoke-peers

.PHONY: scale
scale: build ## Scale from three nodes to five and back, then restart each, under load, COUNT (5) rounds
	scripts/scale.sh $(COUNT)

.PHONY: elections
elections: build ## Count the elections of three nodes in 10 minutes on saturated CPUs
	scripts/elections.sh

.PHONY: profile
profile: ## Record the CPU profile for profile-guided optimization (cmd/granary/default.pgo)
	scripts/profile.sh

.PHONY: generate
generate: build/proto ## Generate Go code from the .proto files
	$(buf) generate
	cd examples/ownkind && $(buf) generate

# Third-party .proto files that ours import. Never checked in: rendered from their Go modules.
build/proto: tools/renderproto.go tools/gen.mod
	go run -modfile=tools/gen.mod tools/renderproto.go $@
	@touch $@

# As go.work, it would apply to every go command in the clone.
build/modules.work: go.mod
	@mkdir -p build && rm -f $@ && $(workspace) go work init $(modules)

.PHONY: clean
clean: ## Remove build output
	rm -rf bin build dist
