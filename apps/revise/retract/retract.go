// Package retract takes wrong events back from the features and labels that they reached, singly or by import.
package retract

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"unicode/utf8"

	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/apps/stored/entities"
	"github.com/granary-dev/granary/apps/write/barrier"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/eval"
	"github.com/granary-dev/granary/grains/app/kinds/entitykind"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// retractBatch events share a commit. Decisions get their turns between two commits.
const retractBatch = 128

// Service implements RetractionService.
type Service struct {
	Grains  *shardcall.Grains
	Apps    *registry.Registry
	Barrier *barrier.Waiter
}

// RetractEvents is RetractionService.RetractEvents.
func (s *Service) RetractEvents(ctx context.Context, req *appv1.RetractEventsRequest,
) (*appv1.RetractEventsResponse, error) {
	a, err := s.Apps.LoadFresh(ctx, req.App)
	if err != nil {
		return nil, err
	}
	if err := checkRetraction(a, req); err != nil {
		return nil, err
	}
	search, err := s.findByID(ctx, a, a.Event(req.Event), req.Ids, req.Owner)
	if err != nil {
		return nil, err
	}
	if err := search.selectOwner(req.Ids); err != nil {
		return nil, err
	}
	err = s.addRowLabels(ctx, search, req.Ids)
	if err != nil {
		return nil, err
	}
	events := search.events()
	err = (&retractor{Service: s, name: req.App, actorsCorrected: req.ActorsCorrected}).retract(ctx, events)
	if err != nil {
		return nil, err
	}
	res := &appv1.RetractEventsResponse{}
	for i, id := range req.Ids {
		switch found := search.found[id]; {
		case slices.Contains(req.Ids[:i], id):
		case len(found) == 0:
			res.Unknown = append(res.Unknown, id)
		case slices.ContainsFunc(found, func(e *ownedEvent) bool { return e.retractedNow }):
			res.Retracted = append(res.Retracted, id)
		default:
			res.AlreadyRetracted = append(res.AlreadyRetracted, id)
		}
	}
	for _, e := range events {
		if e.retractedNow {
			res.Events++
		}
	}
	names, err := s.actorsOf(ctx, a, events)
	if err != nil {
		return nil, err
	}
	res.Actors, res.MoreActors = firstActors(names)
	inexact, err := s.rebuildKeysOf(ctx, a, withLines(events), entities.MaxReplayed, nil)
	res.IncompleteKeys = uint32(len(inexact))
	if err == nil && search.expired && len(res.Unknown) > 0 {
		return nil, answer.Outcome(actors.Expired, fmt.Sprintf("%d of the ids, such as %q, are unknown or in expired "+
			"history, from which events cannot be retracted; the others are retracted", len(res.Unknown), res.Unknown[0]))
	}
	return res, err
}

func checkRetraction(a *registry.App, req *appv1.RetractEventsRequest) error {
	switch event := a.Event(req.Event); {
	case event == nil:
		return registry.Unknown(answer.UnknownEvent, "event", req.Event, spec.Names(a.Newest().Events))
	case event.ShownBy != "":
		return errRanked()
	case event.Each != "":
		return answer.Invalid(registry.InvalidEvent, "event", "a %s is retracted only with its %s", event.Name, event.Parent)
	case len(req.Ids) == 0 || len(req.Ids) > registry.MaxEvents:
		return answer.Invalid(registry.InvalidEvent, "ids", "has %d ids; give 1 to %d", len(req.Ids), registry.MaxEvents)
	}
	for i, id := range req.Ids {
		if id == "" || !utf8.ValidString(id) || !plan.ValidID(id) {
			return answer.Invalid(registry.InvalidEvent, fmt.Sprintf("ids[%d]", i),
				"must be 1 to %d bytes of UTF-8 without control characters", plan.MaxIDBytes)
		}
	}
	return nil
}

func errRanked() error {
	return answer.Invalid(registry.InvalidEvent, "event", "a ranked list and its items cannot be retracted")
}

