package actors

import (
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/entry"
)

// Call runs a registered method on the leader of a shard, as part of a [Read] or a [Settle]. Request and Response are
// opaque, so a new method needs no change to forwarding. A leader without the method answers LogicMissing.
type Call struct {
	Method string
	// Kind and Key name the grain that the shard must still own. They are empty for a call to the shard as a whole.
	Kind, Key         string
	Request, Response []byte
}

// Writer gives a method the operations that append to the journal. It is valid until the method returns.
type Writer struct {
	shard *Shard
	now   int64
	fx    *Effects
}

var (
	readMethods  = map[string]func(*Shard, []byte) []byte{}
	peekMethods  = map[string]func(Peeker, []byte) ([]byte, error){}
	writeMethods = map[string]func(Writer, []byte) []byte{}
)

// RegisterRead declares a method that changes nothing and may be repeated. It runs once all earlier writes are
// committed and leadership is confirmed. Register methods only during package initialization.
func RegisterRead(name string, method func(*Shard, []byte) []byte) { readMethods[name] = method }

// RegisterPeek declares a read of grains' states. It runs when the read arrives, and its response is held until all
// that it saw is committed and leadership is confirmed. An error must come from the [Peeker] or from [Fail].
func RegisterPeek(name string, method func(Peeker, []byte) ([]byte, error)) {
	peekMethods[name] = method
}

// Peeker gives a method the states in memory. It is valid until the method returns.
type Peeker struct{ shard *Shard }

// State returns a grain's state, which must not be modified or kept, and its last record.
func (p Peeker) State(kind, key string) (state proto.Message, seq uint64, time int64, _ error) {
	a, err := p.activate(kind, key)
	if err != nil {
		return nil, 0, 0, err
	}
	return a.state, a.seq, a.time, nil
}

// LastEntry returns the position of the entry with a grain's last record. Its index is 0 if the grain has none.
func (p Peeker) LastEntry(kind, key string) (entry.Position, error) {
	a, err := p.activate(kind, key)
	if err != nil {
		return entry.Position{}, err
	}
	return entry.Position{Lineage: p.shard.index.Splits.LineageOf(a.last), Index: a.last}, nil
}

func (p Peeker) activate(kind, key string) (*activation, error) {
	s := p.shard
	definition, ok := s.cfg.Catalog.Kind(kind)
	if !ok {
		return nil, failf(LogicMissing, "unknown kind %q", kind)
	} else if s.gave(kind, []byte(key)) {
		return nil, failf(Moved, errGave)
	}
	a, err := s.cache.activate(definition, key)
	if err != nil {
		return nil, err
	}
	s.cache.residents.touch(a)
	return a, nil
}

// Serve calls f as it would the kind's handler of calls, so f may change the grain's [grains.Served.Memory].
func (p Peeker) Serve(kind, key string, f func(*grains.Served, proto.Message)) error {
	a, err := p.activate(kind, key)
	if err != nil {
		return err
	}
	served := p.shard.cache.servedOf(a)
	f(&served, a.state)
	p.shard.cache.noteCall(a, &served)
	return nil
}

// Knows reports whether an event with an id would be a duplicate or a conflict. It fails if the grain cannot be loaded.
func (p Peeker) Knows(kind, key, source, id string) (bool, error) {
	_, _, _, err := p.State(kind, key)
	if err != nil || id == "" {
		return false, err
	}
	s := p.shard
	definition, _ := s.cfg.Catalog.Kind(kind)
	_, known, err := s.dedup.known(s.journal.wall, s.dedup.idHash(kind, key, source, id), definition)
	return known, err
}

// Reply returns the committed answer to a record that has deferred its reply, as [Result.Reply] has it, or nil. at is
// the record's journal time.
func (p Peeker) Reply(kind, key string, seq uint64, at int64) ([]byte, error) {
	return p.shard.asks.storedReply(kind, key, seq, at)
}

// RegisterWrite declares a method that is never resent once a shard may have run it. Its response is held until all
// that it saw and wrote is committed.
func RegisterWrite(name string, method func(Writer, []byte) []byte) { writeMethods[name] = method }

func runCall[On any](s *Shard, c *Call, methods map[string]func(On, []byte) []byte, on On) error {
	switch {
	case methods[c.Method] == nil:
		return failf(LogicMissing, "the shard leader has no method %q: upgrade every node first", excerpt(c.Method))
	case c.Kind != "" && s.gave(c.Kind, []byte(c.Key)):
		return failf(Moved, errGave)
	}
	c.Response = methods[c.Method](on, c.Request)
	return nil
}

func (s *Shard) write(now int64, in *Settle, fx *Effects) {
	switch err := runCall(s, in.Call, writeMethods, Writer{s, now, fx}); {
	case err != nil:
		failSettle(in, err, fx)
	case s.proposals.builder.Len() > 0:
		s.proposals.open.settles = append(s.proposals.open.settles, in)
	default: // answered like a read, because earlier writes may still be lost
		s.reads.enqueue(&Read{settle: in})
	}
}
