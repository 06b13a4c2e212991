package freeport

import (
	"net/netip"
	"testing"
)

func TestPortsAreDistinctAndNotEphemeral(t *testing.T) {
	seen := map[string]bool{}
	for range 20 {
		addresses, err := Addresses(t.Context(), 12)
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

func TestUnusedPortStaysClaimed(t *testing.T) {
	first, err := Addresses(t.Context(), 1)
	if err != nil {
		t.Fatal(err)
	}
	next += pairs - 1 // as another process that starts at the same place
	if second, err := Addresses(t.Context(), 1); err != nil || second[0] == first[0] {
		t.Fatalf("got %v, %v after %v", second, err, first)
	}
}
