package actors

import (
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/granary-dev/granary/grains"
)

// ServeMethod is the [Call] that runs [grains.Kind.Serve] for several grains of a shard. Its request is made with
// [AppendServed], and its response is read with [ConsumeServed]. It is answered at once, without waiting for a commit
// or confirming leadership. The response may end early. The calls of a deposed leader fail.
const ServeMethod = "granary.lookup.v1/Serve"

// maxServedBytes is the size after which a response ends.
const maxServedBytes = 1 << 20

// Caller is the shard leader that makes a call.
type Caller struct{ Shard, Term uint64 }

// Caller identifies this leader in its calls.
func (s *Shard) Caller() Caller { return Caller{s.cfg.Shard, s.term} }

// deposed reports whether a caller is known to have a successor. Its [Shard.Repeats] misses the successor's events.
func (s *Shard) deposed(c Caller) bool {
	return s.cfg.LeaderTerm != nil && c.Term < s.cfg.LeaderTerm(c.Shard)
}

// AppendServed adds the call of one grain to a request.
func AppendServed(data []byte, from Caller, grain grains.Ref, request []byte) []byte {
	data = protowire.AppendVarint(data, from.Shard)
	data = protowire.AppendVarint(data, from.Term)
	data = protowire.AppendString(data, grain.Kind)
	data = protowire.AppendString(data, grain.Key)
	return protowire.AppendBytes(data, request)
}

// ConsumeServed takes the next result from a response. That of a failed call is nil.
func ConsumeServed(data []byte) (response, rest []byte) {
	result, n := protowire.ConsumeBytes(data)
	if n < 0 {
		return nil, nil
	} else if len(result) == 0 {
		return nil, data[n:]
	}
	return result[1:], data[n:]
}

type servedCall struct {
	from               Caller
	kind, key, request []byte
}

// decode reads the first call of a request.
func (c *servedCall) decode(data []byte) (rest []byte, _ error) {
	var from [2]uint64
	for i := range from {
		number, n := protowire.ConsumeVarint(data)
		if n < 0 {
			return nil, protowire.ParseError(n)
		}
		from[i], data = number, data[n:]
	}
	var fields [3][]byte
	for i := range fields {
		field, n := protowire.ConsumeBytes(data)
		if n < 0 {
			return nil, protowire.ParseError(n)
		}
		fields[i], data = field, data[n:]
	}
	*c = servedCall{Caller{from[0], from[1]}, fields[0], fields[1], fields[2]}
	return data, nil
}

// memories holds [grains.Served.Memory] in two generations, so that the memory of idle grains is freed.
type memories struct {
	current, previous map[grains.Ref]any
	started           int64 // journal time at which current began
}

func (m *memories) age(now int64) {
	if now-m.started >= grains.ServedMemory.Microseconds() {
		m.current, m.previous, m.started = nil, m.current, now
	}
}

func (m *memories) get(a *activation) any {
	if memory, ok := m.current[a.name]; ok {
		return memory
	}
	return m.previous[a.name]
}

func (m *memories) put(a *activation, memory any) {
	if m.current == nil {
		m.current = map[grains.Ref]any{}
	}
	m.current[a.name] = memory
}

func (m *memories) forget(name grains.Ref) {
	delete(m.current, name)
	delete(m.previous, name)
}

func (s *Shard) serve(c *Call, fx *Effects) error {
	calls, err := s.checkCalls(c.Request)
	if err != nil {
		return err
	}
	s.memories.age(s.journal.time)
	c.Response = make([]byte, 0, 64*calls)
	var call servedCall
	var served grains.Served
	for rest := c.Request; len(rest) > 0 && len(c.Response) < maxServedBytes; {
		rest, _ = call.decode(rest) // it was checked
		response, ok := s.serveOne(call, &served, fx)
		if !ok {
			c.Response = append(c.Response, 0)
			continue
		}
		c.Response = protowire.AppendVarint(c.Response, uint64(1+len(response)))
		c.Response = append(append(c.Response, 1), response...)
	}
	return nil
}

// checkCalls counts the calls of a request. It fails unless the shard can serve all.
func (s *Shard) checkCalls(request []byte) (calls int, err error) {
	var call servedCall
	for ; len(request) > 0; calls++ {
		request, err = call.decode(request)
		if err != nil {
			return 0, failf(LogicMissing, "the leader cannot decode the calls: %w", err)
		}
		if s.gave(string(call.kind), call.key) {
			return 0, failf(Moved, errGave)
		}
	}
	return calls, nil
}

// serveOne overwrites served, which the calls of a request share.
func (s *Shard) serveOne(call servedCall, served *grains.Served, fx *Effects) (response []byte, ok bool) {
	kind, ok := s.cfg.Catalog.Kind(string(call.kind))
	if !ok || s.deposed(call.from) {
		return nil, false
	}
	a, err := s.activate(kind, string(call.key))
	if err != nil {
		return nil, false
	}
	s.residents.touch(a)
	*served = s.servedOf(a)
	before := s.expectUndo(a)
	response, err = kind.Serve(served, a.state, call.request)
	s.memories.put(a, served.Memory)
	if err != nil {
		s.reportPanic(a, "Serve", err, fx)
	}
	undoErr := s.undo(a, before, fx)
	return response, err == nil && undoErr == nil
}

func (s *Shard) servedOf(a *activation) grains.Served {
	return grains.Served{Seq: a.seq, Time: time.UnixMicro(a.time), Now: time.UnixMicro(s.journal.time),
		Memory: s.memories.get(a)}
}

// Repeats reports whether a batch's event would be answered as a duplicate, a conflict or moved, without a turn.
func (s *Shard) Repeats(now int64, b *Batch, i int) bool {
	e := &b.Events[i]
	if s.gave(e.Kind.Name, []byte(e.Key)) { // only its new shard knows whether it is stored
		return true
	}
	if b.Link != nil {
		p, err := s.producer(b.Link.Producer)
		return err == nil && e.Sequence <= p.Watermark
	} else if e.ID == "" {
		return false
	}
	_, known, _ := s.known(now, s.idHash(e.Kind.Name, e.Key, e.Source, e.ID), e.Kind)
	return known
}

// Running returns the version of a kind that runs new turns. It never falls while the shard leads.
func (s *Shard) Running(kind *grains.Definition) *grains.Definition { return s.running(kind) }

// JournalTime returns the time that a turn would have at a reading of the node's clock.
func (s *Shard) JournalTime(now int64) int64 { return s.clock(now) }
