package lookup

import (
	"cmp"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/persistence/entry"
)

// DeadLetters is the part of [actors.Shard] that finds the event of a retry.
type DeadLetters interface {
	Retried(*actors.Settle) (entry.Record, bool)
}

// need merges an input's lookups of one grain: the strictest of each setting, and the newest event time.
type need struct {
	grains.Lookup
	eventTime int64         // Unix microseconds
	notBefore time.Duration // the earliest start of a read that serves it
}

func (n *need) key() cacheKey { return cacheKey{n.Grain, n.Stale} }

// chain is a lookup with a Then, and its event.
type chain struct {
	need
	key   string
	event proto.Message
}

// collector finds the needs of one input at a time.
type collector struct {
	reader *Reader
	needs  []need
	index  map[grains.Ref]int // into needs
	chains []chain
	// timeout is the default for the input's lookups.
	timeout time.Duration

	// The handlers of the previous event, which most events of a batch share.
	kind, event string
	handlers    []*grains.EventType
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
func (c *collector) collect(now int64, input any, letters DeadLetters) (decoded []actors.Decoded) {
	c.reset(input)
	switch in := input.(type) {
	case *actors.Batch:
		for i := range in.Events {
			e := &in.Events[i]
			for _, h := range c.handlersOf(e.Kind.Name, e.Type.Name) {
				msg := e.Message
				if h.Name != e.Type.Name { // renamed between two versions
					msg, _ = h.Decode(e.Payload)
				}
				c.add(h, e.Key, msg, cmp.Or(e.Time/1000, now))
			}
		}
	case *actors.Inbound:
		for i := range in.Sends {
			m := &in.Sends[i]
			for _, h := range c.handlersOf(m.Kind, m.Event) {
				msg, err := h.Decode(m.Payload)
				if err != nil || len(m.Token) > 0 { // a dead letter or a reply
					continue
				}
				if decoded == nil {
					decoded = make([]actors.Decoded, len(in.Sends))
				}
				decoded[i] = actors.Decoded{Type: h, Message: msg}
				c.add(h, string(m.Key), msg, cmp.Or(m.EventTime/1000, now))
			}
		}
	case *actors.Settle:
		if !in.Retry || c.reader.reading[in.Kind] == nil {
			break
		}
		if letter, ok := letters.Retried(in); ok {
			for _, h := range c.handlersOf(in.Kind, letter.Event) {
				msg, _ := h.Decode(letter.Payload)
				c.add(h, in.Key, msg, cmp.Or(letter.EventTime/1000, now))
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
		delete(c.index, c.needs[i].Grain) // clear would take as long as for the largest batch so far
	}
	clear(c.needs)
	clear(c.chains)
	c.needs, c.chains, c.kind = c.needs[:0], c.chains[:0], ""
}

// follow sets the needs that follow from an input's copies. A grain that has a copy is not read again. The others must
// be no older than the last change of the states that name them, which may rely on their contents.
func (c *collector) follow(chains []chain, copies map[grains.Ref]grains.Copy[proto.Message], changed time.Duration) {
	for i := range chains {
		from := &chains[i]
		for _, l := range from.Further(from.key, from.event, copies[from.Grain]) {
			if _, ok := copies[l.Grain]; !ok {
				c.merge(l, from.eventTime)
				c.needs[c.index[l.Grain]].notBefore = changed
			}
		}
	}
}

// handlersOf returns the OnRead handlers that may run an event. Versions after the active one count, because one may
// be activated while the event waits.
func (c *collector) handlersOf(kind, event string) []*grains.EventType {
	if kind == c.kind && event == c.event {
		return c.handlers
	}
	c.kind, c.event, c.handlers = kind, event, c.handlers[:0]
	for _, version := range c.reader.reading[kind] {
		h, ok := version.Event(event)
		if !ok || !reads(h) {
			continue
		}
		catalog := c.reader.cfg.Catalog
		if newest, _ := catalog.Kind(kind); version == newest || version.Version >= catalog.ActiveVersion(newest) {
			c.handlers = append(c.handlers, h)
		}
	}
	return c.handlers
}

// add merges the lookups of an event, which is nil if it could not be decoded.
func (c *collector) add(h *grains.EventType, key string, event proto.Message, eventTime int64) {
	if event == nil {
		return
	}
	for _, l := range h.Lookups(key, event) {
		if c.merge(l, eventTime); l.Then != nil {
			c.chains = append(c.chains, chain{need{Lookup: l, eventTime: eventTime}, key, event})
		}
	}
}

func (c *collector) merge(l grains.Lookup, eventTime int64) {
	if l.Timeout = min(l.Timeout, grains.MaxLookupTimeout); l.Timeout <= 0 {
		l.Timeout = c.timeout
	}
	if l.IgnoreEventTime {
		eventTime = 0
	}
	i, ok := c.index[l.Grain]
	if !ok {
		c.index[l.Grain], c.needs = len(c.needs), append(c.needs, need{Lookup: l, eventTime: eventTime})
		return
	}
	n := &c.needs[i]
	n.MaxAge, n.Timeout, n.Stale = min(n.MaxAge, l.MaxAge), min(n.Timeout, l.Timeout), n.Stale && l.Stale
	if n.eventTime = max(n.eventTime, eventTime); l.Then != nil {
		n.Then = l.Then
	}
}
