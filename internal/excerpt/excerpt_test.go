package excerpt

import (
	"strings"
	"testing"
)

func TestExcerpts(t *testing.T) {
	long := strings.Repeat("€", 1000)
	for _, c := range [][2]string{
		{Of("a\xffb"), "a?b"},
		{Of(long), strings.Repeat("€", 21) + "…"},
		{Of(strings.Repeat("\x80", 1000)), "?…"},
		{Message("short", 20), "short"},
		{Message("value "+long+" is bad", 22), "value €…€€ is bad"},
	} {
		if c[0] != c[1] {
			t.Errorf("got %q, want %q", c[0], c[1])
		}
	}
}
