package persistence

import (
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestHeadFilter(t *testing.T) {
	s := openStore(t, vfs.NewMem())
	defer s.Close()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	name := func(group string, i int) []byte { return AppendGrain(nil, "", "id", fmt.Sprint(group, i)) }
	const stored, added = 3*headsPerStep + 7, 6 * missesPerStep
	head := Head{Seq: 1, Last: 1}
	for i := range stored {
		must(s.db.Set(append(key(1, keyHead), name("stored", i)...), head.append(nil), pebble.NoSync))
	}
	x, err := s.OpenIndex(1, 1)
	must(err)
	exists := func(grain []byte) bool {
		h, _, err := x.Heads.Load(grain)
		must(err)
		return h.Seq != 0
	}
	// The new names sort before the stored ones, so the filter's scan has passed them.
	for i := range added {
		if exists(name("added", i)) || !exists(name("stored", stored-1-i)) {
			t.Fatalf("load %d is wrong", i)
		}
		x.Heads.newSlot(name("added", i)).Head = head
		if i%100 == 99 {
			must(x.Checkpoint(0, 0))
		}
	}
	must(x.Checkpoint(0, 0))
	lookups := 0
	for i := range stored {
		if !exists(name("stored", i)) || exists(name("added", i)) != (i < added) {
			t.Fatalf("grain %d is wrong", i)
		}
		before := x.Heads.filter.misses
		exists(name("absent", i))
		lookups += x.Heads.filter.misses - before
	}
	if lookups > stored/50 {
		t.Errorf("%d of %d absent grains were looked up on disk", lookups, stored)
	}
}
