package lookup

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/entry"
	probev1 "github.com/granary-dev/granary/proto/granary/probe/v1"
)

const ms = time.Millisecond

// epoch is the wall clock at the start, in Unix microseconds.
const epoch = 1_700_000_000_000_000

// rig drives one queue with a simulated clock and shards that answer when the test says so. It runs the queue only
// when that is woken, as a replica does.
type rig struct {
	waited  time.Duration // of the last input
	refusal error         // the last one
	t       *testing.T
	kind    *grains.Definition
	reader  *Reader
	queue   *Queue
	table   routing.Table
	active  uint32
	now     time.Duration
	timers  []timer
	woken   bool
	lookups [][]grains.Lookup // by the Value of a Question
	reads   []sentRead
	names   map[any]string
	stepped []string
	letter  entry.Record
}

type timer struct {
	at  time.Duration
	run func()
}

type sentRead struct {
	*actors.Read
	shard uint64
}

// newRig has the kind "k". In version 2 a Question has lookups, and in version 1 it reads the grain "v1".
func newRig(t *testing.T) *rig {
	r := &rig{t: t, table: routing.NewTable(1), names: map[any]string{}, active: 2}
	handlers := func(lookups func(string, *probev1.Question) []grains.Lookup) grains.Handlers[*probev1.Probe] {
		return grains.Handlers[*probev1.Probe]{
			grains.On(func(*grains.Turn, *probev1.Probe, *probev1.Measured) error { return nil }),
			grains.OnRead(lookups,
				func(*grains.Reader, *probev1.Probe, *probev1.Question) (*probev1.Reply, error) { return nil, nil },
				func(*grains.Turn, *probev1.Probe, *probev1.Question, *probev1.Reply) error { return nil }),
		}
	}
	r.kind = grains.Kind[*probev1.Probe]{Name: "k", Version: 2,
		Handlers: handlers(func(_ string, e *probev1.Question) []grains.Lookup { return r.lookups[e.Value] }),
		Earlier: []grains.Logic[*probev1.Probe]{{Version: 1,
			Handlers: handlers(func(string, *probev1.Question) []grains.Lookup { return []grains.Lookup{of("v1", 0)} })}},
	}.MustDefine()
	catalog, err := grains.NewCatalog(r.kind)
	if err != nil {
		t.Fatal(err)
	}
	r.reader = NewReader(Config{Catalog: catalog.WithActive(func(string) uint32 { return r.active }),
		Now:   func() time.Duration { return r.now },
		After: func(d time.Duration, run func()) { r.timers = append(r.timers, timer{r.now + d, run}) }}, r)
	r.queue = r.reader.NewQueue(func() { r.woken = true })
	return r
}

func (r *rig) Table() routing.Table { return r.table }

func (r *rig) Read(shard uint64, read *actors.Read) error {
	r.reads = append(r.reads, sentRead{read, shard})
	return nil
}

func (r *rig) Retried(*actors.Settle) (entry.Record, bool) { return r.letter, true }

func (r *rig) Repeats(_ int64, b *actors.Batch, i int) bool { return b.Events[i].ID == "known" }

func (r *rig) Running(kind *grains.Definition) *grains.Definition { return kind.AtLeast(r.active) }

func (r *rig) JournalTime(now int64) int64 { return now }

func (r *rig) Caller() actors.Caller { return actors.Caller{Shard: 3, Term: 7} }

func of(key string, maxAge time.Duration) grains.Lookup {
	return grains.Lookup{Grain: grains.Ref{Kind: "k", Key: key}, MaxAge: maxAge}
}

// event has a handler that reads only if there are lookups.
func (r *rig) event(key string, lookups ...grains.Lookup) actors.Event {
	var msg proto.Message = &probev1.Measured{}
	if len(lookups) > 0 {
		msg, r.lookups = &probev1.Question{Value: uint64(len(r.lookups))}, append(r.lookups, lookups)
	}
	typ, _ := r.kind.Event(string(proto.MessageName(msg)))
	payload, _ := proto.Marshal(msg)
	return actors.Event{Kind: r.kind, Key: key, Type: typ, Message: msg, Payload: payload}
}

func batch(events ...actors.Event) *actors.Batch { return &actors.Batch{Events: events} }

