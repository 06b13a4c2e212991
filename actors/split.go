package actors

import (
	"maps"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence"
)

// Split asks a shard that leads to give the grains of its upper half to another shard, from an entry of its journal on. Nobody
// is answered: [Config].Split is called when that entry is applied. It comes to nothing where the shard does not lead, or is not
// the one that it was asked of.
type Split entry.Division

// Reroute tells a shard, leading or not, that another one was split: what it sends to grains of the upper half goes to To from
// now on. Both halves are sent again what was on its way, and pass over what they have.
type Reroute struct {
	// Route is [Config].Route from now on.
	Route func(kind string, key []byte) uint64
	// From is the shard that was split, To the new one.
	From, To uint64
}

// Deliver tells a shard that was made by a split that all which was sent up to there was taken in: what it sends itself may
// leave. Before, a grain's sends could overtake those that it made as a grain of the other shard.
type Deliver struct{}

// split proposes to give the upper half away. Until that is committed its grains stand still.
func (s *Shard) split(now int64, in Split, fx *Effects) {
	d := entry.Division(in)
	if _, err := entry.ReadDivision(d.Append(nil)); err != nil || !s.leading || s.gives != nil {
		return
	}
	if first, last := s.index.Range(); s.index.Divided() && (first != d.First || last != d.Last) {
		return
	}
	s.proposeAlone(now, entry.Record{Type: entry.Split, Payload: d.Append(nil)}, fx)
	s.gives = &d
}

// Giving tells whether half of the grains stand still: the shard gives them away, and that is not committed yet.
func (s *Shard) Giving() bool { return s.gives != nil }

// gave tells whether a grain is another shard's by now, or by what is under way.
func (s *Shard) gave(kind string, key []byte) bool {
	if s.gives == nil && !s.index.Divided() {
		return false
	}
	s.keyBuf = persistence.AppendGrain(s.keyBuf[:0], "", kind, key)
	return !s.index.Owns(s.keyBuf) || s.gives != nil && persistence.GrainHash("", kind, key) >= s.gives.Middle
}

// errGave is what is said of a grain that is not here any more.
const errGave = "the shard was split and the grain now belongs to another shard"

// gaveAny tells whether a batch has an event for a grain that is another shard's.
func (s *Shard) gaveAny(b *Batch) bool {
	return (s.gives != nil || s.index.Divided()) && slices.ContainsFunc(b.Events, func(e Event) bool { return s.gave(e.Kind.Name, []byte(e.Key)) })
}

// gaveRead tells whether a read asks for such a grain.
func (s *Shard) gaveRead(r *Read) bool {
	switch {
	case r.Get != nil:
		return s.gave(r.Get.Kind.Name, []byte(r.Get.Key))
	case r.History != nil:
		return s.gave(r.History.Kind.Name, []byte(r.History.Key))
	case r.DeadLetter != nil:
		return s.gave(r.DeadLetter.Kind, []byte(r.DeadLetter.Key))
	}
	return false
}

// gaveSome tells whether a source has sends behind a mark for grains that are another shard's: it is to look again whose they
// are, and go on from there.
func (s *Shard) gaveSome(in *Inbound, mark persistence.Mark) bool {
	return (s.gives != nil || s.index.Divided()) && slices.ContainsFunc(in.Sends, func(m Sent) bool { return mark.Less(m.Mark) && s.gave(m.Kind, m.Key) })
}

// prepareSplit writes what was derived before an entry by which the shard is split: the new shard is made of that.
func (s *Shard) prepareSplit(e *raftpb.Entry) (d entry.Division, split bool, err error) {
	if e.GetType() != raftpb.EntryNormal {
		return d, false, nil
	}
	if d, split = entry.SplitIn(e.GetData()); split {
		err = s.checkpoint(true)
	}
	return d, split, err
}

// halved lets the other shard begin, and drops what this one had in memory of its grains.
func (s *Shard) halved(d entry.Division, index uint64, fx *Effects) error {
	if s.cfg.Split != nil {
		if err := s.cfg.Split(d, index); err != nil {
			return err
		}
	}
	s.gives, s.projectors = nil, nil
	maps.DeleteFunc(s.suspended, func(name grains.Ref, _ error) bool { return s.gave(name.Kind, []byte(name.Key)) })
	for a := range s.residents.all() {
		if s.gave(a.name.Kind, a.keyBytes) {
			s.drop(a)
		}
	}
	s.leaveAsks(func(at asked) bool { return s.gave(at.kind, []byte(at.key)) },
		"the event is journaled, but its shard was split before the reply arrived; ask again with the same id", fx)
	return nil
}

// reroute goes on with a target that was split.
func (s *Shard) reroute(now int64, in Reroute) {
	s.cfg.Route, s.cfg.Shards = in.Route, max(s.cfg.Shards, in.To)
	if t := s.outbox.targets[in.From]; t != nil && s.leading {
		s.outbox.halve(t, in.To, now)
	}
}

// halve feeds a target and the other half of it from behind what is known to be taken in.
func (o *outbox) halve(t *target, to uint64, now int64) {
	from := t.sent
	if len(t.flying) > 0 {
		from = after(t.flying[0].first - 1)
	}
	other := o.target(to, from)
	for _, half := range [...]*target{t, other} {
		o.back(half, from, now)
		half.pause, half.retry = 0, now
	}
}

// deliver lets sends leave that waited for those of the shard that this one was made of.
func (s *Shard) deliver(fx *Effects) error {
	if s.outbox.held == 0 {
		return nil
	}
	s.outbox.held = 0
	return s.outbox.begin(s, fx)
}

// Waits tells whether this shard, which leads, was made by a split and holds its sends back until [Deliver]: until those that
// the shard From sent up to an index are taken in.
func (s *Shard) Waits() (from, upto uint64, waits bool) {
	from, upto, _ = s.index.Parent()
	return from, upto, s.leading && s.outbox.held != 0
}

// TakenIn is an index up to which all sends of the shard are known to be taken in by their targets.
func (s *Shard) TakenIn() uint64 {
	if !s.leading {
		return s.index.Outbox()
	}
	applied, _ := s.index.Applied()
	return s.outbox.cursor(applied)
}
