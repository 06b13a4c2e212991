// Package backfill fills the new features and labels of a pending version from the stored events.
package backfill

import (
	"context"
	"errors"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/apps/revise/retrain"
	"github.com/granary-dev/granary/apps/serve/lists"
	"github.com/granary-dev/granary/apps/stored/entities"
	"github.com/granary-dev/granary/apps/stored/locate"
	"github.com/granary-dev/granary/apps/write/barrier"
	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/internal/pace"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	scanv1 "github.com/granary-dev/granary/proto/granary/scan/v1"
)

// reloadPause is how long a worker waits before it reads its part again.
const reloadPause = 50 * time.Millisecond

// errStale makes a worker read its app and its part again.
var errStale = errors.New("the app or the part has changed")

// Service lists and runs the workers of backfills.
type Service struct {
	Grains  *shardcall.Grains
	Apps    *registry.Registry
	Barrier *barrier.Waiter
	Lists   *lists.Service
	Locate  *locate.Service
	Retrain *retrain.Service
}

// Admit waits until a source of bulk work may commit some events. Call done after the commit.
type Admit func(ctx context.Context, source string, events, bytes int) (done func(), err error)

// Workers returns a function that lists a worker for each of [Service.Parts].
func (s *Service) Workers(admit Admit) func(context.Context) (map[string]func(context.Context) error, error) {
	return func(ctx context.Context) (map[string]func(context.Context) error, error) {
		parts, err := s.Parts(ctx)
		workers := map[string]func(context.Context) error{}
		for _, p := range parts {
			workers["backfill "+p.String()] = func(ctx context.Context) error { return s.Run(ctx, p, admit) }
		}
		return workers, err
	}
}

// worker fills one part. Several may run at once, because the part accepts only an advance from its current revision.
type worker struct {
	*Service
	part  Part
	admit Admit
	// fence is when every turn knows the pending version, or is provisional.
	fence     time.Time
	app       *registry.App
	state     *pb.Part
	deletions entities.Deletions
	// retractions says that some of the app's events may be retracted.
	retractions bool
}

// Run returns nil once a part is filled, its backfill has ended, or a list or a model blocks the version.
// Another run resumes where it stopped.
func (s *Service) Run(ctx context.Context, p Part, admit Admit) error {
	w := &worker{Service: s, part: p, admit: admit}
	if p.Index == CatchUp {
		return w.catchUp(ctx)
	}
	for {
		var err error
		if w.app, err = s.Apps.Read(ctx, p.App); err != nil || w.app.State.Backfill.GetSince() != p.Since {
			return err
		}
		if w.fence.IsZero() {
			w.fence = s.Grains.Clock.Now().Add(app.Fence)
		}
		if err := w.fill(ctx); !errors.Is(err, errStale) {
			return err
		}
		if s.Grains.Clock.Wait(ctx, nil, reloadPause); ctx.Err() != nil {
			return answer.Routing(context.Cause(ctx))
		}
	}
}

func (w *worker) fill(ctx context.Context) error {
	w.state = &pb.Part{}
	if err := w.Grains.Get(ctx, w.part.Grain(), w.state); err != nil || w.state.Filled {
		return err
	} else if w.state.Revision == 0 {
		return errStale
	}
	sent := barrier.Barrier{w.Grains.Table().Shard("", app.BackfillKind, w.part.String()): 0} // those of earlier workers
	err := w.awaitSamples(ctx, sent)
	if err == nil {
		err = w.deletions.Update(ctx, w.Grains, w.part.App)
	}
	if err == nil {
		err = w.awaitRetractions(ctx)
	}
	if err == nil && w.state.Revision == 1 && w.demands() == nil { // only models wait for it
		err = w.commit(ctx, &pb.Advance{})
	}
	// A rebuild must not make reads of the past incomplete that were complete before.
	maySkip := w.app.State.Backfill.Rebuild == nil
	if err == nil && w.state.Revision == 1 && maySkip {
		err = w.commitCutoffs(ctx)
	}
	for err == nil && len(w.state.Ranges) > 0 {
		err = w.fillPage(ctx)
	}
	if err == nil && len(w.app.Pending.Labels) > 0 {
		err = w.Barrier.AwaitLabels(ctx, w.part.App)
	}
	if err != nil {
		return err
	}
	ready, err := w.finish(ctx)
	if !ready {
		return err
	}
	return w.commit(ctx, &pb.Advance{})
}

// awaitRetractions returns once no owner accepts a retraction that lacks the new series. A first one that starts later
// sees the pending version.
func (w *worker) awaitRetractions(ctx context.Context) error {
	first, err := entities.FirstRetraction(ctx, w.Grains, w.part.App)
	w.retractions = first != 0
	if wait := w.fence.Sub(w.Grains.Clock.Now()); w.retractions && wait > 0 {
		w.Grains.Clock.Wait(ctx, nil, wait)
	}
	return err
}

