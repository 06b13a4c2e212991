# Everything is started from here; `make` alone shows what there is. Only Go, make and git are needed, beside a C
# compiler for `make race`. The first `make check` builds the pinned tools, which takes some minutes.
.DEFAULT_GOAL := help
SHELL := /bin/bash
export CGO_ENABLED := 0

SEEDS    ?= 1000
SEED     ?= 1
TIME     ?= 60s
NODES    ?= 1
ROUNDS   ?= 9
FUZZTIME ?= 10s
COUNT    ?= 5
PKG      ?= ./...

# Of all packages these take longest, the one a core and the other mostly time: what begins first runs beside the rest.
first    := $(if $(filter ./...,$(PKG)),./loadtest/sim ./cluster/node)

# `make lint` vets; without a profile, what tests share with cmd/granary is compiled once; one package more than there are
# cores, as some tests wait for most of their time.
go_test  := go test -vet=off -pgo=off -p $(shell echo $$(($$(getconf _NPROCESSORS_ONLN) + 1)))

buf      := go tool -modfile=tools/buf.mod buf
golangci := go tool -modfile=tools/lint.mod golangci-lint

.PHONY: help
help: ## show this list
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "  make %-16s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

.PHONY: build
build: ## build bin/granary
	go build -o bin/granary ./cmd/granary

.PHONY: demo
demo: build ## start a node, let card transactions flow in, look three things up
	scripts/demo.sh

.PHONY: demo-cluster
demo-cluster: build ## three nodes that find each other, with sample traffic, until Ctrl-C: kill one by hand
	bin/granary demo --nodes 3

.PHONY: test
test: ## run all tests, those of the example included, without cgo and the race detector
	$(go_test) $(first) $(PKG)
	cd examples/ownkind && $(go_test) ./...

.PHONY: compat
compat: build/proto ## test against released commits: data directories, rolling upgrade, protobuf and Go API (needs the git history)
	$(go_test) -tags compat -count=1 -parallel=2 -v ./internal/compat

.PHONY: walkthrough
walkthrough: ## do in an empty folder what docs/kinds.md says (takes modules from where go gets them)
	GRANARY_WALKTHROUGH=1 go test -count=1 -run TestWalkThrough .

# Where no goroutine is started there is no race: `make race` leaves out what ARCHITECTURE.md calls pure, and a test holds to it.
pure = $(shell awk '/^```pure/ { p = 1; next } /^```/ { p = 0 } p { sub("/[.][.][.]$$", ""); print }' ARCHITECTURE.md | paste -sd '|')

.PHONY: race
race: ## run the tests under the race detector (needs a C compiler); all but pure packages, the simulation, which is one goroutine, and loadtest/chaos, which starts processes
	CGO_ENABLED=1 $(go_test) -race $(if $(filter ./...,$(PKG)),./cluster/node $$(go list ./... | grep -vE '/loadtest/(chaos|sim)$$|/granary/($(pure))(/|$$)'),$(PKG))

.PHONY: check
check: check-generated lint tidy vuln ## generated code current, all linters, go.mod tidy, known vulnerabilities

.PHONY: check-generated
check-generated: ## regenerate in a copy and compare
	scripts/check-generated.sh

.PHONY: lint
lint: build/proto ## buf lint, gofmt, golangci-lint with go vet
	$(buf) lint
	@unformatted=$$(gofmt -l $$(git ls-files --cached --others --exclude-standard '*.go')); \
	  if [ -n "$$unformatted" ]; then echo "not formatted, run gofmt -w on:"; echo "$$unformatted"; exit 1; fi
	cd examples/ownkind && go vet ./...
	$(golangci) run --allow-serial-runners --build-tags compat ./...

.PHONY: tools
tools: ## build the pinned generators and linters, so that later calls are quick
	@for tool in buf:buf lint:golangci-lint vuln:govulncheck gen:protoc-gen-go gen:protoc-gen-go-grpc \
	  gen:protoc-gen-go-vtproto gen:protoc-gen-connect-go apidiff:apidiff; do \
	  echo "$${tool#*:}"; go tool -modfile=tools/$${tool%:*}.mod -n "$${tool#*:}" >/dev/null || exit 1; done

