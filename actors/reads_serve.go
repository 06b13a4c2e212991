package actors

import (
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/granary-dev/granary/grains"
)

// ServeMethod is the [Call] that runs [grains.Kind.Serve] for several grains of a shard. Its request is made with
// [AppendServed], and its response is read with [ConsumeServed]. It is answered at once, without waiting for a commit
// or confirming leadership. The response may end early. The calls of a deposed leader fail.
const ServeMethod = "granary.lookup.v1/Serve"

// maxServedBytes is the size after which a response ends.
const maxServedBytes = 1 << 20

// server answers the calls of [ServeMethod]. It undoes any change that a call makes to a state.
type server struct {
	*core
	cache *grainCache
	turns *turns
}

// Caller is the shard leader that makes a call.
type Caller struct{ Shard, Term uint64 }

// Caller identifies this leader in its calls.
func (s *Shard) Caller() Caller { return Caller{s.cfg.Shard, s.term} }

// deposed reports whether a caller is known to have a successor. Its [Shard.Repeats] misses the successor's events.
func (s *server) deposed(c Caller) bool {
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

func (s *server) serve(c *Call, fx *Effects) error {
	calls, err := s.checkCalls(c.Request)
	if err != nil {
		return err
	}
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
func (s *server) checkCalls(request []byte) (calls int, err error) {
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
func (s *server) serveOne(call servedCall, served *grains.Served, fx *Effects) (response []byte, ok bool) {
	kind, ok := s.cfg.Catalog.Kind(string(call.kind))
	if !ok || s.deposed(call.from) {
		return nil, false
	}
	a, err := s.cache.activate(kind, string(call.key))
	if err != nil {
		return nil, false
	}
	s.cache.residents.touch(a)
	*served = s.cache.servedOf(a)
	before := s.turns.expectUndo(a)
	response, err = kind.Serve(served, a.state, call.request)
	s.cache.noteCall(a, served)
	if err != nil {
		s.turns.reportPanic(a, "Serve", err, fx)
	}
	undoErr := s.turns.undo(a, before, fx)
	return response, err == nil && undoErr == nil
}
