package app

import (
	"fmt"
	"strings"
	"testing"
)

func TestBlockRefusesKeysThatWouldNotMatch(t *testing.T) {
	for keys, want := range map[string]string{
		"#Tor 198.51.100.7":                  `"#Tor" would match no address`,
		"ann 9.9.9.*":                        `"9.9.9.*" would match no address`,
		"9.9.9.1-9.9.9.5":                    "would match no address",
		"010.001.001.001":                    "would match no address",
		"192.0.2.1:443":                      "only with that port",
		"ip/192.0.2.1":                       "starts with its name",
		"ann bob 198.51.100.7":               "<nil>",
		"10.0.0.0/8 ::1":                     "<nil>",
		"1.2.3 120.0.6099.109 192.0.2.1/ann": "<nil>",
	} {
		if got := fmt.Sprint(checkKeys("ip", strings.Fields(keys))); !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", keys, got, want)
		}
	}
}
