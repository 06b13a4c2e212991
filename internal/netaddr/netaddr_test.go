package netaddr

import (
	"net/netip"
	"testing"
)

func TestDialable(t *testing.T) {
	for address, want := range map[string]string{
		":1": "node:1", "0.0.0.0:1": "node:1", "[::]:1": "node:1", "[0:0::0]:1": "node:1", "0:1": "node:1",
		"[::ffff:0.0.0.0]:1": "node:1", "[::%eth0]:1": "node:1", "::": "node", "[::]": "node", "": "node",
		"127.0.0.1:1": "127.0.0.1:1", "10.0.0.0:1": "10.0.0.0:1", "other:1": "other:1", "::1": "::1",
	} {
		if got := Dialable(address, "", "[::]:2", "localhost:2", "[::1]:2", "node:2", "later:2"); got != want {
			t.Errorf("Dialable(%q) = %q, want %q", address, got, want)
		}
	}
	got, err := netip.ParseAddrPort(Dialable(":1", ":1"))
	if err != nil || got.Addr().IsUnspecified() || got.Port() != 1 {
		t.Errorf("without other addresses: %v, %v", got, err)
	}
}