.PHONY: tidy
tidy: ## fail when go.mod or go.sum are not tidy
	go mod tidy -diff
	cd examples/ownkind && go mod tidy -diff

.PHONY: vuln
vuln: ## look the dependencies up in the Go vulnerability database, if it can be reached
	scripts/vuln.sh

.PHONY: fuzz
fuzz: ## run every fuzz target for FUZZTIME (10s) each
	scripts/fuzz.sh $(FUZZTIME)

.PHONY: crash
crash: ## run SEEDS (1000) seeds of power cuts on whole nodes
	go test ./loadtest/crash -run TestPowerCuts -count=1 -timeout=0 -seeds=$(SEEDS)

.PHONY: sim
sim: ## run SEEDS (1000) seeds of the simulation, from SEED (1) on, of NODES (1; 35: of 3 to 5), TIME of faults each (60s, of several 20s)
	set -o pipefail; go test ./loadtest/sim -run TestSeeds -count=1 -timeout=0 -v -seeds=$(SEEDS) -seed=$(SEED) -nodes=$(NODES) $(if $(filter file,$(origin TIME)),,-virtual=$(TIME)) | grep -v '^ *--- PASS\|^=== RUN\|, hash '

.PHONY: chaos
chaos: ## torture the real binary, or a cluster of NODES (1), for TIME (60s): kill -9, stopped, cut off, disk full (root: all of it)
	go test ./loadtest/chaos -run TestChaos -count=1 -timeout=0 -v -for=$(TIME) -nodes=$(NODES) $(if $(filter file,$(origin SEED)),,-seed=$(SEED))

.PHONY: failover
failover: ## kill a node of three ROUNDS (9) times under load, then stop, cut and fill one: how long each shard waits
	go test ./loadtest/chaos -run TestFailover -count=1 -timeout=0 -v -rounds=$(ROUNDS)

.PHONY: mutants
mutants: ## plant one bug after the other in the production code and let the simulation find it
	go run ./loadtest/mutants

.PHONY: bench
bench: ## run the benchmarks of PKG (all), COUNT (5) times each
	go test -run '^$$' -bench . -benchmem -count=$(COUNT) $(PKG)

.PHONY: speed
speed: build ## events a second of one node against the bare pipeline, alternating, COUNT (5) rounds
	scripts/speed.sh $(COUNT)

.PHONY: cluster-speed
cluster-speed: build ## events a second of three nodes on this machine, a single call, and what an idle cluster costs; COUNT (5) rounds
	scripts/cluster-speed.sh $(COUNT)

.PHONY: scale
scale: build ## real processes go from three nodes to five and back under load, COUNT (5) times, and are restarted: what clients notice
	scripts/scale.sh $(COUNT)

.PHONY: moves
moves: build ## shards are moved and split by hand under load, one after the other: how long each is without a leader
	scripts/moves.sh

.PHONY: catch-up
catch-up: build ## how long a node takes to catch up that was away for 10 minutes of writes, and one with an empty folder
	scripts/catch-up.sh

.PHONY: split
split: build ## all load on one shard of three nodes, each held to a part of a processor: what the cluster makes of it
	scripts/split.sh

.PHONY: first-ack
first-ack: build ## how soon a node answers: when it is new, and behind kill -9 with a million events
	scripts/first-ack.sh

.PHONY: profile
profile: ## profile a node under load for the compiler (cmd/granary/default.pgo)
	scripts/profile.sh

.PHONY: generate
generate: build/proto ## generate the Go code of proto/
	$(buf) generate
	cd examples/ownkind && go tool -modfile=../../tools/buf.mod buf generate

# Third-party .proto files that ours import. Never checked in: rendered from their Go modules.
build/proto: tools/renderproto.go tools/gen.mod
	go run -modfile=tools/gen.mod tools/renderproto.go $@
	@touch $@

.PHONY: clean
clean: ## remove what was built
	rm -rf bin build
