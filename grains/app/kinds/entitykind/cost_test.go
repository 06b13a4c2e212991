package entitykind

import (
	"fmt"
	"io"
	"math/rand/v2"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/kinds/registrykind"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const cardApp = `
app: checkout
events:
  sale: {id: id, time: at, fields: {id: string, at: time, card: string, phone: string, till: string, cents: int}}
entities:
  card:
    key: card
    features:
      n: {count: sale, over: [10m, 1d, 7d]}
      total: {sum: sale.cents, over: [1d, 7d]}
      usual: {avg: sale.cents, over: 30d}
      largest: {max: sale.cents, over: 30d}
      tills: {distinct: sale.till, over: 7d}
  phone: {key: phone, features: {n: {count: sale, over: [10m, 1d]}, cards: {distinct: sale.card, over: 7d}}}
  till: {key: till, stale: 1s, features: {n: {count: sale, over: 1d}, usual: {avg: sale.cents, over: 1d}}}
decide:
  sale:
    entity: card
    rules:
      - {name: fast, when: card.n_10m >= 10, then: decline}
      - {name: shared, when: phone.cards >= 5, then: review}
`

// workload is a seeded stream of sales.
type workload struct {
	name         string
	cards, tills int
	// gap is the event time between two sales, and late the most that one is out of order.
	gap, late time.Duration
}

var (
	rareCards   = workload{name: "rare cards", cards: 1e6, tills: 5, gap: 86 * time.Second}
	fullWindows = workload{name: "full windows", cards: 20, tills: 5, gap: 36 * time.Minute}
	busyKeys    = workload{name: "busy keys", cards: 2, tills: 1, gap: 20 * time.Second, late: time.Minute}
)

func (w workload) sales(n int) []*pb.Event {
	r, sales := rand.New(rand.NewPCG(1, 2)), make([]*pb.Event, n)
	for i := range sales {
		at := time.Unix(1e9, 0).Add(time.Duration(i)*w.gap - time.Duration(r.Int64N(int64(w.late+time.Second))))
		card := r.IntN(w.cards)
		sales[i] = &pb.Event{Type: "sale", Json: fmt.Sprintf(
			`{"id":"s%d","at":%q,"card":"c%d","phone":"p%d","till":"t%d","cents":%d}`,
			i, at.UTC().Format(time.RFC3339Nano), card, card, r.IntN(w.tills), r.IntN(20_000))}
	}
	return sales
}

// pipeline runs the entity kind's part of decisions, with as little of a runtime as possible.
type pipeline struct {
	tb             testing.TB
	sale           *plan.Event
	kind           *grains.Definition
	owners, others grains.Runner
	reads          grains.TurnReads
	entities       map[string]*servedEntity
	now            time.Time
	// trace, if set, gets all bytes that are stored or sent.
	trace io.Writer
}

type servedEntity struct {
	grains.Served
	state pb.Entity
}

func noError[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func newPipeline(tb testing.TB, source string) *pipeline {
	p := &pipeline{tb: tb, entities: map[string]*servedEntity{}, now: time.Unix(4e9, 0)}
	p.kind = Kind.MustDefine()
	appState := &pb.App{}
	apply, _ := registrykind.Kind.MustDefine().Event("Apply")
	out := p.owners.Run(apply, grains.Input{Grain: app.RegistryRef("checkout"), Seq: 1, Now: 1e15}, appState,
		&pb.Apply{Source: source, Spec: noError(spec.Parse(source)), Bounds: []uint64{0, 9}})
	if out.Err != nil {
		tb.Fatal(out.Err)
	}
	p.sale = noError(plan.Of(appState)).Active.Event("sale")
	p.reads.Parts = map[grains.Part]grains.Fetched{}
	p.reads.Copies = map[grains.Ref]grains.Copy[proto.Message]{
		app.RegistryRef("checkout"): {State: appState}, app.ListsRef("checkout"): {State: &pb.Lists{}},
	}
	return p
}

func (p *pipeline) entity(key string) *servedEntity {
	if p.entities[key] == nil {
		p.entities[key] = &servedEntity{}
	}
	return p.entities[key]
}

// decide reads for three sales before it runs their turns, so that entities hold samples.
func (p *pipeline) decide(sales []*pb.Event) {
	var owners [3]string
	for ; len(sales) >= len(owners); sales = sales[len(owners):] {
		p.now = p.now.Add(100 * time.Millisecond)
		clear(p.reads.Parts)
		for i := range owners {
			owners[i] = p.read(sales[i])
		}
		for i, owner := range owners {
			p.store(owner, sales[i])
		}
	}
}

func (p *pipeline) read(sale *pb.Event) (owner string) {
	row, fault := p.sale.Check(sale.Json, p.now)
	if fault != nil {
		p.tb.Fatal(fault)
	}
	owner = p.sale.OwnerKey(row, 0)
	handler, _ := p.kind.Event(app.EventType)
	app := handler.Lookups(owner, sale)[0]
	for _, l := range app.Further(owner, sale, p.reads.Copies[app.Grain]) {
		if l.Call == nil {
			continue
		}
		other, request := p.entity(l.Grain.Key), l.Call.Encode(p.now)
		other.Now = p.now
		response := noError(p.kind.Serve(&other.Served, &other.state, request))
		p.reads.Parts[grains.Part{Grain: l.Grain, Call: l.Call.ID}] = grains.Fetched{Response: response}
		if p.trace != nil {
			fmt.Fprintf(p.trace, "%s %s %s", l.Grain.Key, request, response)
		}
	}
	return owner
}

func (p *pipeline) store(owner string, sale *pb.Event) {
	handler, _ := p.kind.Event(app.EventType)
	for _, e := range p.turn(&p.owners, handler, owner, sale).Effects {
		if e.To.Kind != app.EntityKind {
			continue
		}
		handler, _ = p.kind.Event(e.Type)
		update := noError(handler.Decode(e.Payload))
		handler.Lookups(e.To.Key, update)
		p.turn(&p.others, handler, e.To.Key, update)
	}
}

func (p *pipeline) turn(r *grains.Runner, handler *grains.EventType, key string, event proto.Message) grains.Outcome {
	e := p.entity(key)
	e.Seq, e.Time = e.Seq+1, p.now
	in := grains.Input{Grain: app.EntityRef(key), Seq: e.Seq, Now: p.now.UnixMicro(), Reads: &p.reads, Memory: e.Memory}
	out := r.Run(handler, in, &e.state, event)
	if out.Err != nil {
		p.tb.Fatal(out.Err)
	}
	if p.trace != nil {
		fmt.Fprintf(p.trace, "%s %s", out.Value, e.state.Packed)
		if e.Seq%50 == 1 {
			fmt.Fprintf(p.trace, "%s", noError(e.state.MarshalVT()))
		}
		for _, effect := range out.Effects {
			fmt.Fprintf(p.trace, "%s %s %s", effect.To, effect.Type, effect.Payload)
		}
	}
	return out
}

// The digests are those of release 0.8.0, whose nodes replay the same journals and serve the same requests. Given the
// same values, version 2 has the same states and effects.
func TestDecisionBytesAreStable(t *testing.T) {
	sameDefaults := strings.NewReplacer("events:", "edition: 2\nevents:", "[10m, 1d, 7d]", "[10m, 1d, 7d], ahead: 10m",
		"sale.card, over: 7d", "sale.card, over: 7d, ahead: 7d")
	withTexts := strings.NewReplacer("cards: {distinct", "latest: {last: sale.till}, "+
		"large: {count: sale, where: cents > 9000, over: 1h}, cards: {distinct", "stale: 1s, ", "").Replace(cardApp)
	for _, test := range []struct {
		workload
		source string
		count  int
		want   uint64
	}{
		{rareCards, cardApp, 300, 0x1c97c5bf1fcf2b14},
		{fullWindows, cardApp, 2700, 0xd00ed7c7081e036d},
		{fullWindows, strings.Replace(cardApp, "time: at, ", "", 1), 300, 0xee16f24ca51db8bd},
		{fullWindows, withTexts, 900, 0xd4c6a230421911a6},
		{busyKeys, withTexts, 2400, 0x1b983cc641ad211b},
	} {
		for _, version := range []ownerVersion{closedLoop, notifying} {
			p, digest := newPipeline(t, sameDefaults.Replace(test.source)), xxhash.New()
			p.kind, p.trace = p.kind.AtLeast(uint32(version)), digest
			p.decide(test.sales(test.count))
			if got := digest.Sum64(); got != test.want {
				t.Errorf("%s, version %d: got %#x, want %#x", test.name, version, got, test.want)
			}
		}
	}
}

func TestNewEntitiesAreSmall(t *testing.T) {
	p, sales := newPipeline(t, cardApp), rareCards.sales(3)
	p.decide(sales)
	for key, e := range p.entities {
		if size := len(e.state.Packed); size > 56 && e.Seq == 1 {
			t.Errorf("%s takes %d bytes after one sale", key, size)
		}
	}
}

// warmUp sales fill the windows.
const warmUp = 3000

func TestEntityTurnsAllocateLittle(t *testing.T) {
	info, _ := debug.ReadBuildInfo()
	if slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"}) {
		t.Skip("the race detector empties pools at random")
	}
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))  // each CPU has its own pools
	defer debug.SetGCPercent(debug.SetGCPercent(-1)) // a GC empties them
	const count = 600
	for _, ceiling := range []struct {
		workload
		objects, bytes uint64
	}{{rareCards, 72, 6400}, {fullWindows, 68, 5100}, {busyKeys, 74, 5700}} {
		p, sales := newPipeline(t, strings.Replace(cardApp, ">= 10", ">= 100", 1)), ceiling.sales(warmUp+count)
		p.entities = make(map[string]*servedEntity, 4*len(sales)) // a map grows at moments that depend on its random seed
		p.decide(sales[:warmUp])
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		p.decide(sales[warmUp:])
		runtime.ReadMemStats(&after)
		objects, bytes := (after.Mallocs-before.Mallocs)/count, (after.TotalAlloc-before.TotalAlloc)/count
		t.Logf("%s: %d bytes in %d objects", ceiling.name, bytes, objects)
		if objects > ceiling.objects || bytes > ceiling.bytes {
			t.Errorf("%s: a decision allocates %d bytes in %d objects, want at most %d in %d", ceiling.name, bytes,
				objects, ceiling.bytes, ceiling.objects)
		}
	}
}
