//go:build unix

package e2e

import (
	"regexp"
	"strings"
	"testing"
)

var (
	warning = regexp.MustCompile(`\b(WARN|ERROR)\b|^ *(warning|failed)\b|RECENT FAULT`)
	// machineWarning matches what a loaded test machine causes.
	machineWarning = regexp.MustCompile(`CPU|disk|this node is degraded`)
	columnGap      = regexp.MustCompile(` {2,}`)
)

// wantNoWarning checks the output and logs of a correct first run, including the FAILED column of every table.
func wantNoWarning(t *testing.T, out string) {
	t.Helper()
	var titles []string
	for line := range strings.SplitSeq(out, "\n") {
		if warning.MatchString(line) && !machineWarning.MatchString(line) {
			t.Errorf("a first run warns: %s", line)
		}
		cells := columnGap.Split(line, -1)
		if line == strings.ToUpper(line) { // a header, or the end of a table
			titles = cells
			continue
		}
		for i, title := range titles {
			isPreview := titles[0] == "LINE" // of an import, whose columns are the user's
			if title == "FAILED" && !isPreview && len(cells) == len(titles) && cells[i] != "0" {
				t.Errorf("a first run has failures: %s", line)
			}
		}
	}
}
