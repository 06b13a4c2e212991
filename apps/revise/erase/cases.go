package erase

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/apps/write/barrier"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/kinds/casekind"
	"github.com/granary-dev/granary/grains/app/kinds/entitykind"
	"github.com/granary-dev/granary/grains/app/kinds/registrykind"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/internal/pace"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
)

// Cases hold copies of their owner's events, other entities hold values from them, and only its history lists both.
// They are erased before the owner, so that a deletion that fails can be repeated.

const (
	// deleteAttempts bounds how often a deletion continues because its key got another record.
	deleteAttempts = 8
	// idlePage is the number of keys that [actors.Writer.DeleteIdleUnder] examines.
	idlePage = 256
)

// The field names of these requests and responses are part of the peer protocol.
type (
	deleteRequest struct {
		Key string
		// Through spares the grain if it has a record after this index.
		Through uint64
	}
	// deleteResponse has no result if the grain was spared.
	deleteResponse struct{ Result *v1.DeleteGrainResponse }

	idleRequest struct {
		Prefix, After string
		// Last, if set, is the last key whose cases were deleted if it was idle.
		Last string
		// Before is the journal time from which a record keeps a grain.
		Before int64
	}
)

// pageHas reports whether a page of entities has one that a function selects.
func pageHas(w actors.Writer, prefix, after string, selects func(key string, last uint64) bool) (found bool, _ error) {
	_, err := w.DeleteIf(app.EntityKind, prefix, after, func(key string, last uint64) bool {
		found = found || selects(key, last)
		return false
	})
	return found, err
}

var deleteMethod = shardcall.NewWrite("granary.entity.v1/Delete", shardcall.JSON,
	func(w actors.Writer, q *deleteRequest) (*deleteResponse, error) {
		changed, err := pageHas(w, q.Key, "", func(key string, last uint64) bool { return key == q.Key && last > q.Through })
		if err != nil || changed {
			return &deleteResponse{}, err
		}
		res, err := shardcall.DeleteIn(w, &v1.DeleteGrainRequest{Grain: app.EntityGrain(q.Key)})
		return &deleteResponse{Result: res}, err
	})

var idleMethod = shardcall.NewWrite("granary.entity.v1/DeleteIdle", shardcall.JSON,
	func(w actors.Writer, q *idleRequest) (*struct{}, error) {
		// After another deletion, the page reaches keys that still have cases. The next pass gets them.
		shifted, err := pageHas(w, q.Prefix, q.After, func(key string, _ uint64) bool { return q.Last != "" && key > q.Last })
		if err == nil && !shifted {
			_, _, err = w.DeleteIdleUnder(app.EntityKind, q.Prefix, q.After, time.Duration(w.Now()-q.Before)*time.Microsecond)
		}
		return &struct{}{}, err
	})

// deleteOwner deletes an entity with its copies. A key that is never quiet leaves those of its last milliseconds.
func (e *erasure) deleteOwner(ctx context.Context, key string) (*v1.DeleteGrainResponse, error) {
	a, err := e.Apps.Read(ctx, e.app) // a later backfill knows of the deletion
	if err == nil && len(registrykind.Newest(a.State).GetTimers()) > 0 {
		_, err = e.Grains.DeleteGrain(ctx, grains.Ref{Kind: app.TimerKind, Key: plan.TimerKey(key)})
	}
	if err != nil {
		return nil, err
	}
	grain := grains.Ref{Kind: app.EntityKind, Key: key}
	if a.App == nil || !a.State.HasCases && len(a.Quoting()) == 0 {
		return e.Grains.DeleteGrain(ctx, grain)
	}
	for {
		res, err := e.closeAndDelete(ctx, a, grain)
		if !errors.Is(err, errOvertaken) { // otherwise another deletion has made progress
			return res, err
		}
	}
}

func (e *erasure) closeAndDelete(ctx context.Context, a *registry.App, grain grains.Ref,
) (*v1.DeleteGrainResponse, error) {
	forgetter, err := e.newForgetter(ctx, a, grain.Key)
	if err != nil {
		return nil, err
	}
	c := &closer{grains: e.Grains, barrier: e.Barrier, app: a, forgetter: forgetter, erasure: e}
	if forgetter != nil {
		c.next = forgetter.from
		c.remnants, err = forgetter.remnants(ctx)
	}
	if err != nil {
		return nil, err
	}
	for range deleteAttempts {
		c.shard = e.Grains.Table().Shard("", grain.Kind, grain.Key)
		sent, err := e.Barrier.Sent(ctx, c.shard)
		if err == nil {
			err = c.add(ctx, grain.Key, c.next, 0)
		}
		if err == nil {
			err = c.flush(ctx)
		}
		if err != nil {
			return nil, err
		}
		res, err := deleteMethod.OnGrain(ctx, e.Grains.Caller, grain, &deleteRequest{grain.Key, sent.Applied})
		if err != nil {
			return nil, err
		} else if res.Result != nil {
			return res.Result, nil
		}
	}
	return e.Grains.DeleteGrain(ctx, grain)
}

