package apps

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/cluster/shardcall"
	"github.com/granary-dev/granary/internal/kinds/app"
	"github.com/granary-dev/granary/internal/kinds/app/plan"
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
	// forgetSource is the scope of the ids of Forget events. No type of event can have that name.
	forgetSource = "#forget"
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
func (s *Service) deleteOwner(ctx context.Context, name, key string) (*v1.DeleteGrainResponse, error) {
	a, err := s.Read(ctx, name) // a later backfill knows of the deletion
	if err != nil {
		return nil, err
	}
	c, grain, from := &closer{Service: s, app: a}, grains.Ref{Kind: app.EntityKind, Key: key}, uint64(0)
	if a.App != nil && app.Upgraded(s.Grains.Catalog) {
		c.quoting = a.Quoting()
	}
	if !a.State.HasCases && len(c.quoting) == 0 {
		return s.Grains.DeleteGrain(ctx, grain)
	}
	for range deleteAttempts {
		c.shard = s.Grains.Table().Shard("", grain.Kind, key)
		sent, err := sentMethod.OnShard(ctx, s.Grains.Caller, c.shard, &pb.SentRequest{})
		if err == nil {
			from, err = c.add(ctx, key, from, 0)
		}
		if err == nil {
			err = c.flush(ctx)
		}
		if err != nil {
			return nil, err
		}
		if res, err := deleteMethod.OnGrain(ctx, s.Grains.Caller, grain, &deleteRequest{key, sent.Applied}); err != nil {
			return nil, err
		} else if res.Result != nil {
			return res.Result, nil
		}
	}
	return s.Grains.DeleteGrain(ctx, grain)
}

// deleteIdleOwners deletes a shard's entities under a prefix that have no record since a time, with their cases.
func (s *Service) deleteIdleOwners(ctx context.Context, name string, shard uint64, prefix string, before int64) error {
	for q := (&idleRequest{Prefix: prefix, Before: before}); ; q.After = q.Last {
		// A backfill of labels could open a case again that it read before the deletion.
		a, err := s.Load(ctx, name)
		if err != nil || a.fillsLabels() {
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
		c := &closer{Service: s, app: a, shard: shard}
		for _, g := range idle {
			if _, err := c.add(ctx, g.Key, 0, g.Seq); err != nil {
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
	*Service
	app   *App
	shard uint64
	// quoting has the series that must forget the events.
	quoting []uint32
	closes  []actors.Event
}

// add covers a range of an owner's seqs, in which 0 is no bound. It returns the seq to continue from.
func (c *closer) add(ctx context.Context, owner string, from, to uint64) (next uint64, _ error) {
	for r, err := range c.records(ctx, c.shard, actors.History{Key: owner, From: from, To: to}) {
		if err == nil && c.app.State.HasCases {
			err = c.closeCases(ctx, owner, r)
		}
		if err == nil && len(c.quoting) > 0 {
			err = c.forget(ctx, owner, r)
		}
		if err != nil {
			return from, err
		}
		from = r.Seq + 1
	}
	return from, nil
}

func (c *closer) closeCases(ctx context.Context, owner string, r *actors.HistoryRecord) error {
	review, err := app.ReviewOf(&r.Record)
	if err != nil {
		return err
	}
	keys, err := app.CasesOf(c.app.App, &r.Record)
	for i := 0; i < len(keys) && err == nil; i++ {
		err = c.queue(ctx, app.CaseGrain(keys[i]), "", &pb.Close{Owner: app.KeyHash(owner), Through: r.Time, Review: review})
	}
	return err
}

// forget gives each event an id, because a repeated one would take an equal value of another owner.
func (c *closer) forget(ctx context.Context, owner string, r *actors.HistoryRecord) error {
	deliveries, err := app.DeliveriesOf(c.app.App, &r.Record)
	for i := 0; i < len(deliveries) && err == nil; i++ {
		d := deliveries[i]
		if e := plan.ForgetOf(d.Update, c.quoting); e != nil && d.Key != owner {
			id := fmt.Sprintf("%x/%x/%x/%x", app.KeyHash(owner), r.Time, r.Seq, xxhash.Sum64(e.Samples))
			err = c.queue(ctx, app.EntityGrain(d.Key), id, e)
		}
	}
	return err
}

func (c *closer) queue(ctx context.Context, grain, id string, message proto.Message) error {
	e, err := c.Grains.Event(grain, message)
	if err != nil {
		return err
	}
	if id != "" {
		e.Source, e.ID = forgetSource, id
	}
	c.closes = append(c.closes, e)
	if len(c.closes) < MaxEvents {
		return nil
	}
	return c.flush(ctx)
}

func (c *closer) flush(ctx context.Context) error {
	if len(c.closes) == 0 {
		return nil
	}
	// A Close must not overtake its Open, nor a Forget its Update.
	err := c.AwaitDelivery(ctx, everything(c.shard))
	if err == nil && len(c.quoting) > 0 {
		err = c.FlushCombiners(ctx, c.app.Active.Spec.App)
	}
	if err != nil {
		return err
	}
	results, err := c.commitAll(ctx, c.closes)
	if c.closes = nil; err != nil {
		return err
	}
	return c.AwaitDelivery(ctx, Barrier{}.Add(results...)) // the cases delete their reviews
}
