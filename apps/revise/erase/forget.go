package erase

import (
	"context"
	"errors"
	"maps"
	"math"
	"slices"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/apps/revise/backfill"
	"github.com/granary-dev/granary/apps/stored/entities"
	"github.com/granary-dev/granary/apps/stored/eventlog"
	"github.com/granary-dev/granary/apps/write/barrier"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/eval"
	"github.com/granary-dev/granary/grains/app/kinds/backfillkind"
	"github.com/granary-dev/granary/grains/app/kinds/entitykind"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/internal/entry"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// maxForgetBytes of quotes fill a [pb.Retract]. Despite its name, that event serves only deletions.
const maxForgetBytes = 256 << 10

var errOvertaken = errors.New("another deletion of the key has made progress")

// forgetter removes an erased owner's values from first, last and top of other entities. A Forget names a sample only
// by its time and value, so one that its target never had would take another owner's.
type forgetter struct {
	grains  *shardcall.Grains
	barrier *barrier.Waiter
	app     *registry.App
	owner   string
	state   *pb.Entity
	// stays is set if only some of the owner's events are erased. It then forgets them too, and its cursor does not move.
	stays bool
	// from is as in [pb.Retract].
	from uint64
	// quoting has the series that must forget, and filled those among them that wait for no backfill.
	quoting, filled []uint32
	// unread is the range in which the running backfill still has to read the owner, or nil.
	unread *pb.Range

	// quotes has those of the next Retract by grain key.
	quotes map[string][]quote
	bytes  int
}

// quote is what one event has given to one entity.
type quote struct {
	key     string
	arrived int64
	samples []byte
}

// newForgetter returns nil if the owner cannot take a Retract.
func (s *Service) newForgetter(ctx context.Context, a *registry.App, owner string) (*forgetter, error) {
	state := &pb.Entity{}
	err := s.Grains.Get(ctx, app.EntityGrain(owner), state)
	if err != nil && answer.Of(err).Reason == answer.LogicMissing { // a suspended grain can still be deleted
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	f := &forgetter{grains: s.Grains, barrier: s.Barrier, app: a, owner: owner, state: state, from: state.Retracted,
		quoting: a.Quoting(),
		quotes:  map[string][]quote{}}
	f.filled = slices.DeleteFunc(a.Quoting(), func(id uint32) bool {
		return !slices.ContainsFunc(a.Active.Series, func(active *pb.SeriesSpec) bool { return active.Shape.Id == id })
	})
	if len(f.filled) < len(f.quoting) {
		f.unread, err = s.unreadRange(ctx, a, owner)
	}
	return f, err
}

// unreadRange returns the range of the running backfill that has an owner, or nil if the backfill has finished it.
func (s *Service) unreadRange(ctx context.Context, a *registry.App, owner string) (*pb.Range, error) {
	hash := routing.Hash(app.EntityKind, []byte(owner))
	for _, p := range backfill.RunningParts(a.Active.Spec.App, a) {
		if first, last := backfillkind.PartRange(a.State.Backfill, p.Index); hash < first || hash > last {
			continue
		}
		part := &pb.Part{}
		if err := s.Grains.Get(ctx, p.Grain(), part); err != nil {
			return nil, err
		}
		for _, unread := range part.Ranges {
			if unread.Cursor.FirstHash <= hash && hash <= unread.Cursor.LastHash {
				return unread, nil
			}
		}
	}
	return nil, nil
}

// seriesOf returns the quoting series that have got a record, live or from a backfill.
func (f *forgetter) seriesOf(record *actors.HistoryRecord, event *eventlog.Event) []uint32 {
	if f.unread == nil {
		return f.quoting
	}
	used := entry.Position{Index: f.unread.UsedIndex, Ordinal: f.unread.UsedOrdinal}
	isAhead := used.Less(entry.Position{Index: record.Index, Ordinal: record.Ordinal})
	if isAhead && backfill.Missed(event, f.app.State.Backfill.Since) {
		return f.filled
	}
	return f.quoting
}

// quotesOf accepts a nil forgetter.
func (f *forgetter) quotesOf(record *actors.HistoryRecord) (quotes []quote, _ error) {
	if f == nil || len(f.quoting) == 0 || entitykind.Retracted(f.state, record.Seq) {
		return nil, nil
	}
	event, err := eventlog.DecodeRecord(record)
	if event == nil || event.Mark != nil && event.Mark.Seq == 0 { // of the marks, only supplied values can be quoted
		return nil, err
	}
	stored := event.Read(f.app.App)
	deliveries := stored.Counted()
	if event.IsRecheck() { // the first record covers all series but those of a late decision
		stored.JustDecided = event.Judgment != nil
		deliveries = stored.Deliveries(math.MaxInt64)
	}
	for _, d := range deliveries {
		if samples := plan.ValuesIn(d.Update, f.seriesOf(record, event)); samples != nil && !f.isErased(d.Key) {
			quotes = append(quotes, quote{d.Key, record.Time, samples})
		}
	}
	return quotes, nil
}

func (f *forgetter) isErased(key string) bool { return key == f.owner && !f.stays }

// hasRoom reports whether the next Retract can take some more quotes. It accepts a nil forgetter.
func (f *forgetter) hasRoom(more []quote) bool {
	return len(more) == 0 || len(f.quotes)+len(more) <= grains.MaxEffects && f.bytes < maxForgetBytes
}

func (f *forgetter) add(q quote) {
	if f.quotes[q.key] == nil {
		f.bytes += len(q.key)
	}
	f.quotes[q.key] = append(f.quotes[q.key], q)
	f.bytes += len(q.samples)
}

// commit sends the quotes, and moves the owner's cursor to a seq. It may return errOvertaken.
func (f *forgetter) commit(ctx context.Context, next uint64) error {
	if err := f.barrier.FlushCombiners(ctx, f.app.Active.Spec.App); err != nil {
		return err
	}
	deliveries, err := f.deliveries(ctx)
	if err != nil {
		return err
	}
	if f.stays {
		next = f.from
	}
	retract := &pb.Retract{Born: f.state.Born, From: f.from, Next: next, Deliveries: deliveries}
	event, err := f.grains.Event(app.EntityGrain(f.owner), retract)
	if err != nil {
		return err
	}
	results, err := f.grains.StartCommit(ctx, []actors.Event{event}, shardcall.CommitOptions{Started: true}).Wait(ctx)
	if err != nil {
		return err
	} else if results[0].Outcome == actors.Rejected {
		return errOvertaken
	} else if refusal := answer.Outcome(results[0].Outcome, results[0].Reason); refusal != nil {
		return refusal
	}
	f.from, f.quotes, f.bytes = next, map[string][]quote{}, 0
	return f.barrier.AwaitDelivery(ctx, barrier.Barrier{}.Add(results...))
}

// deliveries merges the quotes of each target, without those that it lost when it was deleted or expired.
func (f *forgetter) deliveries(ctx context.Context) (all []*pb.Delivery, _ error) {
	keys := slices.Sorted(maps.Keys(f.quotes))
	targets, deletions := map[string]*pb.Entity{}, map[string]func() (*actors.Get, error){}
	for _, key := range keys {
		targets[key] = nil
		deletions[key] = f.grains.StartGet(ctx, app.DeletionRef(key).String())
	}
	if err := entities.Inspect(ctx, f.grains, targets); err != nil {
		return nil, err
	}
	for _, key := range keys {
		deleted := &pb.Deleted{}
		get, err := deletions[key]()
		if err == nil {
			err = deleted.UnmarshalVT(get.State)
		}
		if err != nil {
			return nil, err
		}
		born, ttl := targets[key].Born, f.app.TTL(key)
		var merged aggregate.Builder
		for _, q := range f.quotes[key] {
			if born != 0 && q.arrived > deleted.Time && !eval.Predates(q.arrived, born, ttl) {
				aggregate.Samples(&pb.Update{Samples: q.samples}, merged.Add)
			}
		}
		if merged.Update != nil {
			all = append(all, &pb.Delivery{Key: key, Update: merged.Update})
		}
	}
	return all, nil
}
