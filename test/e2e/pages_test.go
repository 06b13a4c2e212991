//go:build unix

// Package e2e tests Granary as a user runs it: as a process, and by following the documentation.
package e2e

import (
	"os/exec"
	"regexp"
	"testing"
)

func TestBackupPage(t *testing.T)     { followPage(t, "docs/operations/backup.md") }
func TestFraudPage(t *testing.T)      { followPage(t, "docs/reference/fraud.md") }
func TestOperationsPage(t *testing.T) { followPage(t, "docs/operations/cluster.md") }

func TestRecoveryIsReported(t *testing.T) {
	t.Parallel()
	out := newShell(t).run(`
start() {
  granary dev --data-dir data --shards 2 --supervise=false >$1.log 2>&1 &
  until granary status >/dev/null 2>&1; do sleep 0.05; done
}
start first
for event in Hidden Unhidden Hidden; do granary ask product/tea $event >/dev/null; done
granary grain get product/tea | grep -c ^loaded || true
kill -9 $! && wait $! || true
start second
granary grain get product/tea | grep ^loaded
granary grain get product/tea --at-seq 2 -o json | tr -d ' \n'
kill $! && wait
start third
granary grain get product/tea | grep ^loaded
granary ask demand/tea Sold '{"units":1}' >/dev/null
granary kind ls | cut -d' ' -f1 | grep -xE 'user|demand|lane'
kill $! && wait
grep recovered *.log`)
	wantMatches(t, out, `^0\nloaded +no snapshot; replayed 3 events\n`, `"load":\{"snapshotSeq":0,"replayed":2\}`,
		`loaded +snapshot at seq 3; replayed 0 events\ndemand\nuser\n`,
		`user\nsecond.log:.*recovered from a crash" shards=2 replayed_journal_entries=[1-9]\d* took=\S+\n$`)
}

func TestAppsPage(t *testing.T) {
	t.Parallel()
	out := newPageShell(t).run(shellBlocks(t, "docs/guides/apps.md"))
	for _, want := range []string{`cards\s+2\n`, `games\W+49900`, `shop\.largest\s+yes`} {
		if !regexp.MustCompile(want).MatchString(out) {
			t.Errorf("the output does not match %s", want)
		}
	}
}

func TestPaymentsPage(t *testing.T) {
	t.Parallel()
	out := newShell(t).run(shellBlocks(t, "docs/guides/payments.md"))
	wantMatches(t, out, `p2 +decline +limit`, `p3 +approve`, `spent +45000\n`, `refunded +5000\n`, `frauds +1\n`)
}

func followPage(t *testing.T, page string) {
	t.Parallel()
	newPageShell(t).run(shellBlocks(t, page))
}

func newPageShell(t *testing.T) *shell {
	s := newShell(t)
	if _, err := exec.LookPath("curl"); err != nil { // CI installs it
		t.Log("curl is not installed; skipping the curl commands")
		s.install("curl", "true")
	}
	return s
}
