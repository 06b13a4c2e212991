// Package rebuild rebuilds the live states of a kind from its history, for `granary kind rebuild`.
//
// It takes one range of grain hashes at a time: it folds the range's journal on this node, then gives the states to the
// shard's leader, which adds the newest records and journals the replacements between two turns.
//
// Invariant: a replaced state is the fold of all of the grain's events, and no effect is repeated.
package rebuild

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/runtime/rerun"
	"github.com/granary-dev/granary/grains/runtime/undo"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
)

const (
	defaultMemory = 256 << 20
	// A state takes about grainOverhead plus stateFactor times its encoded size.
	grainOverhead = 512
	stateFactor   = 4
	// maxRounds bounds the attempts to catch up with grains that keep getting events.
	maxRounds   = 20
	maxFailures = 10
)

// Rebuild is one run.
type Rebuild struct {
	Cluster *scan.Cluster
	// Kind is the active version.
	Kind *grains.Definition
	// Memory bounds the states that are held at once; a range that needs more is halved. The default is 256 MiB.
	Memory int64
	// Report receives the progress, which it must not keep.
	Report func(*v1.RebuildKindResponse)
	// Watch lets the caller notice a handler that hangs.
	Watch rerun.Watch

	progress v1.RebuildKindResponse

	// The current range.
	first   uint64
	records *scan.Records
	grains  map[string]*grain
	bytes   int64 // at least the memory of grains
}

type grain struct {
	hash       uint64
	seq, index uint64
	state      proto.Message
	undo       undo.Log
	err        error
}

// Expired is the refusal of a kind whose history is incomplete.
func Expired(kind, detail string) *answer.Refusal {
	return &answer.Refusal{Code: codes.OutOfRange, Reason: answer.HistoryExpired,
		Message: fmt.Sprintf("cannot rebuild %s without its full history: %s", kind, detail)}
}

func (r *Rebuild) token(hash uint64) string {
	return fmt.Sprintf("%s-%d-%016x", r.Kind.Name, r.Kind.Version, hash)
}

// Run rebuilds the grains that a resume token, which may be empty, has not covered.
func (r *Rebuild) Run(ctx context.Context, resume string) error {
	if resume != "" {
		_, _ = fmt.Sscanf(resume[max(0, len(resume)-16):], "%x", &r.first)
		if resume != r.token(r.first) {
			return answer.Invalid(answer.InvalidPosition, "resume_token", "it is not from a rebuild of %s by version %d",
				r.Kind.Name, r.Kind.Version)
		}
	}
	if err := r.checkHistory(ctx); err != nil {
		return err
	}
	r.progress.Version = r.Kind.Version
	for {
		if r.progress.Progress = float64(r.first) / math.MaxUint64; r.progress.Failed == 0 {
			r.progress.ResumeToken = r.token(r.first)
		}
		r.Report(&r.progress)
		if err := r.rebuildRange(ctx); err != nil {
			return err
		}
		if r.first = r.records.LastHash() + 1; r.first == 0 {
			r.progress.Progress = 1
			r.Report(&r.progress)
			return nil
		}
	}
}

// checkHistory asks every shard before anything changes.
func (r *Rebuild) checkHistory(ctx context.Context) error {
	table := r.Cluster.Router.Table()
	for shard := range uint64(table.Len()) {
		first, _ := table.Range(shard + 1)
		var tail *actors.Tail
		if err := r.Cluster.Read(ctx, first, func() *actors.Read {
			tail = &actors.Tail{Filter: routing.Filter{Kind: r.Kind.Name}}
			return &actors.Read{Tail: tail}
		}); err != nil {
			return err
		}
		if tail.Expired != 0 {
			return Expired(r.Kind.Name, fmt.Sprintf("retention has removed records from shard %d", shard+1))
		}
		if err := r.Cluster.CheckGaps(ctx, scan.Request{Name: r.Kind.Name}, first); err != nil {
			if answer.Of(err).Reason == answer.HistoryExpired {
				return Expired(r.Kind.Name, fmt.Sprintf("a segment of shard %d was abandoned", shard+1))
			}
			return err
		}
	}
	return nil
}

