package apps

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/gateway/answer"
	"github.com/granary-dev/granary/gateway/intake"
	"github.com/granary-dev/granary/internal/apps/capability"
	"github.com/granary-dev/granary/internal/cluster/shardcall"
	"github.com/granary-dev/granary/internal/kinds/app/plan"
	"github.com/granary-dev/granary/internal/kinds/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const (
	// maxRankedBytes bounds a list with its features, which its record and its case store.
	maxRankedBytes = 512 << 10
	// maxSampleBytes leaves room for the labels and the layout in the value of the owner's turn.
	maxSampleBytes = 160 << 10
)

// Rank is AppService.Rank. This node makes the list, and the event's owner stores it.
func (s *RankService) Rank(ctx context.Context, req *appv1.RankRequest) (*appv1.RankResponse, error) {
	if !intake.Plain(req.RequestId, maxBatchIDBytes) {
		return nil, answer.Invalid(InvalidEvent, "request_id", "must be at most %d bytes of UTF-8 without control characters",
			maxBatchIDBytes)
	}
	b, err := s.newBatch(ctx, req.App, req.Event)
	if err != nil {
		return nil, err
	}
	ranker, err := b.loaded.rankerOf(req.Event)
	if err != nil {
		return nil, err
	}
	fault := b.Add(req.Json, req.RequestId)
	if fault != nil {
		return nil, invalidEvent("json", fault)
	}
	now, e := s.Now().UnixMicro(), &b.events[0]
	request, fault := ranker.ReadRequest(req.Json, now)
	if fault != nil {
		return nil, invalidEvent("json", fault)
	}
	if request.Offset > 0 && !capability.RankPaging.ActiveIn(s.Grains.Catalog) {
		return nil, shardcall.UpgradePending() // older nodes would count the positions from 1
	}
	if request.ID == "" {
		request.ID = s.generateListID(e, ranker.Request)
	}

	at := ranker.Request.Time(request.Fields, now)
	store := &rankStore{RankService: s, ctx: ctx, app: b.loaded, owner: e.Key, at: at, now: at == now,
		fresh: req.Fresh}
	message := e.Message.(*pb.Event)
	message.Ranked = ranker.Rank(request, store)
	if store.err != nil {
		return nil, store.err
	} else if message.Ranked.SizeVT() > maxRankedBytes {
		return nil, answer.Invalid(answer.RequestTooLarge, "json.limit", "the features of the list exceed %d KiB; ask for "+
			"fewer items", maxRankedBytes>>10)
	} else if !b.loaded.SamplesFit(message, now, maxSampleBytes) {
		return nil, answer.Invalid(answer.RequestTooLarge, "json.limit", "the list would add more than %d KiB to the "+
			"features of %s; ask for fewer items", maxSampleBytes>>10, ranker.Shown.Name)
	}
	e.Payload, _ = message.MarshalVT() // it cannot fail
	res, err := b.commitRanking(ctx)
	if err != nil {
		return nil, err
	}
	res.Ranking = ranker.Respond(request, res.Ranking)
	return res, nil
}

func (s *RankService) preview(ctx context.Context, a *App, req *appv1.PreviewEventRequest,
) (*appv1.Ranking, []*appv1.MissingItem, error) {
	if len(req.Why) > plan.MaxLimit {
		return nil, nil, answer.Invalid(answer.MalformedRequest, "why", "has %d keys; at most %d are allowed", len(req.Why),
			plan.MaxLimit)
	}
	ranker, err := a.rankerOf(req.Event)
	if err != nil {
		return nil, nil, err
	}
	now := s.Now().UnixMicro()
	request, fault := ranker.ReadRequest(req.Json, now)
	if fault != nil {
		return nil, nil, invalidEvent("json", fault)
	}
	at := ranker.Request.Time(request.Fields, now)
	store := &rankStore{RankService: s, ctx: ctx, app: a, at: at, now: at == now, fresh: true}
	list, missing := ranker.Preview(request, store, req.Why)
	return list, missing, nil
}

func (a *App) rankerOf(event string) (*plan.Ranker, error) {
	switch e := a.Active.Event(event); {
	case e != nil && e.Ranker != nil:
		return e.Ranker, nil
	case spec.Index(a.Newest().Spec.Rank, event) >= 0:
		return nil, a.errPending(UnknownEvent, "event", event)
	}
	return nil, answer.InvalidCode(codes.NotFound, UnknownEvent, "event",
		"%s is not ranked; add it to rank in the app file", event)
}

// generateListID returns an id that fits the event's id field, so that a label can name it.
func (s *RankService) generateListID(e *actors.Event, declared *plan.Event) string {
	hash := xxhash.Sum64(fmt.Append(slices.Clip(e.Payload), e.ID, s.Now().UnixNano(), s.generated.Add(1)))
	if spec.Find(declared.Fields, declared.Id).GetType() == appv1.Type_TYPE_INT {
		return strconv.FormatUint(hash>>1, 10)
	}
	return fmt.Sprintf("%016x", hash)
}

// commitRanking returns the list that the owner has stored. For a retry, that is the first one.
func (b *Batch) commitRanking(ctx context.Context) (*appv1.RankResponse, error) {
	b.Start(ctx, false, false)
	res, err := b.Wait(ctx)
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
