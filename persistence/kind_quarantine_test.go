package persistence_test

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/granary-dev/granary/persistence"
)

func TestLiftKindQuarantine(t *testing.T) {
	s, err := persistence.Open(persistence.Options{Dir: "data", FS: vfs.NewMem(), Shards: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	const send = "a send to cart/1 cannot be taken in: shard 1: cart/1: "
	for i, c := range []struct {
		reason          string
		dropped, lifted bool
	}{
		{send + "seq 1: the logic is not the one that ran: the digest of its effects is 1 at replay", false, true},
		{send + `seq 1: version 1 of the kind's logic takes no event "shop.Added" in this binary`, false, true},
		{send + "not a shop.Cart: field 2 is not UTF-8", false, true},
		{"a send to cart/1 cannot be taken in: grain cart/1 cannot be loaded", false, true},
		{send + "not a shop.Cart: field 2 is not UTF-8", true, false},
		{send + "shard 1 index 7: corrupt: frame CRC is 00000001, stored is 00000002", false, false},
		{"the stored log from index 1 on", false, false},
	} {
		replica := uint64(i + 1)
		err := s.Quarantine(1, replica, c.reason)
		if err == nil && c.dropped {
			err = s.Drop(1, replica)
		}
		if err != nil {
			t.Fatal(err)
		}
		lifted, err := s.LiftKindQuarantine(1, replica)
		if usable := s.Usable(1, replica) == nil; err != nil || lifted != c.lifted || usable != c.lifted {
			t.Errorf("%+v: lifted %t, usable %t, %v", c, lifted, usable, err)
		}
	}
}
