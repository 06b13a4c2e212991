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
		{Redact("key:ann@example.com at http://c:1/a?b"), "key:ann@example.com at http://c:1/a?b"},
		{RedactValue("https://u:p/ @ss@c:1/a?key=1"), "https://[redacted]@c:1/a?[redacted]"},
		{RedactValue("a@b?c"), "a@b?c"},
		{Message("short", 20), "short"},
		{Message("value "+long+" is bad", 22), "value €…€€ is bad"},
	} {
		if c[0] != c[1] {
			t.Errorf("got %q, want %q", c[0], c[1])
		}
	}
}

func TestList(t *testing.T) {
	for n, want := range map[int]string{2: "a, b and 1 more", 3: "a, b, c"} {
		if got := List([]string{"a", "b", "c"}, n); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
