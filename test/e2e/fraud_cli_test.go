//go:build unix

package e2e

import (
	"path/filepath"
	"strings"
	"testing"
)

// The script fails by itself unless it sees a decline, a chargeback, a recommendation and a refund.
func TestDemoScript(t *testing.T) {
	t.Parallel()
	out := runDemoScript(t, "demo.sh")
	wantNoWarning(t, out)
	if !strings.Contains(out, "app init --template") {
		t.Error("the script does not suggest an app")
	}
	if _, commands, _ := strings.Cut(out, "$ granary "); !strings.HasPrefix(commands, "app apply") {
		t.Errorf("the script does not start with an app:\n%s", out)
	}
}

// The script fails by itself if an answer is missing, differs after a crash, or the load loses an event.
func TestFailoverDemoScript(t *testing.T) {
	wantOutput(t, runDemoScript(t, "demo-failover.sh"), "(demo-b) has left the cluster", "recovered from a crash")
}

// runDemoScript also checks that the script leaves no files.
func runDemoScript(t *testing.T, name string) string {
	script, err := filepath.Abs("../../scripts/" + name)
	must(t, err)
	return newShell(t).run(shellQuote(script) + ` "$TEST_BINARY" 2>&1; test -z "$(ls "$TMPDIR")"`)
}

func TestPolicyAndExplain(t *testing.T) {
	t.Parallel()
	newShell(t).run(`
granary dev --shards 2 >/dev/null 2>&1 &
until granary fraud model; do sleep 0.05; done
pay() { granary ask account/007 $1 '{"transactionId":"'$2'","merchant":"m","amountCents":'$3'}'; }
explains() { [[ $(granary fraud explain account/007 $1 --all) == $2 ]]; }

echo 'rules: [{name: large, when: amount_cents > 100, outcome: decline}]' | granary fraud policy apply -
pay Charged a 500
pay Charged a 500
pay Authorize b 500
for format in table json; do granary fraud policy show -o $format | granary fraud policy apply -; done
pay Authorize b 500
echo '{}' | granary fraud policy apply -
pay Authorize b 500
pay Authorize c -1 || true

explains a '*decline (rule "large" of policy version 1)*amount_cents*repeated*'
explains b '*decline*version 1)*decline*version 3)*approve (policy version 4)*'
explains c '*not applied by account/007*'
if granary fraud explain account/007 d; then exit 1; fi
kill %1; wait`)
}

func TestEvalCommand(t *testing.T) {
	t.Parallel()
	out := newShell(t).run(`
echo id,time,account,merchant,amount,fraud >tx.csv
for i in {10..29}; do echo $i,2020-01-$i,a,m$((i % 2)),5.00,$((i % 2)); done >>tx.csv
echo '{blocked_merchants: [m1], allowed_merchants: [m0]}' >policy.yaml
"$TEST_BINARY" eval fraud tx.csv --policy policy.yaml --report out.html --scores out.csv -o json
grep -q polyline out.html
grep -q '^21,"29",2020-01-29T00:00:00Z,"a","m1",5.00,"",1,0.[0-9]*,"decline","",0,false$' out.csv
if "$TEST_BINARY" eval fraud tx.csv --policy policy.yaml --scores policy.yaml; then exit 1; fi
if "$TEST_BINARY" eval fraud tx.csv --report tx.csv; then exit 1; fi

"$TEST_BINARY" eval fraud --seed 1 --days 5 &
until ls "$TMPDIR"/granary-eval-*/* >/dev/null; do sleep 0.05; done
kill -INT $!
if wait $!; then exit 1; fi
test -z "$(ls "$TMPDIR")"`)
	const want = `"granary alerts", "flagged": 2, "caught": 2, "precision": 1, "recall": 1`
	if !strings.Contains(strings.Join(strings.Fields(out), " "), want) {
		t.Errorf("want %s in:\n%s", want, out)
	}
}
