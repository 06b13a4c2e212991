package actors_test

import (
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/persistence"
)

var floorSeeds = flag.Int("floor.seeds", 8, "number of runs of TestTruncationIsInvisible")

// twinCatalog has a book that can also answer much later, and delete itself.
func twinCatalog(version int, keepPrevious bool, seed uint64) *grains.Catalog {
	type text = *wrapperspb.StringValue
	handlers := func(version int) grains.Handlers[text] {
		return grains.Handlers[text]{grains.On(func(t *grains.Turn, s, e text) error {
			switch e.GetValue() {
			case "later":
				t.After(8*time.Second, wrapperspb.String("answer:"+t.Defer()+":late"))
			case "delete":
				t.Delete()
			}
			return bookTurn(version, t, s, e)
		})}
	}
	kind := grains.Kind[text]{Name: "book", Version: uint32(version), SnapshotEvery: 6, Handlers: handlers(version)}
	kind.OneEvent, kind.RarelyUsed = seed%2 == 1, seed%4 >= 2
	if keepPrevious {
		kind.Earlier = []grains.Logic[text]{{Version: uint32(version - 1), Handlers: handlers(version - 1)}}
	}
	catalog, err := grains.NewCatalog(kind.MustDefine())
	if err != nil {
		panic(err)
	}
	return catalog
}

// twinEvent has either an id or a sequence.
type twinEvent struct {
	key, words, id string
	sequence       uint64
}

// twins drives a shard that truncates, crashes and moves, and one that does none of that.
type twins struct {
	t                 *testing.T
	rng               *rand.Rand
	plain, truncating *twin
	asked, produced   []twinEvent
	epoch, sequence   uint64
	version           int
	seed              uint64
}

func TestTruncationIsInvisible(t *testing.T) {
	base := newWorld(t, 1, 1, 1)
	defer base.close()
	for seed := range uint64(*floorSeeds) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			open := func() *twin {
				w := &twin{t: t, rng: rand.New(rand.NewPCG(seed, 1)), system: base.system, now: base.now, id: 1,
					catalog: twinCatalog(1, false, seed), fs: vfs.NewCrashableMem()}
				w.powerCut()
				t.Cleanup(func() { w.must(w.store.Close()) })
				return w
			}
			p := &twins{t: t, rng: rand.New(rand.NewPCG(seed, 0)), plain: open(), truncating: open(), version: 1,
				seed: seed}
			for step := range 300 {
				if half := seed % 3; step == 200 && half != 0 {
					p.both(func(w *twin) string { w.split(half); return "" })
					p.produced = nil
				}
				p.both(func(w *twin) string { w.now += 1000; return "" }) // a deletion moves journal time ahead
				p.disturb()
				p.request()
			}
			p.finish()
		})
	}
}

func (p *twins) both(do func(*twin) string) {
	p.t.Helper()
	if want, got := do(p.plain), do(p.truncating); got != want {
		p.t.Fatalf("with truncation:\n%s\nwithout:\n%s", got, want)
	}
}

func (p *twins) disturb() {
	w := p.truncating
	switch n := p.rng.IntN(100); {
	case n < 15:
		w.run(sealing(w.index.Archive.Manifest(), w.shard.Applied()-p.rng.Uint64N(8)))
	case n < 30:
		w.run(actors.Truncate{Index: w.shard.Applied() - p.rng.Uint64N(30)})
	case n < 35:
		w.restart()
	case n < 37:
		w.powerCut()
	case n < 38:
		w.move()
	case n < 40 && !w.index.Splits.Divided():
		w.copyForSplit()
	case n < 70: // the next request meets uncommitted snapshots and floor records
		w.must(w.shard.Step(w.now, actors.Idle{}, &w.fx))
	}
}

// key is skewed, so that some grains stay idle for long.
func (p *twins) key() string { return fmt.Sprint("g", p.rng.IntN(1+p.rng.IntN(12))) }

func (p *twins) event() twinEvent {
	n := p.rng.IntN(20)
	words := []string{"+a", "+b", "now", "!no", "fail", "needs:b", "later", "later", "delete", fmt.Sprint("reply:", n),
		"defer2:" + p.key(), ">" + p.key() + ":from", ">gone/x:+a", fmt.Sprintf("in:%d000:+r%d", n, n),
		"every:30000:+e", fmt.Sprintf("cancel:%d.0", n)}
	return twinEvent{key: p.key(), words: words[p.rng.IntN(len(words))]}
}

func (p *twins) request() {
	switch n := p.rng.IntN(100); {
	case n < 30 || len(p.asked) == 0:
		e := p.event()
		e.id = fmt.Sprint(len(p.asked))
		p.asked = append(p.asked, e)
		p.publish(e)
	case n < 50:
		p.publish(p.asked[p.rng.IntN(len(p.asked))])
	case n < 62:
		p.produce()
	case n < 72:
		p.wait(3 * time.Second)
	case n < 74:
		p.produced = nil // the reasons in a producer's results expire with the ids
		p.wait(7 * time.Hour)
	case n < 75:
		p.migrate()
	case n < 82:
		pick, retry := p.rng.Int(), p.rng.IntN(2) == 0
		p.both(func(w *twin) string { return w.resolve(pick, retry) })
	case n < 87:
		p.both((*twin).listings)
	default:
		key := p.key()
		p.both(func(w *twin) string { return w.state(key) })
	}
}

