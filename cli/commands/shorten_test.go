package commands

import (
	"io"
	"strings"
	"testing"
)

func TestFailuresQuoteAnExcerpt(t *testing.T) {
	long := strings.Repeat(`z"`, 50_000)
	for _, line := range []string{
		"LONG", "--LONG", "publish LONG", "publish --batch=LONG", "publish -f LONG", "grain get LONG",
		"grain get a/1 --at LONG", "status --timeout LONG", "start --config LONG", "dev --limit LONG",
	} {
		var stderr strings.Builder
		code := Run(t.Context(), Environment{
			Args: strings.Fields(strings.ReplaceAll(line, "LONG", long)), In: strings.NewReader(""),
			Out: io.Discard, Err: &stderr, Getenv: func(string) string { return "" },
		})
		if code == ExitDone || stderr.Len() > 600 {
			t.Errorf("%s: exit code %d, %d bytes: %.200s", line, code, stderr.Len(), &stderr)
		}
	}
}
