package sim

import (
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence/retention"
	probev1 "github.com/granary-dev/granary/proto/granary/probe/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// Grains of both kinds are deleted. Those of expiringKind also have a maximum age and an idle time to live.
const (
	lastingKind  = "note"
	expiringKind = "memo"
	noteKeys     = 8
)

var noteKinds = []string{lastingKind, expiringKind}

// NoteKinds returns the kinds that a catalog needs for a run to cover deletion and retention.
func NoteKinds() (kinds []*grains.Definition) {
	for _, name := range noteKinds {
		stream := name + ".values"
		handlers := grains.Handlers[*probev1.Probe]{
			grains.On(func(t *grains.Turn, s *probev1.Probe, e *probev1.Append) error {
				// The value goes everywhere that an erasure has to reach.
				s.Values = append(s.Values, e.Value)
				t.Publish(stream, &probev1.Announced{Value: e.Value})
				t.Reply(&probev1.Reply{Value: e.Value})
				if e.Amount > 0 {
					t.After(time.Duration(e.Amount), &probev1.Reminded{Value: e.Value})
				}
				return nil
			}),
			grains.On(func(*grains.Turn, *probev1.Probe, *probev1.Reminded) error { return nil }),
			grains.On(func(*grains.Turn, *probev1.Probe, *probev1.Question) error { panic("dead letter") }),
			grains.On(func(t *grains.Turn, _ *probev1.Probe, _ *probev1.Forget) error { t.Delete(); return nil }),
		}
		kinds = append(kinds, grains.Kind[*probev1.Probe]{Name: name, Version: 1, SnapshotEvery: 5,
			Streams: []string{stream}, Handlers: handlers}.MustDefine())
	}
	return kinds
}

// notes is the workload for deletion and retention. Its values are random, so a search finds their bytes.
type notes struct {
	*world
	active          bool
	maxAge, idleTTL time.Duration
	cutoff          time.Time // the latest in any policy
	sent            []*granaryv1.Event
	journaled       map[string]bool // event ids
	erased          []uint64        // values of deleted grains
}

// newNotes leaves some runs with a complete history, in which verify can match every send.
func (w *world) newNotes() *notes {
	_, known := w.catalog.Kind(lastingKind)
	return &notes{world: w, active: w.chance(0.6) && known && w.storage.enabled, journaled: map[string]bool{},
		maxAge: w.between(time.Second, w.o.Virtual/4), idleTTL: w.between(w.o.Virtual/10, w.o.Virtual/2)}
}

func (x *notes) policies() retention.Policies {
	if !x.active {
		return nil
	}
	kind := &retention.Policy{Kind: expiringKind}
	if !x.healed { // afterwards the cutoff stands still, so that the final reads find history on both sides of it
		x.cutoff, kind.IdleTtl = x.clock().Add(-x.maxAge), durationpb.New(x.idleTTL)
	}
	kind.ExpireBefore = timestamppb.New(x.cutoff)
	return retention.Policies{kind, {Stream: lastingKind + ".values", MaxAge: durationpb.New(x.maxAge)}}
}

// mayExpire reports whether retention may have removed a record by now.
func (x *notes) mayExpire(r *journaled) bool {
	return r.Kind == expiringKind && r.Time < x.cutoff.UnixMicro()
}

// work publishes events until the faults end. Some are old ones again, which must not bring a grain back.
func (x *notes) work() {
	if !x.active || x.healed {
		return
	}
	x.after(x.between(0, x.o.Virtual/100), x.work)
	e := x.draw()
	if x.sent = append(x.sent, e); x.chance(0.15) {
		e = x.sent[x.rnd.IntN(len(x.sent))]
	}
	x.trace("%s: %s %s", e.Grain, e.Type, e.Id)
	x.call(0, e, 0, func(r *actors.Result, refused *answer.Refusal) {
		switch {
		case refused != nil && refused.Reason != answer.ShardUnavailable && !x.mayRefuse(refused):
			x.fail("event %s for %s is refused: %v", e.Id, e.Grain, refused)
		case refused == nil && (!x.journaled[e.Id] || r.Outcome != actors.Folded && r.Outcome != actors.DeadLettered):
			x.fail("event %s for %s is %v (%s); committed: %t", e.Id, e.Grain, r.Outcome, r.Reason, x.journaled[e.Id])
		}
	})
}

func (x *notes) draw() *granaryv1.Event {
	value := x.rnd.Uint64() | 1<<63
	var msg proto.Message = &probev1.Append{Value: value, Amount: int64(x.between(-9*time.Second, 3*time.Second))}
	if x.chance(0.07) {
		msg = &probev1.Forget{}
	} else if x.chance(0.04) {
		msg = &probev1.Question{Value: value}
	}
	payload, _ := proto.Marshal(msg) // integers cannot fail
	return &granaryv1.Event{Grain: fmt.Sprint(noteKinds[x.rnd.IntN(len(noteKinds))], "/", x.rnd.IntN(noteKeys)),
		Type: string(proto.MessageName(msg)), Id: fmt.Sprint(len(x.sent)), Source: source,
		Payload: &granaryv1.Event_Protobuf{Protobuf: payload}}
}

// committed checks the next record of a grain.
func (x *notes) committed(g *incarnation, r *journaled) {
	if id := string(r.ID); x.journaled[id] {
		x.fail("event %s for %s ran twice", id, r.grain())
	} else if id != "" {
		x.journaled[id] = true
	}
	if len(g.records) == 0 {
		if r.Type == entry.Timer {
			x.fail("a reminder brought the deleted grain %s back", r.grain())
		}
		return
	}
	last := g.records[len(g.records)-1]
	asked := last.Event == "granary.probe.v1.Forget"
	idle := r.Kind == expiringKind && r.Time-last.Time >= x.idleTTL.Microseconds()
	switch deleted := r.Type == entry.Tombstone; {
	case deleted && (asked || idle):
		x.report.Deletions++
		x.erased = append(x.erased, g.values(last.Seq)...)
	case deleted != asked:
		x.fail("%s: a %v record follows %s", r.grain(), r.Type, last.Event)
	}
}
