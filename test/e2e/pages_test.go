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

func TestQuickStart(t *testing.T) {
	t.Parallel()
	out := newPageShell(t).run(shellBlocks(t, "README.md"))
	if _, err := exec.LookPath("curl"); err == nil {
		wantMatches(t, out, `(?s)("outcome":"approve".*){3}"outcome":"decline","rule":"card_testing".*"device.cards_1h":3`,
			`\{"result":500\}`)
	}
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
