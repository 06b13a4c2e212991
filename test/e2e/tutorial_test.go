//go:build unix && examples

package e2e

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// markInTheConsole makes the console's calls for the tutorial's last step.
const markInTheConsole = `until grep 't5 declined' hook.log; do sleep 0.2; done
review() { curl -fsS -H 'Content-Type: application/json' "127.0.0.1:7080/granary.review.v1.ReviewService/$1" -d "$2"; }
until name=$(review ListCases '{"key":"d106"}' | python3 -c '
import json, sys
print(next(c["name"] for c in json.load(sys.stdin)["cases"] if c["id"] == "t5"))'); do sleep 0.2; done
review MarkCase '{"name":"'$name'","state":"STATE_GENUINE","note":"known customer"}'
until grep 't5 is' hook.log; do sleep 0.2; done
`

// newPythonShell returns a shell whose python3 has the client.
func newPythonShell(t *testing.T) *shell {
	python, err := exec.LookPath("python3")
	must(t, err)
	client, err := filepath.Abs("../../client/python")
	must(t, err)
	s := newShell(t)
	s.install("python3", fmt.Sprintf(`GRANARY_TARGET=127.0.0.1:7080 PYTHONPATH=%q exec %q -B "$@"`, client, python))
	return s
}

func TestTutorial(t *testing.T) {
	t.Parallel()
	s := newPythonShell(t)
	tutorial := strings.NewReplacer(
		`"127.0.0.1", 7980`, `"127.0.0.1", `+strings.TrimPrefix(s.prefix, "127.0.0.1:")+"980",
		"python3 hook.py &", "python3 hook.py >hook.log &",
		"granary app show payments",
		"until granary app show payments | grep -E '^shared_device +decline +1 '; do sleep 1; done\n"+
			"granary app show payments",
		"kill $(jobs -p)", markInTheConsole+"kill $(jobs -p) && wait",
	).Replace(shellBlocks(t, "docs/guides/tutorial.md"))
	out := s.run(tutorial)
	wantNoWarning(t, out+s.stderr)
	wantMatches(t, out, `high_risk skipped [\d,]+ events before its model was trained`)
	wantMatches(t, out, `Granary is better than the best baseline`, `t1: approve`,
		`t2: decline, rule high_risk`, `cards_7d +[4-9]`, `shared_device`, `the edit changes no live outcome`,
		`t4: \w+, rule (none|\w+_risk)`, // its score depends on when the model was last trained
		`webhook: t5 declined by high_risk`, `webhook: t5 is genuine: known customer`)
}

// checkoutOutage uses the checkout guide's code while the node is down, and after it has returned.
const checkoutOutage = `python3 - <<'EOF'
import atexit, os, subprocess
from datetime import timedelta
from unittest import mock
import checkout
from checkout import *

def now():
    return datetime.now(timezone.utc)

def payment(id, card, cents, days=0):
    return {"id": id, "time": now() - timedelta(days), "card": card, "cents": cents}

def expect(got, want):
    assert got == want, f"got {got}, want {want}"

def used(card):
    features = app.features("card", card)
    return features["spent"] + features["overrides"]

expect([decide(payment(f"t{i}", "tester", 6000)) for i in range(4)], ["approve", "review", "review", "decline"])
unsent[:] = [payment("no-card", None, 1)]  # catch_up drops it
checkout.fallback = granary.Fallback(30000, payments=4)
expect(decide(payment("no-card", None, 1)), "decline")
expect(decide(payment("negative", "bob", -500)), "decline")
expect(decide(payment("b1", "bob", 95000)), "review")
expect(decide(payment("b2", "bob", 10000)), "approve")
expect(decide(payment("b3", "bob", 9000)), "approve")
expect(decide(payment("b4", "bob", 8000)), "approve")
refusal = granary.ResourceExhausted("", "KEY_OVERLOADED", {"entity": "card"})
with mock.patch.object(type(app), "decide", side_effect=refusal):
    expect(decide(payment("m1", "bot", 1)), "decline")
expect(decide(payment("m2", "bot", 1)), "decline")  # its error names no entity
node = subprocess.Popen(["granary", "dev", "--data-dir", "data"], stdout=subprocess.DEVNULL)
atexit.register(node.wait)
atexit.register(node.terminate)
os.system("until granary status >/dev/null 2>&1; do sleep 0.2; done")

app.send("payment", unsent[1:3])  # as if b1 and b2 had been stored despite their timeouts
failed("b4")  # before its payment
catch_up()
expect((unsent, used("bob")), ([], 114000))
expect(decide(payment("b5", "bob", 1)), "decline")
failed("b2")
expect(used("bob"), 104000)

for wrong in payment("no-card", None, 1), payment("b1", "bob", 1):
    try:
        expect(decide(wrong), "an error")
    except (granary.InvalidArgument, granary.AlreadyExists):
        expect(unsent, [])

expect(decide(payment("e1", "eve", 1, days=400)), "approve")
chargeback("e1", now() + timedelta(minutes=2))
expect(decide(payment("e2", "eve", 1)), "decline")
chargeback("e1", now() + timedelta(minutes=2), fraud=False)
expect(decide(payment("e3", "eve", 1)), "approve")

chargeback("typo", now())
os.system("until granary app show shop | grep 'unmatched.* of fraud'; do sleep 0.2; done")
EOF`

// TestCheckoutPage follows the checkout guide, and then takes its code through an outage.
func TestCheckoutPage(t *testing.T) {
	t.Parallel()
	// The guide's timeout is too short for a loaded machine.
	page := strings.Replace(shellBlocks(t, "docs/guides/checkout.md"), "timeout=0.8", "timeout=30", 1)
	wantMatches(t, newPythonShell(t).run(page+checkoutOutage),
		`a1 approve\na2 decline\na3 approve\na4 decline\n`, `unmatched.* 1 label of fraud`)
}

// TestDecisionsPage follows the guides to decisions and costs, which use the tutorial's sample.
func TestDecisionsPage(t *testing.T) {
	t.Parallel()
	sample, _, _ := strings.Cut(shellBlocks(t, "docs/guides/tutorial.md"), "granary app init")
	out := newShell(t).run(sample + shellBlocks(t, "docs/guides/decisions.md") + shellBlocks(t, "docs/guides/costs.md"))
	wantMatches(t, out, `t1 +decline +likely`, `the rule unusual was changed`, `The edit gains about`)
}
