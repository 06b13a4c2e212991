package replay

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/runtime/rerun"
	"github.com/granary-dev/granary/grains/runtime/undo"
	"github.com/granary-dev/granary/internal/entry"
)

// fold replays one range.
type fold struct {
	*Options
	Range
	source Source
	states stateSource // may be nil
	watch  rerun.Watch
	runner rerun.Run
	index  atomic.Uint64
	events *atomic.Uint64

	grains    map[string]*grain
	report    *Report
	examples  [Gap + 1]int // in the report
	record    entry.Record
	effects   []entry.Effect
	keys, buf []byte
}

// grain has its own counts until the end, because a deletion withdraws them.
type grain struct {
	key  string
	seq  uint64
	time int64
	// state is computed by new logic. It is nil after a failure, and from a gap to the next snapshot.
	state proto.Message
	undo  *undo.Log // nil if the kind needs none
	recorded
	Counts
	differences Differences
	ledger      ledger
}

func newFold(o *Options, source Source, r Range, events *atomic.Uint64) *fold {
	f := &fold{Options: o, Range: r, source: source, events: events, report: newReport(o)}
	f.states, _ = source.(stateSource)
	f.runner = f.watch.Run
	return f
}

func (f *fold) run(ctx context.Context) error {
	f.grains = map[string]*grain{}
	coverage, err := f.source.Read(ctx, f.Kind.Name, f.Range, func(r *entry.Reader) error {
		return cmp.Or(f.takeEntry(r), ctx.Err())
	})
	if err == nil {
		err = f.finish(ctx)
	}
	if err != nil {
		return &ShardError{f.Shard, err}
	}
	f.report.cover(f.Shard, coverage)
	f.index.Store(max(f.End, 1))
	// The record aliases its entry, and the runner keeps the buffers of its largest turn.
	f.grains, f.buf, f.record, f.effects, f.watch.Runner = nil, nil, entry.Record{}, nil, grains.Runner{}
	return nil
}

func (f *fold) takeEntry(r *entry.Reader) error {
	for events := uint64(0); ; {
		more, err := r.NextOf(f.Kind.Name, &f.record)
		if err != nil {
			return fmt.Errorf("index %d: %w", r.Header.Index, err)
		}
		if !more {
			f.index.Store(r.Header.Index)
			f.events.Add(events)
			return nil
		}
		if g := f.grainOf(&f.record); g != nil {
			before := g.Events
			f.take(g, r.Header.Lineage, &f.record)
			events += g.Events - before
		}
	}
}

// grainOf returns nil for a record that is not part of the history of a grain in the range.
func (f *fold) grainOf(r *entry.Record) *grain {
	if !r.Type.Numbered() && r.Type != entry.Snapshot && r.Type != entry.CompactionMark {
		return nil
	}
	g := f.grains[string(r.Key)]
	// Erasure may have removed the tombstone before a new seq 1.
	if g != nil && (r.Type == entry.Tombstone || r.Seq == 1 && r.Type.Numbered()) {
		f.forget(g)
		g = nil
	}
	if g == nil && r.Type != entry.Tombstone && f.contains(routing.Hash(r.Kind, r.Key)) {
		g = &grain{key: string(r.Key), recorded: recorded{known: true}}
		if !f.readsAssessments() {
			g.state = f.Kind.NewState()
		}
		if undo.Needed(f.Kind) {
			g.undo = &undo.Log{}
		}
		f.grains[g.key] = g
	}
	return g
}

// forget leaves a deleted grain out, so that the result is the same before and after its erasure.
func (f *fold) forget(g *grain) {
	delete(f.grains, g.key)
	name := f.name(g)
	f.report.Examples = slices.DeleteFunc(f.report.Examples, func(e Example) bool {
		if e.Grain == name {
			f.examples[e.Category]--
		}
		return e.Grain == name
	})
}

func (f *fold) name(g *grain) string { return f.Kind.Name + "/" + g.key }

func (f *fold) take(g *grain, lineage uint64, r *entry.Record) {
	missing := r.Seq // a snapshot or the placeholder of an expired record
	if r.Type.Numbered() {
		missing--
	}
	if missing > g.seq {
		f.gap(g, missing, r.Time)
	}
	if r.Seq > g.seq {
		g.seq, g.time = r.Seq, r.Time
	}
	switch {
	case f.readsAssessments():
		if err := f.reassess(g, r); err != nil {
			f.fail(g, fmt.Errorf("seq %d: %w", r.Seq, err))
		}
	case r.Type == entry.Snapshot:
		f.snapshot(g, r)
	case r.Type == entry.Replacement:
		g.replace(r)
	case !rerun.IsEvent(r):
	case g.state == nil:
		g.SkippedEvents++
	case f.Policy != nil:
		f.rescore(g, lineage, r)
	default:
		f.turn(g, lineage, r)
	}
}

func (f *fold) turn(g *grain, lineage uint64, r *entry.Record) {
	f.followRecorded(g, lineage, r)
	out, err := rerun.Apply(f.runner, f.Kind, g.state, g.undo, lineage, r)
	if err != nil {
		f.fail(g, err)
		return
	}
	g.Events++
	f.compareTurn(g, r, out)
}

func (f *fold) gap(g *grain, through uint64, at int64) {
	if g.IncompleteGrains == 0 {
		if e := f.example(g, Subject{Category: Gap}); e != nil {
			e.Seq, e.Time = g.seq+1, time.UnixMicro(at).UTC()
			e.Note = fmt.Sprintf("the records from seq %d to %d have expired or are missing", g.seq+1, through)
		}
	}
	if g.IncompleteGrains = 1; !f.Kind.Stateless() {
		g.state, g.recorded = nil, recorded{}
	}
}

func (f *fold) fail(g *grain, err error) {
	g.state, g.recorded, g.FailedGrains = nil, recorded{}, 1
	if e := f.example(g, Subject{Category: Failure}); e != nil {
		e.Note = err.Error()
	}
}

// example adds an example at the grain's last record, for the caller to fill in. It returns nil if there are enough.
func (f *fold) example(g *grain, s Subject) *Example {
	if f.examples[s.Category] >= f.Examples {
		return nil
	}
	f.examples[s.Category]++
	all := &f.report.Examples
	*all = append(*all, Example{Subject: s, Grain: f.name(g), Seq: g.seq, Time: time.UnixMicro(g.time).UTC()})
	return &(*all)[len(*all)-1]
}

func (f *fold) finish(ctx context.Context) error {
	all := make([]*grain, 0, len(f.grains))
	for _, key := range slices.Sorted(maps.Keys(f.grains)) {
		all = append(all, f.grains[key])
	}
	if f.Policy == nil {
		if err := f.compareStates(ctx, all); err != nil {
			return err
		}
	}
	for _, g := range all {
		if g.Grains = 1; !f.inPart(f.Kind.Name, g.key) { // a backtest read it for the part's accounts
			g.Counts = Counts{DifferingEvents: g.DifferingEvents}
		}
		f.report.Counts.Add(g.Counts)
		for _, d := range g.differences {
			f.report.Differences.add(d)
		}
		if f.Policy != nil {
			f.report.Backtest.Add(&g.ledger.Backtest)
			f.report.transactions.merge(g.ledger.transactions)
		}
	}
	return nil
}

func (f *fold) inPart(kind, key string) bool {
	return f.Part.N <= 1 || f.Part.Hashes().contains(routing.Hash(kind, []byte(key)))
}
