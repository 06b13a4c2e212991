package importer

import (
	"cmp"
	"context"
	"iter"
	"math/big"
	"slices"
	"time"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/extsort"
	importlogv1 "github.com/granary-dev/granary/proto/granary/importlog/v1"
)

type action int64

const (
	publish action = iota
	skip
	refuseChanged
	refuseUncertain
)

// decision is what to do with an event. The revision goes into its id, so that the cluster does not answer a
// correction or a retry with the outcome of an earlier attempt.
type decision struct {
	action   action
	revision int64
	// causeAt is the journal time of the batch because of which the event is refused.
	causeAt int64
}

// plan joins the file's events with the cluster's log, by sorting both on identity and content.
type plan struct {
	joined extsort.Sorter
	// decisions has one record for each event, in order. If it is empty, the fallback applies to all.
	decisions extsort.Sorter
	fallback  decision
	// unchanged has a bit for each event whose declared part was imported before.
	// redeclared has one if it was imported with another declared part. Unless the row was edited, the fields differed.
	unchanged, redeclared big.Int
	// skipped has one for each event that was imported as it is.
	skipped big.Int

	// imports has the import of each batch, by the batch's journal time.
	imports map[int64]Import

	events, logged int
	// checksum covers the file's events, in any order.
	checksum int64
	// expired counts the events last imported before the id window, and importedAt is the latest of those imports.
	expired    int
	importedAt time.Time
}

func (p *plan) close() {
	p.joined.Close()
	p.decisions.Close()
}

func (p *plan) repeatsExpiredImport() bool { return p.events > 0 && p.expired == p.events }

// skipsRedeclared reports whether the app would store other members of a skipped row than it has stored.
func (p *plan) skipsRedeclared() bool { return new(big.Int).And(&p.skipped, &p.redeclared).Sign() != 0 }

func (p *plan) make(ctx context.Context, in Input, o Options) error {
	err := o.readLog(ctx, in.Summary.First, in.Summary.Last, func(from Import, r *importlogv1.Record) error {
		o.Progress("reading earlier imports", p.logged, 0)
		if from.undone() || from.undoing() && o.Force {
			return p.addUndone(from, r.GetBatch())
		}
		return p.addBatch(from, r, o.IDWindow)
	})
	if err != nil {
		return err
	}
	for it, err := range in.items {
		if err == nil && p.logged > 0 {
			err = p.add(entry{it.identity, it.content, int64(p.events), inFile, it.revisable})
		}
		if err == nil && p.logged > 0 && it.declared != 0 {
			err = p.add(entry{^it.identity, it.declared, int64(p.events), declaredInFile, false})
		}
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
		p.checksum += (it.identity | 1) * (it.identity ^ it.content)
		p.events++
		if p.events%(10*batchEvents) == 0 {
			o.Progress("preparing", p.events, 0)
		}
	}
	return p.decide(ctx)
}

func (p *plan) add(e entry) error { return p.joined.Add(e.append(record())) }

func (p *plan) addBatch(from Import, r *importlogv1.Record, window time.Duration) error {
	if from.Undoable() {
		window = grains.LongIDWindow // apps gained it together with the ids of imports
	}
	b, outcome := r.GetBatch(), applied
	p.imports[b.GetStartedAtMicros()] = from
	if b.GetFinished() == nil {
		outcome, window = pending, window/10*9 // the resend has to arrive within the window
	}
	expired := r.GetAgeMicros() > window.Microseconds()
	for i, identity := range b.GetStarted().GetIdentities() {
		e := entry{identity, b.GetStarted().GetContents()[i], b.GetStartedAtMicros(), outcome, expired}
		if _, found := slices.BinarySearch(b.GetFinished().GetRefused(), uint32(i)); found {
			e.origin = refused
		}
		if err := p.add(e); err != nil {
			return err
		}
		p.logged++
	}
	return nil
}

// addUndone adds only an unfinished batch. A later import may have logged its events as its own, when they were
// duplicates.
func (p *plan) addUndone(from Import, b *importlogv1.Batch) error {
	if b.GetFinished() != nil {
		return nil
	}
	for i, identity := range b.GetStarted().GetIdentities() {
		err := p.add(entry{identity, b.GetStarted().GetContents()[i], from.Summary.UndoneAtMicros, undone, false})
		if err != nil {
			return err
		}
		p.logged++
	}
	return nil
}

func (p *plan) decide(ctx context.Context) error {
	// An identity can have any number of versions, so a second pass looks ahead instead of buffering them.
	next, stop := iter.Pull2(versions(&p.joined))
	defer stop()
	ahead, aheadErr, more := next()
	var rivalAt int64
	for v, err := range versions(&p.joined) {
		if more && ahead.identity == v.identity {
			rivalAt = 0
		}
		for ; more && aheadErr == nil && ahead.identity == v.identity; ahead, aheadErr, more = next() {
			if len(ahead.indexes) == 0 {
				rivalAt = max(rivalAt, ahead.appliedAt, ahead.pendingAt)
			}
		}
		if err = cmp.Or(err, aheadErr, ctx.Err()); err != nil {
			return err
		}
		if err := p.note(v, v.decide(rivalAt)); err != nil {
			return err
		}
	}
	return nil
}

func (p *plan) note(v version, d decision) error {
	for _, at := range []int64{v.appliedAt, v.pendingAt} {
		if i := p.imports[at]; at > 0 && len(v.indexes) > 0 && i.undoing() {
			return partlyUndone(i)
		}
	}
	for _, index := range v.indexes {
		if v.declared {
			if d.action == skip && len(v.indexes) <= v.copies {
				p.unchanged.SetBit(&p.unchanged, int(index), 1)
			} else if d.action == refuseChanged {
				p.redeclared.SetBit(&p.redeclared, int(index), 1)
			}
			continue
		}
		if d.action == skip {
			p.skipped.SetBit(&p.skipped, int(index), 1)
		}
		if d.action == skip && v.appliedExpired {
			p.expired++
			p.importedAt = time.UnixMicro(max(p.importedAt.UnixMicro(), v.appliedAt)).UTC()
		}
		if err := p.decisions.Add(record().Int(index).Int(int64(d.action)).Int(d.revision).Int(d.causeAt)); err != nil {
			return err
		}
	}
	return nil
}