// count includes the labels that rows hold, as an import's report does.
func count(events []*ownedEvent) (all, retractedNow uint32) {
	for _, e := range events {
		all += uint32(1 + len(e.RowLabels))
		if e.retractedNow {
			retractedNow += 1 + e.remainingLabels
		}
	}
	return all, retractedNow
}

// retractor commits the RetractEvent of each of some events.
type retractor struct {
	*Service
	name                      string
	freesIDs, actorsCorrected bool

	app     *registry.App
	deleted entities.DeletionTimes
	// former has the earlier versions with other labels, and loaded the numbers of all that were read.
	former []*plan.App
	loaded []uint32
}

// retract returns once the entities have removed the events and the marks of their labels.
func (r *retractor) retract(ctx context.Context, events []*ownedEvent) error {
	if len(events) == 0 {
		return nil
	}
	remaining, affected, err := r.prepare(ctx, events)
	switch {
	case err != nil:
	case len(affected) > 0 && !r.actorsCorrected:
		err = errActorsAffected(affected)
	default:
		err = r.announceRetractions(ctx, r.name)
	}
	if err != nil {
		return err
	}
	for batch := range slices.Chunk(remaining, retractBatch) {
		err := r.commitRetrying(ctx, batch)
		if err != nil {
			return unfinished(err)
		}
	}
	return unfinished(r.Barrier.AwaitLabels(ctx, r.name))
}

// commitRetrying waits out a failover, but not a full disk.
func (r *retractor) commitRetrying(ctx context.Context, batch []*ownedEvent) error {
	var full error
	err := r.Barrier.Poll(ctx, func() (bool, error) {
		done, err := r.commit(ctx, batch)
		if err != nil && answer.Of(err).Reason == answer.DiskFull {
			full = err
			return true, nil
		}
		return done, err
	})
	return cmp.Or(full, err)
}

// unfinished rewords the timeout of a wait, which speaks of sent events.
func unfinished(err error) error {
	if err != nil && answer.Of(err).Code == codes.Unavailable {
		return answer.Outcome(actors.Unavailable,
			"the retraction is unfinished, because a shard is unavailable; check granary status and repeat it")
	}
	return err
}

// prepare returns the events that are not retracted yet and their actors, once no removal can overtake one of their
// samples. It changes nothing.
func (r *retractor) prepare(ctx context.Context, events []*ownedEvent,
) (remaining []*ownedEvent, affected []string, _ error) {
	if slices.ContainsFunc(events, func(e *ownedEvent) bool { return e.Ranked != nil }) {
		return nil, nil, errRanked()
	}
	if err := r.Barrier.AwaitLabels(ctx, r.name); err != nil {
		return nil, nil, unfinished(err)
	}
	err := r.addRechecks(ctx, events)
	if err == nil {
		err = r.addLines(ctx, events)
	}
	if err != nil {
		return nil, nil, err
	}
	events = withLines(events)
	var ids []entities.RecordID
	for _, e := range events {
		ids = append(ids, e.RecordID)
		ids = append(ids, e.rowLabelIDs()...)
	}
	retracted, err := entities.Retracted(ctx, r.Grains, ids)
	for _, e := range events {
		for _, id := range e.rowLabelIDs() {
			if !retracted[id] {
				e.remainingLabels++
			}
		}
		if !retracted[e.RecordID] {
			remaining = append(remaining, e)
		}
	}
	if err == nil {
		affected, err = r.checkActors(ctx, remaining)
	}
	return remaining, affected, err
}

// commit reports false if it must be repeated with a newer copy of the app.
func (r *retractor) commit(ctx context.Context, batch []*ownedEvent) (done bool, err error) {
	r.app, err = r.Apps.LoadFresh(ctx, r.name)
	if err == nil {
		err = r.addSupplied(ctx, batch)
	}
	if err != nil {
		return false, err
	}
	events, err := r.encode(ctx, batch)
	if err != nil {
		return false, err
	}
	results, err := r.Grains.StartCommit(ctx, events, shardcall.CommitOptions{}).Wait(ctx)
	if err != nil {
		return false, err
	}
	done = true
	for i, result := range results {
		switch refusal := answer.Outcome(result.Outcome, result.Reason); {
		case result.Reason == entitykind.AlreadyRetracted:
		case result.Reason == entitykind.Outdated:
			done = false
		case refusal != nil:
			err = refusal
		default:
			batch[i].retractedNow = true
		}
	}
	return done, err
}

