package fleet

import (
	"net/netip"
	"testing"
)

func TestFleetsGetDistinctPortsThatAreNotEphemeral(t *testing.T) {
	seen := map[string]bool{}
	for range 20 {
		addresses, err := freePorts(t.Context(), 12)
		if err != nil || len(addresses) != 12 {
			t.Fatalf("got %v, %v", addresses, err)
		}
		for _, a := range addresses {
			if seen[a] || netip.MustParseAddrPort(a).Port() <= 60999 {
				t.Fatalf("%s is repeated or ephemeral", a)
			}
			seen[a] = true
		}
	}
}
