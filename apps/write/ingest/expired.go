package ingest

import (
	"context"
	"fmt"
	"math"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app/plan"
)

// The shards forget an id after [grains.LongIDWindow]. An event is never stored long before its own time, so only one
// with a time that old can repeat a forgotten id. Such an event is looked up in its owner's history.

// idsLast leaves a minute between that lookup and the commit.
const idsLast = grains.LongIDWindow - time.Minute

// idExpired is the reason of [Batch.refuseExpired].
const idExpired = "ID_EXPIRED"

// refuseExpired fails a call that repeats an event whose first result is no longer known. An import finds its own
// repeats, and an actor's retries are recent.
func (b *Batch) refuseExpired(ctx context.Context) error {
	if b.isLoad() || b.header.ImportID != "" || b.sent != nil {
		return nil
	}
	found, err := b.findExpired(ctx, func(e *actors.Event) bool { return e.Source == b.source }) // no batch id
	if len(found) == 0 {
		return err
	}
	const cause = "was stored over 32 days ago, so its result is no longer known"
	r := &answer.Refusal{Code: codes.AlreadyExists, Reason: idExpired}
	for i := range b.events {
		if found[i].Duplicate {
			r.Violations = append(r.Violations, answer.Violation{Field: fmt.Sprintf("events[%d]", i), Description: cause})
		}
	}
	r.Message = fmt.Sprintf("%s %s; send the request again without it", r.Violations[0].Field, cause)
	return r
}

// skipExpired gives the steps that repeat a forgotten id, as after a seek, the results of duplicates.
func (d *delivery) skipExpired(ctx context.Context) error {
	for _, b := range d.batches {
		found, err := b.findExpired(ctx, func(*actors.Event) bool { return b.routed.Parent == "" }) // no timer
		if err != nil {
			return err
		}
		for _, s := range d.steps {
			if s.batch == b && found[s.index].Duplicate {
				*s.result(), s.done = found[s.index], true
			}
		}
	}
	return nil
}

// findExpired returns, by index, the results of the chosen events that repeat a forgotten id.
func (b *Batch) findExpired(ctx context.Context, chosen func(*actors.Event) bool) (map[int]actors.Result, error) {
	horizon := b.service.Apps.Now().Add(-idsLast).UnixMicro()
	if b.loaded.State.Created >= horizon {
		return nil, nil
	}
	var old []actors.Event
	since := int64(math.MaxInt64)
	for i := range b.events {
		e := &b.events[i]
		earliest := e.Time/1000 - plan.MaxAhead.Microseconds()
		if e.ID != "" && e.Time != 0 && earliest < horizon && chosen(e) {
			old, since = append(old, *e), min(since, earliest)
		}
	}
	if len(old) == 0 {
		return nil, nil
	}
	stored, err := b.service.findStored(ctx, old, since)
	if err != nil {
		return nil, err
	}
	found := map[int]actors.Result{}
	for i, e := range b.events {
		r := stored[idOf(e)]
		if !r.Duplicate {
			continue
		}
		repeats, err := b.repeatsExpired(ctx, e, r.Seq, horizon)
		if err != nil {
			return nil, err
		} else if repeats {
			found[i] = r
		}
	}
	return found, nil
}

// repeatsExpired compares an event with its owner's record at a seq. It leaves a recent one to the shard, and ignores
// an imported one, because an undo frees its id.
func (b *Batch) repeatsExpired(ctx context.Context, e actors.Event, seq uint64, horizon int64) (bool, error) {
	stored, _, err := b.storedEvent(ctx, e, seq)
	if stored == nil || stored.Arrived >= horizon || stored.ImportId != "" {
		return false, err
	}
	_, same, err := b.original(ctx, e, seq)
	return same, err
}
