//go:build unix && examples

package e2e

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
)

// installClients builds both packages and installs them outside the checkout. Type-checking the example checks the
// installed declarations.
const installClients = `
"$root"/scripts/dist-clients.sh .
python3 -m venv venv
venv/bin/pip install --quiet --no-index granary_client-*-py3-none-any.whl
npm install --prefix . --offline --no-audit --no-fund granary-client-*.tgz
cp "$root"/test/e2e/testdata/clients/* "$root"/examples/python/client.py "$root"/examples/node/client.mjs .
"$root"/client/typescript/node_modules/.bin/tsc --noEmit --strict --checkJs --module nodenext client.mjs
`

// runClients runs each client with a certificate and with a token, and kills the node that they all use.
const runClients = `
all=127.0.0.1:7080,127.0.0.1:7180,127.0.0.1:7280
retry() { until granary "$@" --certs-dir certs --target $all; do sleep 0.2; done; }
subscribe() { retry subscription create "$@" --allow-consumer key:clients >&2; }
declare -A clients
start() { # NAME COMMAND...
  retry topic create $1 >&2
  subscribe $1 --stream $1
  subscribe $1_decisions --stream app.decisions/tally --filter "data.json.contains('\"$1\"')"
  subscribe $1_labels --stream app.labels/tally
  touch $1.rounds
  GRANARY_TARGET=$all env "${@:2}" $1 >>$1.rounds &
  clients[$1]=$!
}
progress() {
  for name in ${!clients[@]}; do
    want=$(($(wc -l <$name.rounds) + 3))
    until [ $(wc -l <$name.rounds) -ge $want ]; do kill -0 ${clients[$name]}; sleep 0.1; done
  done
}
granary cert init certs >&2
for n in 0 1 2; do launch $n --certs-dir certs; done
for n in 0 1 2; do await $n --certs-dir certs; done
retry app apply app.yaml >&2
printf 'key,rank,share,note\n*,9007199254740993,0.5,\n' >sites.csv
retry app list tally sites --from sites.csv >&2
retry app apply "$root"/examples/apps/card-fraud/app.yaml >&2
retry auth key create clients --role publish --role read >token
GRANARY_TARGET=$all GRANARY_CERTS_DIR=certs venv/bin/python client.py
GRANARY_TARGET=$all GRANARY_CERTS_DIR=certs node client.mjs

start python_certificate GRANARY_CERTS_DIR=certs venv/bin/python failover.py
start python_token GRANARY_CA_FILE=certs/ca.crt GRANARY_TOKEN_FILE=token venv/bin/python failover.py
start python_aio GRANARY_CERTS_DIR=certs venv/bin/python failover_aio.py
start node_certificate GRANARY_CERTS_DIR=certs node failover.mjs
start node_token GRANARY_CA_FILE=certs/ca.crt GRANARY_TOKEN=$(<token) node failover.mjs
progress
kill -9 ${pid[0]}
progress
touch stop
for client in ${clients[@]}; do wait $client; done
kill -9 ${pid[1]} ${pid[2]} && wait
`

// TestClients runs the examples, and then the programs of testdata/clients, which check their own counts.
func TestClients(t *testing.T) {
	t.Parallel()
	root, err := filepath.Abs("../..")
	must(t, err)
	s, setRoot := newShell(t), fmt.Sprintf("root=%q", root)
	s.run(setRoot + installClients)
	const example = "decline by the rule burst\n11 tries in 10 minutes\nbakery: 1000 cents\ngames: 49900 cents\n"
	if got := s.run(setRoot + nodeFunctions + runClients); got != strings.Repeat(example, 2) {
		t.Errorf("want each example to print:\n%s", example)
	}
}