// encode returns the RetractEvent for the owner of each event.
func (r *retractor) encode(ctx context.Context, batch []*ownedEvent) (_ []actors.Event, err error) {
	r.deleted = entities.DeletionTimes{}
	messages := make([]*pb.RetractEvent, len(batch))
	for i, e := range batch {
		messages[i], err = r.message(ctx, e)
		if err != nil {
			return nil, err
		}
	}
	err = r.addLabelledKeys(ctx, messages)
	events := make([]actors.Event, len(batch))
	for i := 0; err == nil && i < len(batch); i++ {
		events[i], err = r.Grains.Event(app.EntityGrain(batch[i].Owner), messages[i])
		events[i].Time = max(1, messages[i].Time*1000) // 0 would mean none
	}
	return events, err
}

// message computes the samples and labels again, because a backfill leaves no trace of its own in the owner.
func (r *retractor) message(ctx context.Context, e *ownedEvent) (*pb.RetractEvent, error) {
	if e.Applied < r.app.State.Backfill.GetSince() {
		return nil, &answer.Refusal{Code: codes.FailedPrecondition, Reason: registry.BackfillRunning, Message: fmt.Sprintf(
			"the retraction is unfinished, because version %d is backfilling some of the events; repeat it once that "+
				"version is active (granary app show %s)", r.app.Pending.Number, r.name)}
	}
	err := r.loadFormer(ctx, e.Applied)
	if err != nil {
		return nil, err
	}
	if e.rowLabel != nil {
		return r.rowLabelMessage(e), nil
	}
	stored := e.Read(r.app.App)
	m := &pb.RetractEvent{Seq: e.Seq, Arrived: e.Arrived, Rechecks: e.Rechecks, Type: e.Type,
		Time: stored.Time, Applied: r.app.Newest().Applied, KeepsId: !r.freesIDs && e.ImportId != "" && !isLine(e)}
	if r.freesIDs {
		m.Source, m.FreedId = e.Source, e.ID
	}
	for _, key := range r.app.EveryKey(e.Event.Event) {
		m.Keys = append(m.Keys, app.KeyHash(key))
	}
	for _, signal := range stored.TimerSignals(e.Owner, e.Seq, 0) {
		m.Timers = append(m.Timers, &pb.TimerSignal{Key: signal.Key, Name: signal.Name, Retracted: signal.Input.Id})
	}
	ids, labels := r.labelsOf(e)
	m.Labels, m.FalseLabels = labels, entitykind.LabelIDs(e.RowLabels)
	entitykind.SetOrigins(m.Labels, e.Event.Event)
	if e.Judgment != nil {
		m.Decision, m.Time, m.Review = e.Decision, e.Time, e.Review
	}
	for _, id := range ids {
		if key := plan.CaseKey(r.name, m.Type, id); id != "" && !slices.Contains(m.Cases, key) {
			m.Cases = append(m.Cases, key)
		}
	}
	// Even the owner gets its removals in an update, which brings its layout up to date.
	m.Deliveries, err = r.deleted.Undeleted(ctx, r.Grains, e.Arrived, stored.Counted())
	for _, d := range m.Deliveries {
		d.Update = &pb.Update{Samples: aggregate.Removals(d.Update), OnlyExisting: true, Backfill: true,
			BornBefore: eval.NextLife(e.Arrived, r.app.TTL(d.Key))}
	}
	return m, err
}

// announceRetractions must precede the read of the app from which a retraction is computed.
func (s *Service) announceRetractions(ctx context.Context, name string) error {
	first, err := entities.FirstRetraction(ctx, s.Grains, name)
	if err == nil && first == 0 {
		_, err = s.Grains.CommitToAll(ctx, &pb.Deletion{}, app.FirstRetractionGrain(name))
	}
	return err
}
