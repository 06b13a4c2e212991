package actors

import (
	"context"
	"iter"
	"slices"

	"github.com/granary-dev/granary/persistence"
)

// maxPastBytes bounds the records and snapshots that are collected for several past states at once.
const maxPastBytes = 32 << 20

// archivedPast is a walk that continues in the archive.
type archivedPast struct {
	*past
	grain *persistence.ArchivedGrain
}

// size estimates the memory that a walk holds.
func (p *past) size() int {
	n := len(p.snapshot.Payload)
	for i := range p.turns {
		n += len(p.turns[i].Payload) + 1<<10
	}
	return n
}

type pastWalk struct {
	archivedPast
	next func() (persistence.ArchivedRun, error, bool)
	run  persistence.ArchivedRun
	done bool
	held int
}

func (w *pastWalk) advance(ctx context.Context) (err error) {
	if w.done, w.held = w.complete, w.size(); w.done {
		return w.confirm(ctx, w.grain)
	}
	var more bool
	if w.run, err, more = w.next(); more {
		return err
	}
	w.done = true
	return w.conclude(ctx, w.grain)
}

// fetchPasts completes walks side by side, newest block first, so that each block is decoded once. It gives up the
// last walks if memory runs out, and returns how many it completed.
func fetchPasts(ctx context.Context, pasts []archivedPast) (int, error) {
	walks := make([]*pastWalk, len(pasts))
	for i, p := range pasts {
		next, stop := iter.Pull2(p.grain.Runs(ctx, p.moment, true))
		defer stop()
		walks[i] = &pastWalk{archivedPast: p, next: next}
		if err := walks[i].advance(ctx); err != nil {
			return 0, err
		}
	}
	for {
		var newest *pastWalk
		held := 0
		for i, w := range walks {
			if held += w.held; held > maxPastBytes && i > 0 {
				walks = slices.Clip(walks[:i])
				break
			}
			if !w.done && (newest == nil || w.run.Index() > newest.run.Index()) {
				newest = w
			}
		}
		if newest == nil {
			return len(walks), nil
		}
		if len(walks) > 1 && ctx.Err() != nil {
			return 0, ctx.Err()
		}
		if err := visitBlock(ctx, newest.run, walks); err != nil {
			return 0, err
		}
	}
}

func visitBlock(ctx context.Context, run persistence.ArchivedRun, walks []*pastWalk) error {
	block, err := run.Read(ctx)
	for _, w := range walks {
		if err == nil && !w.done && block.Has(w.run) {
			if err = w.grain.Visit(block, w.visit); err == nil {
				err = w.advance(ctx)
			}
		}
	}
	return err
}
