package app

import (
	"strings"
	"testing"

	"github.com/granary-dev/granary/cli"
)

func TestBlockWarnsOfNonAddresses(t *testing.T) {
	for keys, want := range map[string]string{
		"#Tor 198.51.100.7":                       `1 key, such as "#Tor"`,
		"9.9.9.* 9.9.9.1-9.9.9.5 010.001.001.001": `3 keys, such as "9.9.9.*"`,
		"ann bob 198.51.100.7":                    "",
		"10.0.0.0/8 ::1 192.0.2.1:443":            "",
		"1.2.3 120.0.6099.109 192.0.2.1/ann":      "",
	} {
		out := &strings.Builder{}
		warnOfNonAddresses(&cli.App{Err: out}, strings.Fields(keys))
		got, _, _ := strings.Cut(strings.TrimPrefix(out.String(), "warning: "), ", will match no address")
		if got != want {
			t.Errorf("%s: got %q, want %q", keys, got, want)
		}
	}
}
