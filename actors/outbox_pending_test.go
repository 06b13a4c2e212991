package actors

import (
	"math/rand/v2"
	"testing"
)

func TestCursorEqualsAScanOfAllTargets(t *testing.T) {
	const shards, applied = 40, 1000
	random, o := rand.New(rand.NewPCG(1, 1)), &outbox{}
	want := map[uint64]uint64{}
	for range 5000 {
		to, index := o.target(random.Uint64N(shards), after(0)), 1+random.Uint64N(applied)
		want[to.shard] = index - 1
		switch random.IntN(3) {
		case 0:
			to.flying = []parcel{{first: index}}
			o.set(to, false, false)
		case 1:
			o.back(to, after(index), 0)
		default:
			to.flying = nil
			o.set(to, false, false)
			delete(want, to.shard)
		}
		var ignored []uint64
		cursor := uint64(applied)
		for shard := range uint64(shards) {
			if random.IntN(3) == 0 {
				ignored = append(ignored, shard)
			} else if confirmed, ok := want[shard]; ok {
				cursor = min(cursor, confirmed)
			}
		}
		if got := o.cursor(applied, ignored...); got != cursor || len(o.pending) != len(want) {
			t.Fatalf("cursor %d of %d targets, want %d of %d", got, len(o.pending), cursor, len(want))
		}
	}
}
