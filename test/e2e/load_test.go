//go:build unix

package e2e

import (
	"strings"
	"testing"
)

// TestLoadTestingPage follows the page, then checks the exit codes and files of runs that fail.
func TestLoadTestingPage(t *testing.T) {
	t.Parallel()
	const stop = "kill $!; wait"
	script := strings.Replace(shellBlocks(t, "docs/operations/load-testing.md"), stop, `
exits() { local code=0; granary load "${@:2}" 2>&1 || code=$?; [[ $code == $1 ]]; }
grep -c '<svg' report.html | grep -x 3
exits 0 compare before.json after.json
exits 1 compare before.json charge.json
exits 4 run template charge.json --rate 100 --batch 5 --for 500ms --fail-if 'p50>1ns' --report slow.html
grep 'threshold crossed' slow.html
for flags in --fail-if=p99 '--fail-if=read.p99>1s' --report=absent/r.html --report=charge.json --reads=90; do
  exits 2 run template charge.json --for 1h $flags
done
sed s/merchant/shop/ charge.json > typo.json
exits 1 run template typo.json --rate 1000 --for 1h --fail-if 'errors>0'
`+stop, 1)
	wantOutput(t, newPageShell(t).run(script), cleanLedger, "phase 3", "read.p99", "rate differs: 200 in A, 400 in B",
		"p50>1ns: failed", "requires a run with --reads", `unknown field "shop"`, "× out of stock")
}
