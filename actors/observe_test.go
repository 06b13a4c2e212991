package actors_test

import (
	"testing"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/internal/entry"
)

func TestObserveSeesOwnCommittedRecordsOnce(t *testing.T) {
	seen := ""
	r := newRig(t, cart(1), actors.Config{Observe: func(rec *entry.Record) {
		if rec.Type == entry.Input {
			seen += string(rec.Key)
		}
	}})
	propose := func(key string) []byte {
		var fx actors.Effects
		r.must(r.shard.Step(r.w.now, &actors.Batch{Events: []actors.Event{r.event(key, command("add 1"))}}, &fx))
		r.must(r.shard.Step(r.w.now, actors.Idle{}, &fx))
		return fx.Proposals[0].Data
	}
	r.tell(actors.Folded, "a", "add 1")
	r.restart(cart(1))
	propose("b") // never committed
	r.restart(cart(1))
	data := propose("c")
	r.step(actors.Lost{}, r.commit(data)) // by the next leader
	if seen != "ac" {
		t.Errorf("observed the records of %q, want those of a and c", seen)
	}
}
