package importer

import (
	"context"
	"errors"
	"iter"
	"math/big"
	"path"

	"github.com/granary-dev/granary/dataset/tabular"
	"github.com/granary-dev/granary/internal/excerpt"
	"github.com/granary-dev/granary/internal/extsort"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// part is one file of a running import. It has its own plan and its own batches in the log, so an import knows the
// rows of an earlier one whichever files that merged.
type part struct {
	Input
	// Options has the file's own Source, File and Reject.
	Options
	plan *plan
	// decided has the earlier decisions that may lack its events.
	decided []*decidedSpan
	report  Report
	// changes is set for the first file of a ranked catalogue, once its rows are compared with the items.
	changes *appv1.FeedChanges
	// summarized counts the published events that the import's summary has.
	summarized int
	// untagged says that an app has stored events without the import's id.
	untagged bool
	// refusedLines is a bit set.
	refusedLines big.Int
	// storedLabels are those that their rows hold, and skippedLabels those that an earlier run has logged.
	storedLabels, skippedLabels labelSet
}

func newPart(f File, o Options) *part {
	o.Source, o.File, o.Reject = f.logScope+o.Source, f.Name, f.Reject
	return &part{Input: f.Input, Options: o, plan: &plan{imports: map[int64]Import{}}}
}

func (p *part) fileName() string { return excerpt.Of(path.Base(p.File)) }

func (p *part) refuse(line int, problem string) error {
	p.report.Refused++
	p.refusedLines.SetBit(&p.refusedLines, line, 1)
	return p.Reject(&tabular.RowError{Line: line, Problem: problem})
}

func (p *part) countPublished(it *item) {
	p.report.Published++
	for _, d := range p.decided {
		if d.misses(it) {
			p.report.Late++
			p.report.LateFor = d.Imported
			return
		}
	}
}

// step is an event with what to do about it.
type step struct {
	item
	decision
}

func (p *part) steps(ctx context.Context) iter.Seq2[step, error] {
	return func(yield func(step, error) bool) {
		next, stop := iter.Pull2(p.plan.decisions.All())
		defer stop()
		for it, err := range p.items {
			data, planErr, planned := next()
			s := step{it, p.plan.fallback}
			s.part = p
			if !p.offersLabels() {
				s.falseLabels = nil
			}
			err = errors.Join(err, planErr, ctx.Err())
			if r := extsort.Record(data); planned && err == nil {
				index := int(r.NextInt())
				s.action, s.revision, s.causeAt = action(r.NextInt()), r.NextInt(), r.NextInt()
				if s.action == refuseChanged && p.plan.unchanged.Bit(index) == 1 {
					s.action = skip
				}
			}
			if !yield(s, err) {
				return
			}
		}
	}
}

// merge yields the steps of all parts in order of time, and those of equal times in the order of the parts.
func merge(ctx context.Context, parts []*part) iter.Seq2[step, error] {
	if len(parts) == 1 {
		return parts[0].steps(ctx)
	}
	return func(yield func(step, error) bool) {
		next, stop := iter.Pull2(parts[0].steps(ctx))
		defer stop()
		first, firstErr, more := next()
		for other, err := range merge(ctx, parts[1:]) {
			for more && err == nil && (firstErr != nil || !first.at.After(other.at)) {
				if !yield(first, firstErr) {
					return
				}
				first, firstErr, more = next()
			}
			if !yield(other, err) {
				return
			}
		}
		for more && yield(first, firstErr) {
			first, firstErr, more = next()
		}
	}
}
