package grainstest

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"slices"
	"sort"
	"strconv"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/runtime/undo"
)

// maxHops stops a cycle of sends.
const maxHops = 64

// T is the part of *testing.T and *rapid.T that a [Cluster] uses.
type T interface {
	Helper()
	Fatalf(format string, args ...any)
}

// Cluster runs grains of several kinds in memory on a simulated clock, which starts with the year 2000. It delivers
// sends and reminders and collects streams. A dead letter fails the test.
type Cluster struct {
	t         T
	catalog   *grains.Catalog
	runner    grains.Runner
	now       int64 // Unix microseconds
	residents map[grains.Ref]*resident
	queue     []delivery
	reminders []grains.Effect // by due time
	streams   map[string][]proto.Message
	token     string // of the reply that Publish waits for
	reply     proto.Message
	down      []string
}

type resident struct {
	kind    *grains.Definition
	state   proto.Message
	seq     uint64
	records map[uint64]*grains.Record
	served  grains.Served
	undo    undo.Log
}

type delivery struct {
	grains.Effect
	from      grains.Ref
	eventTime int64
	hops      int
}

// NewCluster returns an empty cluster of the kinds and those they require.
func NewCluster(t T, kinds ...*grains.Definition) *Cluster {
	t.Helper()
	catalog, err := grains.NewCatalog(kinds...)
	c := &Cluster{
		t: t, catalog: catalog, now: time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC).UnixMicro(),
		residents: map[grains.Ref]*resident{}, streams: map[string][]proto.Message{},
	}
	c.must(err)
	return c
}

// Now returns the journal time.
func (c *Cluster) Now() time.Time { return time.UnixMicro(c.now).UTC() }

// Publish advances the clock to e.Now, or else to e.At, then applies the event to "kind/key" and delivers the sends
// that follow. It returns the direct or deferred reply, if any, or the event's rejection.
func (c *Cluster) Publish(grain string, e Event) (reply proto.Message, rejection error) {
	c.Advance(cmp.Or(e.Now, e.At).Sub(c.Now()))
	payload, err := proto.Marshal(e.Message)
	c.must(err)
	d := delivery{from: e.From}
	d.To, d.Type, d.Payload = c.ref(grain), string(proto.MessageName(e.Message)), payload
	if !e.At.IsZero() {
		d.eventTime = e.At.UnixNano()
	}
	c.token, c.reply = grain+"#"+strconv.FormatUint(c.resident(d.To).seq+1, 10), nil
	out := c.turn(d)
	if out.Reply != nil {
		var a anypb.Any
		c.must(proto.Unmarshal(out.Reply, &a))
		c.reply = c.decode(a.TypeUrl, a.Value)
	} else if event, _ := c.resident(d.To).kind.Event(d.Type); out.Err == nil && event.RepliesWithValue() {
		c.reply = c.decode(event.ValueType(), out.Value)
	}
	c.drain()
	return c.reply, out.Err
}

// Advance moves the clock forward and fires each reminder at its due time.
func (c *Cluster) Advance(d time.Duration) {
	until := c.now + max(d.Microseconds(), 0)
	for len(c.reminders) > 0 && c.reminders[0].Due <= until {
		r := c.reminders[0]
		c.reminders, c.now = c.reminders[1:], r.Due
		if r.Every > 0 {
			r.Due += r.Every
			c.remind(r)
		}
		c.turn(delivery{Effect: r})
		c.drain()
	}
	c.now = until
}

// State returns a copy of the state of "kind/key".
func (c *Cluster) State(grain string) proto.Message {
	return proto.Clone(c.resident(c.ref(grain)).state)
}

// Stream returns all messages published to a stream so far.
func (c *Cluster) Stream(name string) []proto.Message { return slices.Clone(c.streams[name]) }

// Query runs a query on "kind/key". It fails if a [grains.Handler.ReadOnly] query modifies a state.
func (c *Cluster) Query(grain string, query proto.Message) (proto.Message, error) {
	ref := c.ref(grain)
	r := c.resident(ref)
	q, ok := r.kind.Query(string(proto.MessageName(query)))
	if !ok {
		c.t.Fatalf("kind %q has no query %s", ref.Kind, proto.MessageName(query))
	}
	type copied struct {
		ref   grains.Ref
		state proto.Message
	}
	var copies []copied
	read := func(ref grains.Ref) (proto.Message, int, error) {
		state := proto.Clone(c.resident(ref).state)
		copies = append(copies, copied{ref, state})
		return state, proto.Size(state), nil
	}
	view := grains.View{Grain: ref, Seq: r.seq, Now: c.Now()}.WithSource(func(other grains.Ref) grains.PendingRead {
		return func() (proto.Message, int, error) { return read(other) }
	})
	own, _, _ := read(ref)
	reply, err := q.Ask(view, own, query)
	for _, cp := range copies {
		if q.ReadOnly() && !proto.Equal(cp.state, c.resident(cp.ref).state) {
			return nil, fmt.Errorf("query %s is marked ReadOnly, but modified the state of %v", q.Name, cp.ref)
		}
	}
	return reply, err
}

