package lookup

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/entry"
)

// Shard is the part of [actors.Shard] that a [Queue] uses.
type Shard interface {
	Retried(*actors.Settle) (entry.Record, bool)
	Repeats(now int64, b *actors.Batch, event int) bool
	Running(*grains.Definition) *grains.Definition
	JournalTime(now int64) int64
	Caller() actors.Caller
}

// need merges an input's lookups of one grain: the strictest of each setting, and the newest event time.
type need struct {
	grains.Lookup
	eventTime int64         // Unix microseconds
	notBefore time.Duration // the earliest start of a read that serves it
	request   []byte        // of its call, if it makes one
	caller    actors.Caller
	// live says that eventTime is the present, and so advances with the clock.
	live bool
}

// maxLiveLag is how far the time of a live event may be from its arrival, in microseconds.
const maxLiveLag = 60_000_000

func (n *need) key() cacheKey {
	return cacheKey{grain: n.Grain, seq: n.Seq, stale: n.Stale, immutable: n.Immutable}
}

func (n *need) part() grains.Part {
	if n.request != nil {
		return grains.Part{Grain: n.Grain, Call: n.Call.ID}
	}
	return n.copyPart()
}

func (n *need) copyPart() grains.Part { return grains.Part{Grain: n.Grain, Seq: n.Seq} }

// callPolicy says what becomes of an event's lookups that have a [grains.Call].
type callPolicy uint8

const (
	makeCalls callPolicy = iota
	// readStates is for a version that is not running yet. The running one may need the state instead.
	readStates
	// skipCalls is for an event that gets no turn, because a call may have an effect.
	skipCalls
)

// origin is what the lookups of one event share.
type origin struct {
	eventTime, arrived int64 // Unix microseconds
	calls              callPolicy
	caller             actors.Caller
}

// chain is a lookup with a Then, and its event.
type chain struct {
	grains.Lookup
	origin
	key   string
	event proto.Message
	// nested says that another Then named it.
	nested bool
}

// collector finds the needs of one input at a time.
type collector struct {
	reader *Reader
	// lastCopy is made once, because each call takes it.
	lastCopy grains.LastCopy
	needs    []need
	index    map[grains.Part]int // into needs
	chains   []chain
	// timeout is the default for the input's lookups.
	timeout time.Duration

	// known are the handlers of the input's types of events, which are few.
	known []knownHandlers
}

type knownHandlers struct {
	kind, event string
	handlers    []handler
}

type handler struct {
	*grains.EventType
	calls callPolicy
}

func readingVersions(catalog *grains.Catalog) map[string][]*grains.Definition {
	if catalog == nil {
		return nil
	}
	reading := map[string][]*grains.Definition{}
	for _, kind := range catalog.Kinds() {
		for _, version := range kind.Versions() {
			if slices.ContainsFunc(version.Events(), reads) {
				reading[kind.Name] = append(reading[kind.Name], version)
			}
		}
	}
	return reading
}

func reads(e *grains.EventType) bool { return e.ValueType() != "" }

// collect sets the needs of an input, and returns the sends that it decoded for that.
func (c *collector) collect(now int64, input any, shard Shard) (decoded []actors.Decoded) {
	c.reset(input)
	arrived, caller := shard.JournalTime(now), shard.Caller()
	from := func(h handler, eventTime int64) origin {
		return origin{cmp.Or(eventTime/1000, now), arrived, h.calls, caller}
	}
	switch in := input.(type) {
	case *actors.Batch:
		for i := range in.Events {
			e := &in.Events[i]
			for _, h := range c.handlersOf(shard, e.Kind.Name, e.Type.Name) {
				msg := e.Message
				if h.Name != e.Type.Name { // renamed between two versions
					msg, _ = h.Decode(e.WireMessage())
				}
				o, lookups := from(h, e.Time), lookupsOf(h, e.Key, msg)
				if slices.ContainsFunc(lookups, mayCall) && shard.Repeats(now, in, i) {
					o.calls = skipCalls
				}
				c.add(lookups, e.Key, msg, o)
			}
		}
	case *actors.Inbound:
		var keys strings.Builder // one allocation for all
		for i := range in.Sends {
			m := &in.Sends[i]
			for _, h := range c.handlersOf(shard, m.Kind, m.Event) {
				msg, err := h.Decode(m.Payload)
				if err != nil || len(m.Token) > 0 { // a dead letter or a reply
					continue
				}
				if decoded == nil {
					decoded = make([]actors.Decoded, len(in.Sends))
					keys.Grow((len(in.Sends) - i) * len(m.Key))
				}
				decoded[i] = actors.Decoded{Type: h.EventType, Message: msg}
				keys.Write(m.Key)
				key := keys.String()[keys.Len()-len(m.Key):]
				c.add(lookupsOf(h, key, msg), key, msg, from(h, m.EventTime))
			}
		}
	case *actors.Settle:
		if !in.Retry || c.reader.reading[in.Kind] == nil {
			break
		}
		if letter, ok := shard.Retried(in); ok {
			for _, h := range c.handlersOf(shard, in.Kind, letter.Event) {
				msg, _ := h.Decode(letter.Payload)
				c.add(lookupsOf(h, in.Key, msg), in.Key, msg, from(h, letter.EventTime))
			}
		}
	}
	return decoded
}

