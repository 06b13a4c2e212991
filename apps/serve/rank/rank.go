// Package rank makes the ranked lists of apps, and serves the catalogues of their items.
package rank

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps/analyze/decisionmetrics"
	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/apps/serve/itemindex"
	"github.com/granary-dev/granary/apps/serve/lists"
	"github.com/granary-dev/granary/apps/write/ingest"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/intake"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/ranking"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/internal/lru"
	"github.com/granary-dev/granary/internal/spelling"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const (
	// maxRankedBytes bounds a list with its features, which its record and its case store.
	maxRankedBytes = 512 << 10
	// maxSampleBytes leaves room for the labels and the layout in the value of the owner's turn.
	maxSampleBytes = 160 << 10
)

// Service makes ranked lists from the node's copies of features, models and lists.
type Service struct {
	Grains *shardcall.Grains
	Apps   *registry.Registry
	// Lengths follows the lists that this node has returned.
	Lengths decisionmetrics.ListLengths
	// NewID, if set, replaces the generator of list ids.
	NewID func() string

	lists  *lists.Service
	ingest *ingest.Service

	copies lru.Cache[copyKey, *aged[*ranking.Copy]]
	items  *itemindex.Reader
	// shared has the last models and lists, by grain.
	shared lru.Cache[grains.Ref, *aged[any]]
	// timeouts has the time at which each unresponsive shard last got the full timeout.
	timeouts sync.Map
	// generated counts the generated list ids.
	generated atomic.Uint64
}

// New returns a service with empty caches.
func New(apps *registry.Registry, listed *lists.Service, events *ingest.Service) *Service {
	return &Service{Grains: apps.Grains, Apps: apps, lists: listed, ingest: events, items: itemindex.NewReader(),
		copies: lru.New[copyKey, *aged[*ranking.Copy]](copyCacheBytes).ExpireIdle(spec.MaxStale),
		shared: lru.New[grains.Ref, *aged[any]](sharedCacheBytes)}
}

// Rank is AppService.Rank. This node makes the list, and the event's owner stores it.
func (s *Service) Rank(ctx context.Context, req *appv1.RankRequest) (*appv1.RankResponse, error) {
	if !intake.Plain(req.RequestId, ingest.MaxBatchIDBytes) {
		return nil, answer.Invalid(registry.InvalidEvent, "request_id",
			"must be at most %d bytes of UTF-8 without control characters", ingest.MaxBatchIDBytes)
	}
	b, err := s.ingest.NewBatch(ctx, req.App, req.Event)
	if err != nil {
		return nil, err
	}
	ranker, err := rankerOf(b.App(), req.Event)
	if err != nil {
		return nil, err
	}
	var fault *plan.FieldError
	err = b.Add(ctx, []string{req.Json}, func(int) string { return req.RequestId },
		func(_ int, _ plan.Row, found *plan.FieldError) { fault = found })
	if err != nil {
		return nil, err
	} else if fault != nil {
		return nil, registry.ErrInvalidEvent("json", fault)
	}
	now, e := s.Apps.Now().UnixMicro(), b.Last()
	request, fault := ranking.ReadRequest(ranker, req.Json, now)
	if fault != nil {
		return nil, registry.ErrInvalidEvent("json", fault)
	}
	if request.ID == "" {
		request.ID = s.generateListID(e, ranker.Request)
	}

	at := ranker.Request.Time(request.Fields, now)
	store := &rankStore{Service: s, ctx: ctx, app: b.App(), owner: e.Key, at: at, now: at == now,
		fresh: req.Fresh}
	message := e.Message.(*pb.Event)
	message.Ranked = request.Rank(store)
	if store.err != nil {
		return nil, store.err
	} else if message.Ranked.SizeVT() > maxRankedBytes {
		return nil, answer.Invalid(answer.RequestTooLarge, "json.limit", "the features of the list exceed %d KiB; ask for "+
			"fewer items", maxRankedBytes>>10)
	} else if !b.App().SamplesFit(message, now, maxSampleBytes) {
		return nil, answer.Invalid(answer.RequestTooLarge, "json.limit", "the list would add more than %d KiB to the "+
			"features of %s; ask for fewer items", maxSampleBytes>>10, ranker.Shown.Name)
	}
	e.Payload, _ = message.MarshalVT() // it cannot fail
	res, err := b.CommitRanking(ctx)
	if err != nil {
		return nil, err
	}
	res.Ranking = request.Respond(res.Ranking)
	if res.Ranking.Offset == 0 && !res.Duplicate { // a last page is short, and a retry is no new list
		s.Lengths.Add(req.App, req.Event, len(res.Ranking.Items), request.Limit)
	}
	return res, nil
}

// Preview returns the list that a request would get, and why it lacks some items. It stores nothing.
func (s *Service) Preview(ctx context.Context, a *registry.App, req *appv1.PreviewEventRequest,
) (*appv1.Ranking, []*appv1.MissingItem, error) {
	if len(req.Why) > plan.MaxLimit {
		return nil, nil, answer.Invalid(answer.MalformedRequest, "why", "has %d keys; at most %d are allowed", len(req.Why),
			plan.MaxLimit)
	}
	ranker, err := rankerOf(a, req.Event)
	if err != nil {
		return nil, nil, err
	}
	now := s.Apps.Now().UnixMicro()
	request, fault := ranking.ReadRequest(ranker, req.Json, now)
	if fault != nil {
		return nil, nil, registry.ErrInvalidEvent("json", fault)
	}
	request.Variant = req.Variant
	if req.Variant != "" && spec.Index(ranker.Variants, req.Variant) < 0 {
		return nil, nil, answer.Invalid(answer.MalformedRequest, "variant", "%s",
			spelling.Unknown("variant of "+req.Event, req.Variant, spec.Names(ranker.Variants)))
	}
	at := ranker.Request.Time(request.Fields, now)
	store := &rankStore{Service: s, ctx: ctx, app: a, at: at, now: at == now, fresh: true}
	list, missing := request.Preview(store, req.Why)
	return list, missing, store.err
}

func rankerOf(a *registry.App, event string) (*plan.Ranker, error) {
	switch e := a.Active.Event(event); {
	case e != nil && e.Ranker != nil:
		return e.Ranker, nil
	case spec.Index(a.Newest().Spec.Rank, event) >= 0:
		return nil, a.ErrPending(answer.UnknownEvent, "event", event)
	}
	return nil, answer.InvalidCode(codes.NotFound, answer.UnknownEvent, "event",
		"%s is not ranked; add it to rank in the app file", event)
}

// generateListID returns an id that fits the event's id field, so that a label can name it.
func (s *Service) generateListID(e *actors.Event, declared *plan.Event) string {
	if s.NewID != nil {
		return s.NewID()
	}
	hash := xxhash.Sum64(fmt.Append(slices.Clip(e.Payload), e.ID, s.Apps.Now().UnixNano(), s.generated.Add(1)))
	if spec.Find(declared.Fields, declared.Id).GetType() == appv1.Type_TYPE_INT {
		return strconv.FormatUint(hash>>1, 10)
	}
	return fmt.Sprintf("%016x", hash)
}