func (c *Cluster) drain() {
	for i := 0; i < len(c.queue); i++ {
		switch d := c.queue[i]; {
		case d.hops > maxHops:
			c.t.Fatalf("%v: the chain of sends exceeds %d hops", d.To, maxHops)
		case d.Token == "":
			c.turn(d)
		case d.Token == c.token && c.reply == nil:
			c.reply = c.decode(d.Type, d.Payload)
		}
	}
	c.queue = c.queue[:0]
}

func (c *Cluster) turn(d delivery) grains.Outcome {
	r := c.resident(d.To)
	event, ok := r.kind.Event(d.Type)
	if !ok {
		c.t.Fatalf("kind %q has no event %s", d.To.Kind, d.Type)
	}
	msg, err := event.Decode(d.Payload)
	c.must(err)
	r.seq++
	in := grains.Input{
		Grain: d.To, Seq: r.seq, Now: c.now, EventTime: d.eventTime, Sender: d.from,
		Seed: uint64(crc32.ChecksumIEEE([]byte(d.To.Key))), Reads: c.read(d.To.Key, msg, event.Lookups(d.To.Key, msg)),
	}
	r.undo.Begin(r.kind, r.state)
	out := c.runner.Run(event, in, r.state, msg)
	if _, rejected := grains.Rejection(out.Err); out.Err != nil && !rejected {
		c.t.Fatalf("%v: %s was dead-lettered: %v", d.To, d.Type, out.Err)
	}
	r.served.Seq, r.served.Time = r.seq, c.Now()
	if out.Err == nil {
		r.records[r.seq] = &grains.Record{Event: d.Type, Payload: d.Payload, Value: slices.Clone(out.Value), Time: c.Now()}
		r.undo.Applied(event, in, d.Payload, out.Value)
	} else {
		changed := c.restore(r)
		if changed && r.kind.ValidatesFirst {
			c.t.Fatalf("%v: %s was rejected (%v), but the state changed, although the kind has ValidatesFirst",
				d.To, d.Type, out.Err)
		}
	}
	for _, e := range out.Effects {
		c.apply(d, e)
	}
	if out.Deleted {
		delete(c.residents, d.To)
		c.reminders = slices.DeleteFunc(c.reminders, func(r grains.Effect) bool { return r.To == d.To })
	}
	return out
}

// restore undoes the last call of a handler, and reports whether that had changed the state.
func (c *Cluster) restore(r *resident) (changed bool) {
	changed, err := r.undo.Restore(new(grains.Runner).Run)
	c.must(err)
	return changed
}

func (c *Cluster) apply(cause delivery, e grains.Effect) {
	e.Payload = slices.Clone(e.Payload) // the runner reuses it
	switch e.Kind {
	case grains.Send:
		c.queue = append(c.queue, delivery{e, cause.To, cmp.Or(cause.eventTime, c.now*1000), cause.hops + 1})
	case grains.Remind:
		e.To = cause.To
		c.remind(e)
	case grains.Cancel:
		c.reminders = slices.DeleteFunc(c.reminders, func(r grains.Effect) bool {
			return r.Timer == e.Timer && r.To == cause.To
		})
	case grains.Publish:
		c.streams[e.Stream] = append(c.streams[e.Stream], c.decode(e.Type, e.Payload))
	case grains.Defer:
	}
}

func (c *Cluster) remind(r grains.Effect) {
	i := sort.Search(len(c.reminders), func(i int) bool { return c.reminders[i].Due > r.Due })
	c.reminders = slices.Insert(c.reminders, i, r)
}

func (c *Cluster) resident(ref grains.Ref) *resident {
	if c.residents[ref] == nil {
		kind, ok := c.catalog.Kind(ref.Kind)
		if !ok {
			c.t.Fatalf("unknown kind %q: pass it to NewCluster", ref.Kind)
		}
		c.residents[ref] = &resident{kind: kind, state: kind.NewState(), records: map[uint64]*grains.Record{}}
	}
	return c.residents[ref]
}

func (c *Cluster) ref(grain string) grains.Ref {
	ref, err := grains.ParseRef(grain)
	c.must(err)
	return ref
}

func (c *Cluster) decode(name string, payload []byte) proto.Message {
	msg, err := (&anypb.Any{TypeUrl: name, Value: payload}).UnmarshalNew()
	c.must(err)
	return msg
}

func (c *Cluster) must(err error) {
	if err != nil {
		c.t.Fatalf("%v", err)
	}
}