// reset prepares for an input. Flow control lets bulk work queue for about as long as a call waits for a copy, so the
// same timeout would degrade the turns of any fast stream.
func (c *collector) reset(input any) {
	c.timeout = grains.DefaultLookupTimeout
	if b, ok := input.(*actors.Batch); ok && b.Bulk {
		c.timeout = grains.MaxLookupTimeout
	}
	for i := range c.needs {
		delete(c.index, c.needs[i].part()) // clear would take as long as for the largest batch so far
	}
	clear(c.needs)
	clear(c.chains)
	c.needs, c.chains, c.known = c.needs[:0], c.chains[:0], c.known[:0]
}

// follow sets the needs that follow from an input's copies. A grain is read again only if it is required now and got
// no state. The copies must be no older than the last change of the states that name them, which may rely on their
// contents. It returns the chains of the next step.
func (c *collector) follow(chains []chain, copies map[grains.Ref]grains.Copy[proto.Message], changed time.Duration,
) (next []chain) {
	acquired := len(c.needs)
	for i := range chains {
		from := &chains[i]
		for _, l := range from.Further(from.key, from.event, copies[from.Grain]) {
			if from.nested && !l.Immutable {
				continue
			}
			if !from.nested && l.Then != nil {
				next = append(next, chain{l, from.origin, from.key, from.event, true})
			}
			n, ok := c.needOf(l, from.origin)
			held, copied := copies[l.Grain]
			again := n.Required && held.Degraded && held.State == nil
			if again && c.index[n.part()] < acquired {
				delete(c.index, n.part())
			}
			if ok && (again || !copied || !isState(n.part())) {
				n.notBefore = changed
				c.merge(n)
			}
		}
	}
	return next
}

// handlersOf returns the OnRead handlers that may run an event. Versions after the running one count, because one may
// be activated while the event waits.
func (c *collector) handlersOf(shard Shard, kind, event string) []handler {
	for i := range c.known {
		if k := &c.known[i]; k.kind == kind && k.event == event {
			return k.handlers
		}
	}
	c.known = slices.Grow(c.known, 1)[:len(c.known)+1]
	k := &c.known[len(c.known)-1]
	k.kind, k.event, k.handlers = kind, event, k.handlers[:0]
	for _, version := range c.reader.reading[kind] {
		h, ok := version.Event(event)
		if !ok || !reads(h) {
			continue
		}
		newest, _ := c.reader.cfg.Catalog.Kind(kind)
		switch running := shard.Running(newest); {
		case version == running:
			k.handlers = append(k.handlers, handler{h, makeCalls})
		case version.Version > running.Version:
			k.handlers = append(k.handlers, handler{h, readStates})
		}
	}
	return k.handlers
}

// lookupsOf takes nil for an event that could not be decoded.
func lookupsOf(h handler, key string, event proto.Message) []grains.Lookup {
	if event == nil {
		return nil
	}
	return h.Lookups(key, event)
}

func mayCall(l grains.Lookup) bool { return l.Call != nil || l.Then != nil }

func isState(p grains.Part) bool { return p.Seq == 0 && p.Call == 0 }

// add merges the lookups of an event.
func (c *collector) add(lookups []grains.Lookup, key string, event proto.Message, o origin) {
	for _, l := range lookups {
		if n, ok := c.needOf(l, o); ok {
			c.merge(n)
		}
		if l.Then != nil {
			c.chains = append(c.chains, chain{l, o, key, event, false})
		}
	}
}

// needOf returns false for a call that must not be made.
func (c *collector) needOf(l grains.Lookup, o origin) (need, bool) {
	n := need{Lookup: l, eventTime: o.eventTime, caller: o.caller}
	n.Timeout = min(l.Timeout, grains.MaxLookupTimeout)
	if n.Timeout <= 0 {
		n.Timeout = c.timeout
	}
	n.Required = l.Required && o.calls == makeCalls && l.Seq == 0 && l.Call == nil && !l.Prefetch
	if l.IgnoreEventTime {
		n.eventTime = 0
	}
	n.live = n.eventTime != 0 && max(o.arrived-n.eventTime, n.eventTime-o.arrived) <= maxLiveLag
	if l.Call != nil && l.Call.ID != 0 && o.calls == makeCalls {
		n.request = l.Call.EncodeWith(time.UnixMicro(o.arrived), c.lastCopy)
	}
	return n, l.Call == nil || o.calls != skipCalls
}

func (c *collector) merge(add need) {
	i, ok := c.index[add.part()]
	if !ok {
		c.index[add.part()], c.needs = len(c.needs), append(c.needs, add)
		return
	}
	n := &c.needs[i]
	n.MaxAge, n.Timeout, n.Stale = min(n.MaxAge, add.MaxAge), min(n.Timeout, add.Timeout), n.Stale && add.Stale
	n.eventTime, n.notBefore = max(n.eventTime, add.eventTime), max(n.notBefore, add.notBefore)
	n.Immutable, n.Prefetch = n.Immutable && add.Immutable, n.Prefetch && add.Prefetch
	n.Required, n.live = n.Required || add.Required, n.live || add.live
	if add.Then != nil {
		n.Then = add.Then
	}
}
