package actors

import (
	"maps"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/entry"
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

// Giving tells whether half of the grains stand still: the shard gives them away, and that is not committed yet.
func (s *Shard) Giving() bool { return s.gives != nil }

// prepareSplit writes what was derived before an entry by which the shard is split: the new shard is made of that.
func (s *Shard) prepareSplit(e *raftpb.Entry) (d entry.Division, split bool, err error) {
	if e.GetType() != raftpb.EntryNormal {
		return d, false, nil
	}
	if d, split = entry.SplitIn(e.GetData()); split {
		err = s.checkpoints.write(true)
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
	s.gives, s.projections.projectors = nil, nil
	maps.DeleteFunc(s.cache.suspended, func(name grains.Ref, _ error) bool { return s.gave(name.Kind, []byte(name.Key)) })
	for a := range s.cache.residents.all() {
		if s.gave(a.name.Kind, a.keyBytes) {
			s.cache.drop(a)
		}
	}
	s.asks.leave(func(at asked) bool { return s.gave(at.kind, []byte(at.key)) },
		"the event is journaled, but its shard was split before the reply arrived; ask again with the same id", fx)
	return nil
}

// Waits tells whether this shard, which leads, was made by a split and holds its sends back until [Deliver]: until those that
// the shard From sent up to an index are taken in.
func (s *Shard) Waits() (from, upto uint64, waits bool) {
	from, upto, _ = s.index.Splits.Parent()
	return from, upto, s.leading && s.outbox.held != 0
}