func (r *Rebuild) rebuildRange(ctx context.Context) error {
	r.records, r.grains, r.bytes = r.Cluster.Records(r.Kind.Name, r.Kind.Version, r.first), map[string]*grain{}, 0
	for round := range maxRounds {
		if err := r.fold(ctx, round == 0); err != nil {
			return err
		}
		if err := r.store(ctx); err != nil || len(r.grains) == 0 {
			return err
		}
	}
	for key := range r.grains {
		r.fail(key, "it gets events faster than they can be replayed")
	}
	return nil
}

// fold reads to the end of the journal. Grains that appear after the first round have only run the active version.
func (r *Rebuild) fold(ctx context.Context, discover bool) error {
	var record entry.Record
	for done := false; !done; r.Report(&r.progress) {
		last := r.records.LastHash()
		page, end, err := r.records.Next(ctx)
		if err != nil {
			return err
		}
		if done = end; r.records.LastHash() != last {
			r.dropOutsideRange()
		}
		for range page.Count {
			if _, err := page.Next(&record); err != nil {
				return err
			}
			if err := cmp.Or(r.apply(&record, discover), ctx.Err()); err != nil {
				return err
			}
		}
		r.limitMemory()
	}
	return nil
}

func (r *Rebuild) apply(record *entry.Record, discover bool) error {
	g := r.grains[string(record.Key)]
	switch {
	case record.Type == entry.Tombstone:
		delete(r.grains, string(record.Key))
		return nil
	case g == nil && !discover:
		return nil
	case record.Seq == 1:
		g = &grain{hash: persistence.GrainHash("", r.Kind.Name, record.Key), state: r.Kind.NewState()}
		r.grains[string(record.Key)], r.bytes = g, r.bytes+grainOverhead
	case g == nil || record.Seq != g.seq+1:
		return Expired(r.Kind.Name, fmt.Sprintf("%s/%s lacks seq %d", r.Kind.Name, record.Key, record.Seq-1))
	}
	if g.seq, g.index = record.Seq, record.Cause.Index; g.err == nil && rerun.IsEvent(record) {
		_, g.err = rerun.Apply(r.Watch.Run, r.Kind, g.state, &g.undo, record.Cause.Lineage, record)
		r.bytes += r.memoryFactor() * int64(64+len(record.Payload))
		r.progress.Events++
	}
	return nil
}

// memoryFactor is the memory of a state and its undo log, as a multiple of the encoded size.
func (r *Rebuild) memoryFactor() int64 {
	if undo.Needed(r.Kind) {
		return 2*stateFactor + undo.LogRatio
	}
	return stateFactor
}

func (r *Rebuild) dropOutsideRange() {
	maps.DeleteFunc(r.grains, func(_ string, g *grain) bool { return g.hash > r.records.LastHash() })
}

// limitMemory leaves the upper half of the range to a later pass while the states are too large.
func (r *Rebuild) limitMemory() {
	limit := cmp.Or(r.Memory, defaultMemory)
	if r.bytes <= limit {
		return
	}
	for {
		r.bytes = 0
		for _, g := range r.grains {
			r.bytes += grainOverhead + r.memoryFactor()*r.Kind.StateSize(g.state)
		}
		if r.bytes <= limit*3/4 || len(r.grains) <= 1 || r.records.LastHash() == r.first {
			return
		}
		r.records.Narrow(r.first + (r.records.LastHash()-r.first)/2)
		r.dropOutsideRange()
	}
}

func (r *Rebuild) fail(key, reason string) {
	delete(r.grains, key)
	if r.progress.Failed++; len(r.progress.Failures) < maxFailures {
		r.progress.Failures = append(r.progress.Failures,
			&v1.RebuildFailure{Grain: r.Kind.Name + "/" + key, Reason: answer.Text(reason, 1024)})
	}
}