func (p *twins) wait(d time.Duration) {
	p.both(func(w *twin) string {
		w.now += d.Microseconds()
		w.run(actors.Tick{})
		return ""
	})
}

func (p *twins) migrate() {
	p.version++
	p.both(func(w *twin) string {
		for _, keepPrevious := range []bool{true, false} {
			w.catalog = twinCatalog(p.version, keepPrevious, p.seed)
			w.restart()
		}
		return ""
	})
}

// produce reconnects, repeats recent events, one of them with another body, and adds new ones.
func (p *twins) produce() {
	p.epoch++
	p.produced = p.produced[max(0, len(p.produced)-10):]
	repeated := len(p.produced)
	for len(p.produced) < repeated+4 {
		if e := p.event(); p.plain.route("book", []byte(e.key)) != elsewhere {
			p.sequence++
			e.sequence = p.sequence
			p.produced = append(p.produced, e)
		}
	}
	events := slices.Clone(p.produced)
	if repeated > 0 {
		events[0].words = "+changed"
	}
	p.publish(events...)
}

func (p *twins) publish(events ...twinEvent) {
	p.both(func(w *twin) string {
		b := &actors.Batch{Ask: events[0].sequence == 0}
		if !b.Ask {
			b.Link = &actors.Link{Producer: "p", Epoch: p.epoch}
		}
		for i, e := range events {
			b.Events = append(b.Events, (&world{t: p.t, catalog: w.catalog}).event(e.key, e.words, e.id))
			b.Events[i].Sequence = e.sequence
		}
		w.run(b)
		w.run(actors.GiveUp{Batch: b})
		out := fmt.Sprintln(b.Refused, b.Why)
		for i, r := range b.Results {
			w.checkPosition(r.Position, events[i].key, r.Seq)
			if r.Outcome == actors.Conflict {
				r.Reason = "" // only the log has the name of the original grain
			}
			deleted, err := w.index.Erasures.Through(persistence.AppendGrain(nil, "", "book", events[i].key))
			if w.must(err); r.Duplicate && r.Position.Index <= deleted {
				r.Reason, r.Reply = "", nil // erased together with the log
			}
			out += fmt.Sprintln(events[i], r.Outcome, r.Duplicate, r.Seq, r.Reason, string(r.Reply), r.Deferred)
		}
		return out
	})
}

func (w *twin) state(key string) string {
	kind, _ := w.catalog.Kind("book")
	r := &actors.Read{Get: &actors.Get{Kind: kind, Key: key}}
	w.run(r)
	w.checkPosition(r.Get.Position, key, r.Get.Seq)
	return fmt.Sprintln(key, r.Why, r.Get.Seq, r.Get.Time, string(r.Get.State))
}

func (w *twin) deadLetters() []actors.DeadLetterAt {
	list := &actors.DeadLetters{Limit: 1000}
	if w.run(&actors.Read{DeadLetters: list}); len(list.Found) != w.shard.OpenDeadLetters() {
		w.t.Fatalf("%d dead letters are listed and %d counted", len(list.Found), w.shard.OpenDeadLetters())
	}
	return list.Found
}

func (w *twin) resolve(pick int, retry bool) string {
	open := w.deadLetters()
	if len(open) == 0 {
		return ""
	}
	d := open[pick%len(open)]
	in := &actors.Settle{Kind: d.Kind, Key: d.Key, Seq: d.Seq, Retry: retry}
	w.run(in)
	return fmt.Sprintln(d.Key, d.Seq, in.Why, in.Result.Outcome, in.Result.Seq, in.Result.Reason)
}

func (w *twin) listings() string {
	letters := &actors.DeadLetters{Read: w.deadLetters()}
	reminders := &actors.Reminders{Kind: "book", Limit: 1000, Bytes: 1 << 20}
	list := &actors.List{Kind: "book", Limit: 1000}
	w.run(&actors.Read{DeadLetters: letters}, &actors.Read{Reminders: reminders}, &actors.Read{List: list})
	return fmt.Sprintln(letters.Summaries, reminders.Pending, list.Grains)
}

func (p *twins) finish() {
	w := p.truncating
	for range 2 { // the second round passes the snapshots of the first
		w.rest(sealing(w.index.Archive.Manifest(), w.shard.Applied()))
	}
	w.rest(actors.Truncate{Index: math.MaxUint64})
	if w.index.Truncated() < w.index.Local.LastEvent() || w.index.Splits.NeedsPruning() {
		p.t.Fatalf("truncated to %d of %d; unpruned: %t", w.index.Truncated(), w.index.Local.LastEvent(),
			w.index.Splits.NeedsPruning())
	}
	w.move()
	p.both((*twin).listings)
	for i := range 12 {
		p.both(func(w *twin) string { return w.state(fmt.Sprint("g", i)) })
	}
	if w.id == 1 {
		w.rest(actors.Checkpoint{})
		follower := w.follower()
		defer follower.Close()
		if !slices.Equal(w.digests(w.store), w.digests(follower)) {
			p.t.Fatal("a follower that never truncated would fail the consistency check")
		}
	}
}
