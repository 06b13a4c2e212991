//go:build linux || darwin

package chaos

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// sealOften has the flags that make a node seal and truncate throughout a round.
var sealOften = []string{"--seal-size", "64KiB", "--seal-age", "1s"}

// verify checks a member's directory. A replica that has just received a Raft snapshot may still lack segments, which
// another member must then have.
func (f *fleet) verify(ctx context.Context, p *process) error {
	out, err := exec.CommandContext(ctx, p.binary, "verify", "--data-dir", p.dir, "-o", "json").Output()
	if err == nil {
		return nil
	}
	var report struct{ Findings []struct{ File string } }
	if json.Unmarshal(out, &report) != nil || len(report.Findings) == 0 {
		return p.verify(ctx) // for its message
	}
	for _, finding := range report.Findings {
		has := func(dir string) bool {
			_, err := os.Stat(filepath.Join(dir, finding.File))
			return err == nil
		}
		elsewhere := false
		for _, m := range f.nodes {
			elsewhere = elsewhere || has(m.dir)
		}
		if filepath.Ext(finding.File) != ".seg" || has(p.dir) || !elsewhere {
			return fmt.Errorf("%w\n%s", err, out)
		}
	}
	return nil
}