// deleteIdleOwners deletes a shard's entities under a prefix that have no record since a time, with their cases.
func (s *Service) deleteIdleOwners(ctx context.Context, name string, shard uint64, prefix string, before int64) error {
	for q := (&idleRequest{Prefix: prefix, Before: before}); ; q.After = q.Last {
		pace.Yield(ctx)
		// A backfill of labels could open a case again that it read before the deletion.
		a, err := s.Apps.Load(ctx, name)
		if err != nil || a.FillsLabels() {
			return err
		}
		page := &actors.List{Kind: app.EntityKind, Prefix: prefix, After: q.After, Limit: idlePage}
		if err := s.Grains.Fetch(ctx, shard, &actors.Read{List: page}); err != nil {
			return err
		}
		if q.Last = ""; len(page.Grains) == idlePage {
			q.Last = page.Grains[idlePage-1].Key
		}
		idle := slices.DeleteFunc(page.Grains, func(g actors.ListedGrain) bool { return g.Time >= before })
		c := &closer{grains: s.Grains, barrier: s.Barrier, app: a, shard: shard}
		for _, g := range idle {
			if err := c.add(ctx, g.Key, 0, g.Seq); err != nil {
				return err
			}
		}
		if err = c.flush(ctx); err == nil && len(idle) > 0 {
			_, err = idleMethod.OnShard(ctx, s.Grains.Caller, shard, q)
		}
		if err != nil || q.Last == "" {
			return err
		}
	}
}

// closer erases the copies of the events of one shard's owners, in batches.
type closer struct {
	grains  *shardcall.Grains
	barrier *barrier.Waiter
	app     *registry.App
	shard   uint64
	// forgetter is nil if the other entities keep their values.
	forgetter *forgetter
	// erasure is nil if the owners have expired.
	erasure *erasure
	// next is the seq after the last record that was added.
	next   uint64
	closes []actors.Event
	// owners has those of the closes by case key.
	owners map[string][]string
	// remnants go with the closes of the records with their seqs.
	remnants map[uint64]*pb.Remnant
	// retractions has those that were added since the last flush.
	retractions []*pb.RetractionScope
}

// add covers a range of an owner's seqs, in which 0 is no bound.
func (c *closer) add(ctx context.Context, owner string, from, to uint64) error {
	for r, err := range c.grains.Records(ctx, c.shard, app.EntityKind, actors.History{Key: owner, From: from, To: to}) {
		if err == nil {
			err = c.addRecord(ctx, owner, r)
		}
		if err != nil {
			return err
		}
		c.next = r.Seq + 1
	}
	return nil
}

func (c *closer) addRecord(ctx context.Context, owner string, r *actors.HistoryRecord) error {
	quotes, err := c.forgetter.quotesOf(r)
	if err == nil && (max(len(c.closes), len(c.retractions)) >= registry.MaxEvents || !c.forgetter.hasRoom(quotes)) {
		err = c.flush(ctx)
	}
	if err != nil {
		return err
	}
	for _, q := range quotes {
		c.forgetter.add(q)
	}
	if !c.app.State.HasCases {
		return nil
	}
	err = c.addRetraction(r)
	if err != nil {
		return err
	}
	return c.closeCases(owner, r)
}

func (c *closer) closeCases(owner string, r *actors.HistoryRecord) error {
	review, err := entitykind.ReviewOf(&r.Record)
	if err != nil {
		return err
	}
	keys, err := casekind.CasesOf(c.app.App, &r.Record)
	if err != nil {
		return err
	}
	for _, key := range keys {
		e, err := c.grains.Event(app.CaseGrain(key),
			&pb.Close{Owner: app.KeyHash(owner), Through: r.Time, Review: review, Remnant: c.remnants[r.Seq]})
		if err != nil {
			return err
		}
		if c.closes == nil {
			c.owners = map[string][]string{}
		}
		c.closes, c.owners[key] = append(c.closes, e), append(c.owners[key], owner)
	}
	return nil
}

func (c *closer) flush(ctx context.Context) error {
	err := c.commitRetractions(ctx)
	if err != nil {
		return err
	}
	// A full batch of cases also moves the owner's cursor, so that a repeated deletion continues after it.
	forgets := c.forgetter != nil && (len(c.forgetter.quotes) > 0 || len(c.closes) >= registry.MaxEvents)
	if len(c.closes) == 0 && !forgets {
		return nil
	}
	// A Close must not overtake its Open, nor a Forget its Update.
	err = c.barrier.AwaitShards(ctx, c.shard)
	if err == nil && len(c.closes) > 0 {
		err = c.commitCloses(ctx)
	}
	if err != nil || !forgets {
		return err
	}
	return c.forgetter.commit(ctx, c.next)
}

func (c *closer) commitCloses(ctx context.Context) error {
	if c.erasure != nil {
		c.erasure.job.report(ctx, 0)
	}
	if err := c.eraseLabels(ctx); err != nil {
		return err
	}
	results, err := c.grains.CommitAll(ctx, c.closes)
	c.closes = nil
	if err != nil {
		return err
	}
	return c.barrier.AwaitDelivery(ctx, barrier.Barrier{}.Add(results...)) // the cases delete their reviews
}
