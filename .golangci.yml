# Linters of `make lint`. architecture_test.go checks the layers.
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
        - pattern: ^(retry\.(Sleep|Backoff)|rpcretry\.Call)$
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
      # SA5011: staticcheck 0.8 withdrew it for its false positives.
      checks: [all, -SA5011, -ST1000, -ST1003, -QF1001, -QF1008]

  exclusions:
    generated: strict
    presets: [std-error-handling]
    rules:
      # This is the list of the pure packages: whole trees, then single directories. TestPurePackages and scripts/test.sh
      # read it too.
      - path-except: ^(actors|grains|messaging/subscription)/|^(client/session|gateway/session|internal/entry|loadtest/(judge|workload)|persistence/retention|cluster/(capacity/(flow|tuning)|history/(archiver|expiry)|network/(linkhealth|transport/frame)|placement(/(directory|leadership|reconciler))?|replication(/(agreement|lookup|multiraft|replica|split))?|routing(/remote)?))/[^/]*$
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
