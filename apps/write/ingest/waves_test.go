package ingest

import (
	"math/rand/v2"
	"testing"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
)

// In a sequential run, a decision sees exactly the earlier events of its keys. In waves it sees an event of an earlier
// wave, and one of its own wave only if both have that key as their owner.
func TestWavesEqualASequentialRun(t *testing.T) {
	s, err := spec.Parse(`
app: a
events: {sale: {fields: {card: int, device: int, shop: int}}}
entities:
  card: {key: card, features: {n: {count: sale}}}
  device: {key: device, features: {n: {count: sale}}}
  shop: {key: shop, stale: 10s, features: {n: {count: sale}}}
decide: {sale: {entity: card, rules: [{name: busy, when: device.n > 9, then: decline}]}}
`)
	if err != nil {
		t.Fatal(err)
	}
	a, err := plan.Draft(s)
	if err != nil {
		t.Fatal(err)
	}
	event, shared := a.Event("sale"), 0
	for seed := range uint64(200) {
		r, b := rand.New(rand.NewPCG(seed, 0)), &Batch{routed: event}
		var steps []*step
		rows, owners, variety := make([]plan.Row, 40), make([]string, 40), 1+r.Int64N(30)
		for i := range rows {
			rows[i] = make(plan.Row, 3)
			for field := range rows[i] {
				if r.IntN(4) > 0 { // without a card, the device owns the event
					rows[i][field] = r.Int64N(variety)
				}
			}
			owners[i] = event.OwnerKey(rows[i], 0)
			b.events = append(b.events, actors.Event{Key: owners[i], Time: int64(i+1) * 1e9})
			steps = append(steps, &step{batch: b, index: i})
			steps[i].addAccesses(event, rows[i])
		}
		all, waveOf := inWaves(steps, waveOptions{}), map[int]int{}
		for n, wave := range all {
			for _, s := range wave.steps {
				waveOf[s.index] = n
			}
		}
		if shared += len(rows) - len(all); len(waveOf) != len(rows) {
			t.Fatalf("seed %d: the waves are %v", seed, all)
		}
		for later := range rows {
			for earlier := range later {
				for _, target := range event.Targets {
					key := target.GrainKey(rows[later])
					if key == "" || key != target.GrainKey(rows[earlier]) || int64(later-earlier)*1e6 < target.StaleMicros {
						continue
					}
					owned := owners[earlier] == key && owners[later] == key
					if waveOf[earlier] > waveOf[later] || waveOf[earlier] == waveOf[later] && !owned {
						t.Fatalf("seed %d: event %d misses event %d of %s: %v", seed, later, earlier, key, all)
					}
				}
			}
		}
	}
	if shared == 0 {
		t.Error("every event has its own wave")
	}
}
