package ingest

import (
	"context"
	"slices"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/apps/stored/entities"
	"github.com/granary-dev/granary/apps/stored/eventlog"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/internal/auth"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// findRetries reports for each event whether an owner knows its id. A version may refuse what an earlier one accepted,
// for example by requiring a field, but a retry must still get its first result.
func (b *Batch) findRetries(ctx context.Context, events []string, fallbackID func(int) string) ([]bool, error) {
	stored := make([]bool, len(events))
	if !b.loaded.MayRememberEarlierVersion(b.service.Apps.Now().UnixMicro()) {
		return stored, nil
	}
	lenient := &Batch{service: b.service, loaded: b.loaded, declared: b.declared, routed: b.routed, source: b.source}
	var indexes []int
	for i, json := range events {
		if b.declared.CheckStored(json, b.routed) == nil {
			lenient.append(json, fallbackID(i), b.routed.Read(json))
			indexes = append(indexes, i)
		}
	}
	owners := lenient.former
	for n, e := range lenient.events {
		if e.ID != "" && plan.ValidID(e.ID) {
			owners = append(owners, possibleOwner{n, e.Key, e.ID})
		}
	}
	knowing, err := lenient.knowing(ctx, owners)
	for _, o := range knowing {
		stored[indexes[o.event]] = true
	}
	return stored, err
}

// resolveRetries gives each conflict whose values equal those of the stored event that event's result. A shard compares
// only fingerprints, so the stored bytes are sent again.
func (b *Batch) resolveRetries(ctx context.Context) error {
	var retries []int
	var originals []actors.Event
	for i, r := range b.results {
		if r.Outcome != actors.Conflict || r.Seq == 0 {
			continue
		}
		original, same, err := b.original(ctx, b.events[i], r.Seq)
		if err != nil {
			return err
		} else if same {
			b.events[i] = original
			retries = append(retries, i)
			originals = append(originals, original)
		}
	}
	b.options.Started = true
	for events := range slices.Chunk(originals, registry.MaxEvents) {
		results, err := b.caller.StartCommit(ctx, events, b.options).Wait(ctx)
		if err != nil {
			return err
		}
		for n, r := range results {
			b.results[retries[n]] = r
		}
		b.running = append(b.running, retries[:len(results)]...)
		retries = retries[len(results):]
	}
	return nil
}

// original returns an event with the body that its owner has stored at a seq, and whether the two are equal.
func (b *Batch) original(ctx context.Context, e actors.Event, seq uint64) (_ actors.Event, same bool, _ error) {
	stored, payload, err := b.storedEvent(ctx, e, seq)
	if stored == nil {
		return e, false, err
	}
	sent := &pb.Event{}
	err = sent.UnmarshalVT(e.Payload)
	if err != nil {
		return e, false, err
	}
	e.Message, e.Payload = stored.Event, payload
	_, _, fault := b.check(sent.Json)
	if fault == nil && b.equal(sent.Json, stored.Json) {
		return e, true, nil
	}
	// The version that stored it may have accepted values that are refused today, or dropped members that are kept.
	earlier, err := b.declaredAt(ctx, stored.Applied)
	if err != nil || fault == nil && !earlier.StoreDeclared {
		return e, false, err
	}
	sentText, storedText := sent.Json, stored.Json
	if earlier.StoreDeclared {
		sentText, storedText = plan.OnlyDeclared(sentText, earlier), plan.OnlyDeclared(storedText, earlier)
	}
	if fault == nil {
		return e, b.equal(sentText, storedText), nil
	}
	_, fault = earlier.Check(sent.Json, b.service.Apps.Now())
	return e, fault == nil && b.equalIn(earlier, sentText, storedText), nil
}

// equal compares a sent event with one that may have been stored with its undeclared members, with an API key, or
// with a label's time under its other name.
func (b *Batch) equal(sent, stored string) bool {
	stored, _ = b.withLabelTime(auth.RedactKeys(stored))
	return b.equalIn(b.routed, sent, b.storedText(stored))
}

func (b *Batch) equalIn(version *plan.Event, sent, stored string) bool {
	if b.sender != nil {
		return version.EqualFields(sent, stored) || b.sender.SameMessage(sent, stored)
	}
	return version.Equal(sent, stored)
}

// declaredAt returns the event of the version with an apply time, or else of the newest.
func (b *Batch) declaredAt(ctx context.Context, applied int64) (_ *plan.Event, err error) {
	versions := b.loaded.State.History
	i := slices.IndexFunc(versions, func(v *pb.Applied) bool { return v.Time == applied })
	if i < 0 || i == len(versions)-1 {
		return b.declared, nil
	}
	if b.applied == nil {
		b.applied = map[int64]*plan.Event{}
	}
	if b.applied[applied] == nil {
		b.applied[applied], err = b.service.Apps.EventAt(ctx, b.app, b.routed.Name, versions[i].Number)
	}
	return b.applied[applied], err
}

// storedEvent returns the owner's event at a seq and its bytes, or nil if it has expired or was deleted since.
func (b *Batch) storedEvent(ctx context.Context, e actors.Event, seq uint64) (*eventlog.Event, []byte, error) {
	r, err := entities.Record(ctx, b.service.Grains, e.Key, seq)
	if r == nil || r.Event != app.EventType || r.Source != e.Source || string(r.ID) != e.ID {
		return nil, nil, err
	}
	stored, err := eventlog.DecodeRecord(r)
	return stored, r.Payload, err
}

// CommitRanking returns the list that the owner has stored. For a retry, that is the first one.
func (b *Batch) CommitRanking(ctx context.Context) (*appv1.RankResponse, error) {
	b.Start(ctx, b.service.Grains.Router, false)
	res, err := b.outcome(ctx)
	if err != nil {
		return nil, err
	}
	e, found := b.events[0], len(res.Conflicts) == 0
	if len(res.Duplicates) > 0 {
		e, found, err = b.original(ctx, e, b.results[0].Seq)
		if err != nil {
			return nil, err
		} else if !found {
			return nil, answer.Outcome(actors.Conflict, "the list with this id is no longer stored; send a new id")
		}
	}
	stored := e.Message.(*pb.Event).Ranked
	if !found || stored == nil {
		return nil, answer.Outcome(actors.Conflict, "the id was used for another request; send a new one")
	}
	return &appv1.RankResponse{Ranking: stored.Ranking, Duplicate: len(res.Duplicates) > 0}, nil
}
