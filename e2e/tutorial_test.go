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

// TestTutorial follows the tutorial, and then runs the checkout guide's code with and without the node.
func TestTutorial(t *testing.T) {
	t.Parallel()
	python, err := exec.LookPath("python3")
	must(t, err)
	client, err := filepath.Abs("../client/python")
	must(t, err)
	s := newShell(t)
	s.install("python3", fmt.Sprintf(`GRANARY_TARGET=127.0.0.1:7080 PYTHONPATH=%q exec %q -B "$@"`, client, python))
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

	// The guide's timeout is too short for a loaded machine.
	checkout := strings.Replace(shellBlocks(t, "docs/guides/checkout.md"), "timeout=0.8", "timeout=30", 1)
	wantMatches(t, s.run(checkout+`python3 - <<'EOF'
import os, subprocess
from datetime import datetime, timezone
from checkout import *

payment = {"id": "o1", "time": datetime.now(timezone.utc), "card": "bob", "cents": 200000}
print("down:", decide(payment), decide(payment | {"id": "o2", "cents": 2000}))
node = subprocess.Popen(["granary", "dev", "--data-dir", "data"], stdout=subprocess.DEVNULL)
os.system("until granary status >/dev/null 2>&1; do sleep 0.2; done")
catch_up()
print("retry:", decide(payment), len(unsent))
chargeback("o1", datetime.now(timezone.utc))
while "fraud" not in (labels := app.explain("payment", "o1").labels):
    pass
print("label:", labels["fraud"].value)
node.terminate()
node.wait()
EOF`), `a1 approve\na2 decline\na3 approve\na4 decline\n`,
		`down: review approve\n`, `retry: decline 0\n`, `label: True\n`)
}

// TestDecisionsPage follows the guides to decisions and costs, which use the tutorial's sample.
func TestDecisionsPage(t *testing.T) {
	t.Parallel()
	sample, _, _ := strings.Cut(shellBlocks(t, "docs/guides/tutorial.md"), "granary app init")
	out := newShell(t).run(sample + shellBlocks(t, "docs/guides/decisions.md") + shellBlocks(t, "docs/guides/costs.md"))
	wantMatches(t, out, `t1 +decline +likely`, `the rule unusual was changed`, `The edit gains about`)
}
