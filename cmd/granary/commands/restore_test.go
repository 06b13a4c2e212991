package commands

import (
	"io"
	"strings"
	"testing"
)

func TestRestoreRefusesEmptySelectors(t *testing.T) {
	for _, flag := range []string{"--at", "--backup"} {
		var errs strings.Builder
		code := Run(t.Context(), Environment{
			Args: []string{"restore", "file://" + t.TempDir(), "--data-dir", t.TempDir(), flag, ""},
			Out:  io.Discard, Err: &errs, Getenv: func(string) string { return "" },
		})
		if code != ExitUsage || !strings.Contains(errs.String(), flag+" is empty") {
			t.Errorf("%s: exit %d: %s", flag, code, errs.String())
		}
	}
}
