package apps

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/gateway/answer"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/apps/capability"
	"github.com/granary-dev/granary/internal/cluster/shardcall"
	"github.com/granary-dev/granary/internal/kinds/app"
	"github.com/granary-dev/granary/internal/kinds/app/aggregate"
	"github.com/granary-dev/granary/internal/kinds/app/eval"
	"github.com/granary-dev/granary/internal/kinds/app/plan"
	"github.com/granary-dev/granary/persistence/entry"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// retraction takes the events of an owner back from first, last and top of other entities. A Forget names a sample only
// by its time and value, so one that its target never had would take another owner's.
type retraction struct {
	*Service
	app   *App
	owner string
	state *pb.Entity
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

// newRetraction returns nil if the owner cannot take a Retract.
func (s *Service) newRetraction(ctx context.Context, a *App, owner string) (*retraction, error) {
	if !capability.Forgetting.ActiveIn(s.Grains.Catalog) {
		return nil, nil
	}
	state := &pb.Entity{}
	err := s.Grains.Get(ctx, app.EntityGrain(owner), state)
	if err != nil && answer.Of(err).Reason == answer.LogicMissing { // a suspended grain can still be deleted
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	r := &retraction{Service: s, app: a, owner: owner, state: state, from: state.Retracted, quoting: a.Quoting(),
		quotes: map[string][]quote{}}
	r.filled = slices.DeleteFunc(a.Quoting(), func(id uint32) bool {
		return !slices.ContainsFunc(a.Active.Series, func(active *pb.SeriesSpec) bool { return active.Shape.Id == id })
	})
	if len(r.filled) < len(r.quoting) {
		r.unread, err = s.unreadRange(ctx, a, owner)
	}
	return r, err
}

// unreadRange returns the range of the running backfill that has an owner, or nil if the backfill has finished it.
func (s *Service) unreadRange(ctx context.Context, a *App, owner string) (*pb.Range, error) {
	hash := routing.Hash(app.EntityKind, []byte(owner))
	for _, p := range runningParts(a.Active.Spec.App, a) {
		if first, last := app.PartRange(a.State.Backfill, p.Index); hash < first || hash > last {
			continue
		}
		part := &pb.Part{}
		if err := s.Grains.Get(ctx, p.grain(), part); err != nil {
			return nil, err
		}
		for _, r := range part.Ranges {
			if r.Cursor.FirstHash <= hash && hash <= r.Cursor.LastHash {
				return r, nil
			}
		}
	}
	return nil, nil
}

// seriesOf returns the quoting series that have got a record, live or from a backfill.
func (r *retraction) seriesOf(record *actors.HistoryRecord) []uint32 {
	if r.unread == nil {
		return r.quoting
	}
	applied, provisional := routedWith(record.Value())
	used := entry.Position{Index: r.unread.UsedIndex, Ordinal: r.unread.UsedOrdinal}
	isAhead := used.Less(entry.Position{Index: record.Index, Ordinal: record.Ordinal})
	if isAhead && !provisional && applied < r.app.State.Backfill.Since {
		return r.filled
	}
	return r.quoting
}

// quotesOf accepts a nil retraction.
func (r *retraction) quotesOf(record *actors.HistoryRecord) (quotes []quote, _ error) {
	if r == nil || len(r.quoting) == 0 || app.Retracted(r.state, record.Seq) {
		return nil, nil
	}
	deliveries, err := app.DeliveriesOf(r.app.App, &record.Record)
	for _, d := range deliveries {
		if e := plan.ForgetOf(d.Update, r.seriesOf(record)); e != nil && d.Key != r.owner {
			quotes = append(quotes, quote{d.Key, record.Time, e.Samples})
		}
	}
	return quotes, err
}

// hasRoom reports whether the next Retract can take some more quotes. It accepts a nil retraction.
func (r *retraction) hasRoom(more []quote) bool {
	return len(more) == 0 || len(r.quotes)+len(more) <= grains.MaxEffects && r.bytes < maxAdvanceBytes
}

func (r *retraction) add(q quote) {
	if r.quotes[q.key] == nil {
		r.bytes += len(q.key)
	}
	r.quotes[q.key] = append(r.quotes[q.key], q)
	r.bytes += len(q.samples)
}

// commit sends the quotes, and moves the owner's cursor to a seq. It returns errStale if another deletion was first.
func (r *retraction) commit(ctx context.Context, next uint64) error {
	if err := r.FlushCombiners(ctx, r.app.Active.Spec.App); err != nil {
		return err
	}
	deliveries, err := r.deliveries(ctx)
	if err != nil {
		return err
	}
	retract := &pb.Retract{Born: r.state.Born, From: r.from, Next: next, Deliveries: deliveries}
	event, err := r.Grains.Event(app.EntityGrain(r.owner), retract)
	if err != nil {
		return err
	}
	results, err := r.Grains.StartCommit(ctx, []actors.Event{event}, shardcall.CommitOptions{Started: true}).Wait(ctx)
	if err != nil {
		return err
	} else if results[0].Outcome == actors.Rejected {
		return errStale
	} else if refusal := answer.Outcome(results[0].Outcome, results[0].Reason); refusal != nil {
		return refusal
	}
	r.from, r.quotes, r.bytes = next, map[string][]quote{}, 0
	return r.AwaitDelivery(ctx, Barrier{}.Add(results...))
}

// deliveries merges the quotes of each target, without those that it lost when it was deleted or expired.
func (r *retraction) deliveries(ctx context.Context) (all []*pb.Delivery, _ error) {
	keys := slices.Sorted(maps.Keys(r.quotes))
	targets, deletions := map[string]*pb.Entity{}, map[string]func() (*actors.Get, error){}
	for _, key := range keys {
		targets[key] = nil
		deletions[key] = r.Grains.StartGet(ctx, app.DeletionRef(key).String())
	}
	if err := r.inspect(ctx, targets); err != nil {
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
		_, name, _ := plan.SplitKey(key)
		born, ttl := targets[key].Born, cmp.Or(r.app.Active.Entity(name), r.app.Newest().Entity(name)).TtlMicros
		var merged aggregate.Builder
		for _, q := range r.quotes[key] {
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
