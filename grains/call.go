package grains

import (
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"
)

// Call asks the leader of a grain to run its kind's [Kind.Serve]. Unlike a [Copy], the response is made for one event,
// and its size does not grow with the state. The runtime makes no call for an event whose id it already knows. It may
// repeat a call, and may read the state instead, so the turn must handle both. With a [Lookup.MaxAge], it shares a copy
// once a grain is called often.
type Call struct {
	// ID tells the events apart that call one grain. It must not be 0. Events with the same ID may share a response.
	ID uint64
	// Request takes the journal time at which the event reached its shard. If it returns nil, the state is read.
	Request func(now time.Time) []byte
	// RequestWith, if set, is used instead of Request. It can also use the copies that the node has.
	RequestWith func(now time.Time, last LastCopy) []byte
}

// LastCopy returns the node's last copy of a grain's state, of any age, or nil. The copy must not be modified.
type LastCopy func(Ref) proto.Message

// Served is what [Kind.Serve] sees besides the state. It is valid during the call only.
type Served struct {
	// Seq and Time are those of the grain's last record, which may not be committed yet. Now is the journal time.
	Seq       uint64
	Time, Now time.Time
	// Memory is kept between the calls of one grain, for at least [ServedMemory] after the last. It is not replicated,
	// and is lost when the grain is deleted, leaves memory or gets another leader.
	Memory any
}

// ServedMemory is how long [Served.Memory] outlasts a call.
const ServedMemory = 5 * time.Second

// Serve runs [Kind.Serve]. A panic is returned as [*Panicked].
func (d *Definition) Serve(c *Served, state proto.Message, request []byte) (response []byte, err error) {
	if d.serve == nil {
		return nil, fmt.Errorf("kind %q serves no calls", d.Name)
	}
	defer func() {
		if p := recover(); p != nil {
			err = panicked(p)
		}
	}()
	return d.serve(c, state, request)
}

// Part names the result of a [Lookup] that has a Seq or a Call.
type Part struct {
	Grain     Ref
	Seq, Call uint64
}

// Fetched is the result for a [Part]. Turns share it, so it must not be modified.
type Fetched struct {
	// Record is nil if the grain has no such record, or if it has expired.
	Record *Record
	// Response is that of a call. If the call is degraded, it is the node's last response from the grain, or nil.
	Response []byte
	// Degraded reports that the grain could not be read in time.
	Degraded bool
}

// Record is an applied event in a grain's history.
type Record struct {
	// Event is the full name of the message in Payload.
	Event string
	// Payload and Value are in wire form. Value is that of an [OnRead] handler.
	Payload, Value []byte
	// Time is the journal time.
	Time time.Time
}

// Record returns the result of a lookup with a Seq. The read goes on after a timeout, so a later event with a
// [Lookup.MaxAge] finds the result.
func (r *Reader) Record(grain Ref, seq uint64) Fetched {
	found, ok := r.part(Part{Grain: grain, Seq: seq})
	found.Degraded = found.Degraded || !ok
	return found
}

// Response returns the result of a [Call]. It returns false if none was made; [Other] then has the state.
func (r *Reader) Response(grain Ref, id uint64) (_ Fetched, called bool) {
	return r.part(Part{Grain: grain, Call: id})
}

func (r *Reader) part(p Part) (Fetched, bool) {
	if r.turn.in.Reads == nil {
		return Fetched{}, false
	}
	found, ok := r.turn.in.Reads.Parts[p]
	return found, ok
}

// Encode is [Call.EncodeWith] on a node without copies.
func (c *Call) Encode(now time.Time) []byte {
	return c.EncodeWith(now, func(Ref) proto.Message { return nil })
}

// EncodeWith returns the request, or nil if making it panics.
func (c *Call) EncodeWith(now time.Time, last LastCopy) (request []byte) {
	defer func() { _ = recover() }()
	if c.RequestWith != nil {
		return c.RequestWith(now, last)
	}
	return c.Request(now)
}

// ReplyWithValue makes the value of an [OnRead] handler the reply of each turn that gives no other. The journal then
// stores it once. A duplicate whose record is sealed gets no such reply: the caller must read the history.
func (h Handler[S]) ReplyWithValue() Handler[S] {
	h.valueReplies = true
	return h
}

// RepliesWithValue reports whether the handler has [Handler.ReplyWithValue].
func (e *EventType) RepliesWithValue() bool { return e.valueReplies && e.reads != nil }
