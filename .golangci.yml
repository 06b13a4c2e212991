# Linters of `make lint`. The layer picture stands in ARCHITECTURE.md and is held by architecture_test.go; depguard
# repeats its coarse lines, so that an editor shows a wrong import as it is typed.
version: "2"

linters:
  default: none
  enable:
    - depguard
    - errcheck
    - errorlint
    - forbidigo
    - govet
    - ineffassign
    - revive
    - staticcheck
    - unconvert
    - unused
    - usetesting

  settings:
    depguard:
      rules:
        proto:
          list-mode: lax
          files: ["**/proto/**", "!$test"]
          allow: [github.com/granary-dev/granary/proto]
          deny:
            - {pkg: github.com/granary-dev/granary, desc: proto is the bottom layer}
        client:
          list-mode: lax
          files: ["**/client/**", "!$test"]
          allow:
            - github.com/granary-dev/granary/client
            - github.com/granary-dev/granary/internal/base/certs
            - github.com/granary-dev/granary/internal/base/excerpt
            - github.com/granary-dev/granary/proto
          deny:
            - {pkg: github.com/granary-dev/granary, desc: the client sees only proto}
        grains:
          list-mode: lax
          files: ["**/grains/**", "!$test"]
          allow:
            - github.com/granary-dev/granary/grains
            - github.com/granary-dev/granary/internal/kinds/fraud
            - github.com/granary-dev/granary/internal/kinds/recommend
            - github.com/granary-dev/granary/proto
          deny:
            - {pkg: github.com/granary-dev/granary, desc: "kinds see only grains and proto; effects go through the turn"}
        persistence:
          list-mode: lax
          files: ["**/persistence/**", "!**/persistence/verify/**", "!$test"]
          allow:
            - github.com/granary-dev/granary/internal/archive$
            - github.com/granary-dev/granary/internal/storage/datadir
            - github.com/granary-dev/granary/internal/base/fdlimit
            - github.com/granary-dev/granary/internal/segment
            - github.com/granary-dev/granary/persistence
            - github.com/granary-dev/granary/proto
          deny:
            - {pkg: github.com/granary-dev/granary, desc: "persistence stores bytes: it knows no grains, actors or gateway"}
        actors:
          list-mode: lax
          files: ["**/actors/**", "!$test"]
          allow:
            - github.com/granary-dev/granary/actors
            - github.com/granary-dev/granary/grains$
            - github.com/granary-dev/granary/internal/base/clusterversion
            - github.com/granary-dev/granary/internal/kinds/rerun
            - github.com/granary-dev/granary/persistence
            - github.com/granary-dev/granary/proto
          deny:
            - {pkg: github.com/granary-dev/granary, desc: "actors run any kind: take it from a grains.Catalog"}
        cluster:
          list-mode: lax
          files: ["**/cluster/**", "!**/cluster/node/**", "!**/cluster/admin/**", "!**/cluster/exporter/**",
                  "!**/cluster/metrics/**", "!$test"]
          deny:
            - {pkg: github.com/granary-dev/granary/cmd, desc: imports point down}
            - {pkg: github.com/granary-dev/granary/gateway, desc: imports point down}
            - {pkg: github.com/granary-dev/granary/client, desc: "nodes speak by cluster/transport"}
            - {pkg: github.com/granary-dev/granary/loadtest, desc: imports point down}
            - {pkg: github.com/granary-dev/granary/grains/, desc: "nothing under cluster/ knows a kind: take it from a grains.Catalog"}
        gateway:
          list-mode: lax
          files: ["**/gateway/**", "!$test"]
          deny:
            - {pkg: github.com/granary-dev/granary/cmd, desc: imports point down}
            - {pkg: github.com/granary-dev/granary/cluster/node, desc: imports point down}
            - {pkg: github.com/granary-dev/granary/client$, desc: "the gateway serves what the client calls"}
            - {pkg: github.com/granary-dev/granary/client/session, desc: "the gateway serves what the client calls"}
            - {pkg: github.com/granary-dev/granary/loadtest, desc: imports point down}
            - {pkg: github.com/granary-dev/granary/grains/, desc: "the gateway knows no kind: take it from a grains.Catalog"}
        everywhere:
          list-mode: lax
          deny:
            - {pkg: github.com/pkg/errors, desc: use errors and fmt.Errorf with %w}
            - {pkg: github.com/gogo/protobuf, desc: use google.golang.org/protobuf}
            - {pkg: github.com/asynkron/protoactor-go/cluster, desc: "only protoactor-go/actor is used"}
            - {pkg: github.com/asynkron/protoactor-go/remote, desc: "only protoactor-go/actor is used"}
            - {pkg: github.com/asynkron/protoactor-go/persistence, desc: "only protoactor-go/actor is used"}

    forbidigo:
      analyze-types: true
      forbid:
        - pattern: ^time\.(Now|Since|Until|Sleep|After|AfterFunc|Tick|NewTimer|NewTicker)$
          pkg: ^time$
          msg: pure packages take the time from their input
        # The functions on the global generator; a *rand.Rand with a seed from the input is fine.
        - pattern: ^rand\.(Int|Uint|Float|NormFloat|ExpFloat|Perm$|Shuffle$|N$|Read$|Seed$)
          pkg: ^math/rand(/v2)?$
          msg: pure packages take randomness from their input
        - pattern: ^rand\.
          pkg: ^crypto/rand$
          msg: pure packages take randomness from their input

    revive:
      rules:
        - name: exported
        - name: package-comments
        - name: blank-imports
        - name: context-as-argument
        - name: dot-imports
        - name: error-naming
        - name: error-return
        - name: increment-decrement
        - name: indent-error-flow
        - name: range
        - name: receiver-naming
        - name: superfluous-else
        - name: unreachable-code
        - name: var-declaration

    staticcheck:
      # ST1000: package comments are revive's. ST1003: names as protobuf makes them. QF…: matters of taste.
      checks: [all, -ST1000, -ST1003, -QF1001, -QF1008]

  exclusions:
    generated: strict
    presets: [std-error-handling]
    rules:
      # Only the pure packages are held to it; `go` statements in them are found by architecture_test.go.
      - path-except: ^(actors|client/session|cluster/agreement|cluster/placement|cluster/replication|cluster/routing|cluster/transport/frame|gateway/session|gateway/subscription|grains|internal/kinds/queue|internal/cluster/archiver|internal/cluster/directory|internal/cluster/leadership|internal/cluster/multiraft|internal/cluster/reconciler|internal/cluster/replica|internal/cluster/split|internal/cluster/tuning|internal/cluster/flow|internal/kinds/fraud|internal/kinds/recommend|internal/kinds/rerun|internal/storage/retention|loadtest/judge|loadtest/workload|persistence/entry)/
        linters: [forbidigo]
      - path: _test\.go$
        linters: [forbidigo]
      - path: _test\.go$
        linters: [revive]
        text: "exported|package-comments"

formatters:
  enable: [gofmt]

issues:
  max-issues-per-linter: 0
  max-same-issues: 0

run:
  modules-download-mode: readonly
