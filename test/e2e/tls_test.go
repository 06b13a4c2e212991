//go:build unix

package e2e

import (
	"strings"
	"testing"
)

// startLoad and checkLoad surround a fault. The load exits with 1 unless its ledger matches the cluster.
const (
	startLoad = `
granary load run transactions --customers 20 --terminals 50 --batch 10 --rate 200 --for 3m $load_flags \
  --target 127.0.0.1:7280,127.0.0.1:7180,127.0.0.1:7080 &
load=$!
sleep 1
`
	checkLoad   = "\nkill -INT $load\nwait $load\n"
	cleanLedger = "verified: no events lost or duplicated"
	stopNodes   = "kill $(jobs -p) && wait"
	// nodeFunctions defines launch N FLAGS, and await N FLAGS, which waits until that node reports a healthy cluster.
	// A node greets at any time, so its output must stay out of the standard output that tests match.
	nodeFunctions = `
export GRANARY_SUPERVISE=false GRANARY_SHARDS=2
launch() {
  granary start --data-dir n$1 --listen 127.0.0.1:7${1}80 --listen-peer 127.0.0.1:7${1}81 \
    --listen-gossip 127.0.0.1:7${1}82 --join 127.0.0.1:7082,127.0.0.1:7182,127.0.0.1:7282 \
    --bootstrap-expect 3 "${@:2}" >&2 &
  pid[$1]=$!
}
await() { until granary status --target 127.0.0.1:7${1}80 "${@:2}" &>/dev/null; do sleep 0.2; done; }
`
)

// TestTLSPage follows security.md under load, then kills a node and restarts it with only the new CA and gossip key.
func TestTLSPage(t *testing.T) {
	t.Parallel()
	const renew = "granary cert renew certs\n"
	script := strings.NewReplacer(
		renew, "victim=$!\nload_flags='--certs-dir certs'"+startLoad+renew,
		stopNodes, `
await 0 --certs-dir new
granary kind ls --certs-dir old --ca-file new/ca.crt 2>&1 || true
token=$(granary auth key create other --role publish:user --role read --certs-dir new)
for run in probe transactions; do # a denial must end the load
  granary load run $run --for 1h --certs-dir new --token $token 2>&1 || true
done
kill -9 $victim
wait $victim || true
sleep 2
launch 2 --certs-dir new
await 2 --certs-dir new`+checkLoad+stopNodes,
	).Replace(shellBlocks(t, "docs/operations/security.md"))
	wantOutput(t, newPageShell(t).run(nodeFunctions+script), cleanLedger, "the node rejected this client",
		"lacks the role publish:account")
}

// TestMoveToTLS starts without a gossip key. A plaintext load runs through round 1, and one with TLS through the rest.
func TestMoveToTLS(t *testing.T) {
	t.Parallel()
	wantOutput(t, newShell(t).run(nodeFunctions+`
round() {
  for n in 0 1 2; do
    kill ${pid[n]}
    wait ${pid[n]}
    launch $n --certs-dir certs --tls-mode $1
    await $n --certs-dir certs
  done
}
granary cert init certs
for n in 0 1 2; do launch $n --insecure; done
await 2
load_flags=`+startLoad+"round allow"+checkLoad+`
load_flags='--certs-dir certs --seed 2'`+startLoad+"round prefer\nround require"+checkLoad+`
granary status 2>&1 || true
`+stopNodes), "this node requires TLS", cleanLedger)
}

func wantOutput(t *testing.T, got string, want ...string) {
	t.Helper()
	for _, text := range want {
		if !strings.Contains(got, text) {
			t.Errorf("the output lacks %q", text)
		}
	}
}