func sends(lineage uint64, events ...actors.Event) *actors.Inbound {
	in := &actors.Inbound{Lineage: lineage}
	for _, e := range events {
		in.Sends = append(in.Sends,
			actors.Sent{Kind: "k", Key: []byte(e.Key), Event: e.Type.Name, Payload: e.Payload, EventTime: e.Time})
	}
	return in
}

// ask admits one event, for a grain of the same name.
func (r *rig) ask(name string, lookups ...grains.Lookup) {
	r.admit(name, batch(r.event(name, lookups...)))
}

func (r *rig) admit(name string, input any) {
	r.names[input] = name
	if in := r.queue.Admit(epoch+r.now.Microseconds(), input, r); in != nil {
		r.step(in)
	}
	r.woken = true
	r.advance(0)
}

// step notes an input as "name key=seq", with a "?" after a degraded copy.
func (r *rig) step(input any) {
	p, ok := input.(*actors.Prepared)
	if !ok {
		p = &actors.Prepared{Input: input}
	}
	text := r.names[p.Input]
	r.waited = p.Reads.Waited
	byKey := func(a, b grains.Ref) int { return cmp.Compare(a.Key, b.Key) }
	for _, grain := range slices.SortedFunc(maps.Keys(p.Reads.Copies), byKey) {
		c := p.Reads.Copies[grain]
		if state, _ := c.State.(*probev1.Probe); state.GetQuestions() != c.Seq {
			r.t.Errorf("%s: the copy of %v at seq %d has the state %v", text, grain, c.Seq, state)
		}
		if text += fmt.Sprintf(" %s=%d", grain.Key, c.Seq); c.Degraded {
			text += "?"
		}
	}
	var parts []string
	for part, fetched := range p.Reads.Parts {
		result := string(fetched.Response)
		if fetched.Record != nil {
			result = string(fetched.Record.Payload)
		}
		if fetched.Degraded {
			result += "?"
		}
		parts = append(parts, fmt.Sprintf(" %s#%d=%s", part.Grain.Key, part.Seq+part.Call, result))
	}
	slices.Sort(parts)
	r.stepped = append(r.stepped, text+strings.Join(parts, ""))
}

func (r *rig) advance(d time.Duration) {
	for until := r.now + d; ; {
		if r.woken {
			r.woken = false
			for p, err := range r.queue.Ready() {
				if err != nil {
					r.names[p.Input] += " refused"
					r.refusal = err
				}
				r.step(p)
			}
		}
		slices.SortStableFunc(r.timers, func(a, b timer) int { return cmp.Compare(a.at, b.at) })
		if len(r.timers) == 0 || r.timers[0].at > until {
			r.now = until
			return
		}
		next := r.timers[0]
		r.now, r.timers = next.at, r.timers[1:]
		next.run()
	}
}

// take removes the oldest read of a grain.
func (r *rig) take(key string) sentRead {
	r.t.Helper()
	i := slices.IndexFunc(r.reads, func(read sentRead) bool { return read.Get != nil && read.Get.Key == key })
	if i < 0 {
		r.t.Fatalf("at %v: no read of %s", r.now, key)
	}
	read := r.reads[i]
	r.reads = slices.Delete(r.reads, i, i+1)
	return read
}

func (r *rig) answer(key string, seq uint64) sentRead {
	r.t.Helper()
	read := r.take(key)
	r.complete(read, seq)
	return read
}

func (r *rig) complete(read sentRead, seq uint64) {
	if read.Get.Seq = seq; !read.Get.Unchanged() {
		read.Get.State, _ = proto.Marshal(&probev1.Probe{Questions: seq})
	}
	read.Done(read.Read)
	r.advance(0)
}

func (r *rig) fail(key string, outcome actors.Outcome) {
	r.t.Helper()
	read := r.take(key)
	read.Failed = outcome
	read.Done(read.Read)
	r.advance(0)
}

// want checks the inputs that were stepped since the last call, and the number of unanswered reads.
func (r *rig) want(stepped string, reads int) {
	r.t.Helper()
	if got := strings.Join(r.stepped, ", "); got != stepped || len(r.reads) != reads {
		r.t.Fatalf("at %v: stepped %q with %d reads in flight, want %q with %d", r.now, got, len(r.reads), stepped, reads)
	}
	r.stepped = nil
}
