package actors_test

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/types/known/wrapperspb"
	"pgregory.net/rapid"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/persistence"
)

// Versions are activated while entries are uncommitted, and a restarted node may not know of the last activation.
func TestVersionActivationWhileLeading(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := newWorld(t, 1, rapid.SampledFrom([]int64{1, 1 << 20}).Draw(t, "budget"), 8)
		defer w.close()
		activated, known := uint32(1), uint32(1)
		w.catalog = bookCatalog(8, 3, 1, 2).WithActive(func(string) uint32 { return known })
		c := &clients{w: w, t: t, keys: []string{"a", "b", "c", "d"}, bodies: map[string]string{}}
		r := w.shards[0]
		r.crash(0)
		r.lead()
		for range 30 {
			switch rapid.IntRange(0, 9).Draw(t, "action") {
			case 0, 1, 2, 3:
				w.publish(&actors.Batch{Events: []actors.Event{w.event(c.key(), c.words(), "")}})
			case 4, 5:
				r.idle()
			case 6, 7:
				r.commit(rapid.IntRange(0, len(r.proposed)).Draw(t, "commit"))
			case 8:
				activated = min(activated+1, 3)
				known = activated
			default:
				known = 1
				r.crash(rapid.IntRange(0, len(r.proposed)).Draw(t, "survive"))
				r.lead()
			}
		}
		known = activated
		r.idle()
		w.settle()
		for name, records := range r.model.grains {
			if !strings.HasPrefix(name, "book/") {
				continue
			}
			for i, rec := range records {
				if rec.logic > activated || i > 0 && rec.logic < records[i-1].logic {
					t.Fatalf("%s: record %d ran version %d with %d active", name, i+1, rec.logic, activated)
				}
			}
			if tail := r.model.tail(name); len(tail) > 0 && tail[0] != activated {
				t.Fatalf("%s was not migrated from version %d to %d", name, tail[0], activated)
			}
		}
		w.checkAnswered()
		w.checkSends()
		w.checkStates()
		c.checkPast(r)
	})
}

func TestSendWaitsForItsVersion(t *testing.T) {
	type state = *wrapperspb.StringValue
	w := newWorld(t, 1, 1<<20, 8)
	defer w.close()
	added := grains.On(func(*grains.Turn, state, *wrapperspb.BoolValue) error { return nil })
	catalog, err := grains.NewCatalog(grains.Kind[state]{Name: "book", Version: 2, Handlers: grains.Handlers[state]{added},
		Earlier: []grains.Logic[state]{{Version: 1, Handlers: grains.Handlers[state]{grains.On(bookOf(1))}}},
	}.MustDefine())
	if err != nil {
		t.Fatal(err)
	}
	active := uint32(1)
	w.catalog = catalog.WithActive(func(string) uint32 { return active })
	r := w.shards[0]
	r.crash(0)
	r.lead()
	send := &actors.Inbound{From: 2, To: 1, Lineage: 2, Sends: []actors.Sent{{Mark: persistence.Mark{Index: 5},
		Kind: "book", Key: []byte("a"), Event: "google.protobuf.BoolValue", SenderKind: "book", SenderKey: []byte("b")}}}
	var fx actors.Effects
	if err := r.shard.Step(w.now, send, &fx); err != nil || len(fx.Acks) != 1 || !fx.Acks[0].Refused {
		t.Fatalf("before activation: acks %v, error %v", fx.Acks, err)
	}
	active = 2
	if err := r.shard.Step(w.now, send, &fx); err != nil || r.shard.Stats.Turns != 1 || r.shard.Stats.DeadLetters != 0 {
		t.Fatalf("after activation: %+v, error %v", r.shard.Stats, err)
	}
}

func TestBinaryWithoutTheActiveVersionDoesNotLead(t *testing.T) {
	w := newWorld(t, 1, 1<<20, 8)
	defer w.close()
	active := uint32(1)
	w.catalog = bookCatalog(8, 2).WithActive(func(string) uint32 { return active })
	r := w.shards[0]
	r.crash(0)
	r.lead()
	if r.shard.Leading() || r.unfit == nil {
		t.Fatal("leads with a version that the cluster has not activated")
	}
	active = 2
	r.idle()
	w.settle()
	if !r.shard.Leading() {
		t.Fatal("does not lead after the activation")
	}
}