// fillPage reads the next page of the first range, and commits its samples in as many turns as they need.
func (w *worker) fillPage(ctx context.Context) error {
	if a, err := w.Apps.Load(ctx, w.part.App); err != nil || a.State.Revision != w.app.State.Revision {
		return errStale
	}
	clock, r, others := w.Grains.Clock, proto.CloneOf(w.state.Ranges[0]), w.state.Ranges[1:]
	// A shard knows only where it was split, so it would take the hashes of later initial shards for its own.
	initial := routing.NewTable(w.Grains.Table().Beginning())
	if _, last := initial.Range(initial.Of(r.Cursor.FirstHash)); last < r.Cursor.LastHash {
		unread := &pb.Range{Cursor: &scanv1.Cursor{FirstHash: last + 1, LastHash: r.Cursor.LastHash}}
		r.Cursor.LastHash, others = last, append(slices.Clip(others), unread)
	}
	if !r.Final {
		r.Cursor.End = 0
	}
	final := r.Final || !clock.Now().Before(w.fence)
	page, err := scan.ReadPage(ctx, w.Grains.Caller, w.request(), r.Cursor)
	if err != nil {
		return err
	}
	if page.Rest != nil {
		rest := proto.CloneOf(r)
		rest.Cursor, others = page.Rest, append(slices.Clip(others), rest)
	}
	r.Cursor.LastHash, r.Cursor.End, r.Final = page.Next.LastHash, page.Next.End, final
	if page.ExpiredBefore < w.app.State.Created {
		page.ExpiredBefore = 0
	}
	// The owners must have opened their cases. One that the backfill opens first is taken to have expired.
	if len(page.Rows) > 0 && w.reopensLabels() {
		err = w.Barrier.AwaitShards(ctx, page.Shard)
	}
	if err != nil {
		return err
	}
	b, err := w.newRefill(ctx, page.Rows, r)
	for last := false; err == nil && !last; {
		e := &pb.Advance{Ranges: others, ExpiredBefore: page.ExpiredBefore, Shard: page.Shard, Index: page.Next.End}
		sends := grains.MaxEffects
		if pace.Contended(ctx) {
			sends = contendedSends
		}
		last = b.take(e, r, w.deletions.Times, sends)
		if last {
			r.Cursor = page.Next
		}
		if !last || !page.Done || !final {
			e.Ranges = append([]*pb.Range{r}, others...)
		}
		pace.Yield(ctx)
		pace.Spend(ctx, time.Duration(sendsOf(e))*sendCPU)
		err = w.commit(ctx, e)
		pace.Resume(ctx)
		r = proto.CloneOf(r) // the shard may keep the event
	}
	if wait := w.fence.Sub(clock.Now()); err == nil && page.Done && !final && wait > 0 {
		clock.Wait(ctx, nil, wait)
	}
	return err
}

// commit journals an advance and waits for its sends.
func (w *worker) commit(ctx context.Context, e *pb.Advance) error {
	e.Revision, e.Deletions = w.state.Revision, w.deletions.Seq
	event, err := w.Grains.Event(w.part.Grain(), e)
	if err != nil {
		return err
	}
	done, err := w.admit(ctx, w.part.Grain(), sendsOf(e), len(event.Payload))
	if err != nil {
		return err
	}
	options := shardcall.CommitOptions{Ask: true, Started: true}
	results, err := w.Grains.StartCommit(ctx, []actors.Event{event}, options).Wait(ctx)
	done()
	if err != nil {
		return err
	}
	result := results[0]
	if refusal := answer.Outcome(result.Outcome, result.Reason); refusal != nil && result.Outcome != actors.Rejected {
		return refusal
	} else if refusal != nil || result.Reply == nil {
		return errStale
	}
	w.state = &pb.Part{}
	if err = shardcall.DecodeReply(result.Reply, w.state); err == nil && len(w.state.Deleted) > 0 {
		err = w.deletions.Update(ctx, w.Grains, w.part.App)
	}
	if err != nil {
		return err
	}
	return w.awaitSamples(ctx, barrier.Barrier{}.Add(result))
}

// awaitSamples also waits for the pairs that the samples cause, which would otherwise pile up.
func (w *worker) awaitSamples(ctx context.Context, sent barrier.Barrier) error {
	if err := w.Barrier.AwaitDelivery(ctx, sent); err != nil {
		return err
	}
	return w.Barrier.AwaitPairs(ctx, w.app)
}
