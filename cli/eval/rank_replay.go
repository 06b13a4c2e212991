package eval

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"
	"strconv"
	"time"

	"google.golang.org/grpc"

	"github.com/granary-dev/granary/dataset"
	"github.com/granary-dev/granary/dataset/tabular"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/internal/spelling"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

const (
	// trainingLists is the most lists before the test period from which a model learns.
	trainingLists = 4000
	// A request is sent once it has this many events or bytes.
	requestEvents, requestBytes = 1000, 1 << 20
)

// RankInput is what the replay of an app needs besides the rows.
type RankInput struct {
	Source string
	Models []*appv1.ModelFile
	// Catalog may be nil.
	Catalog *dataset.Set[dataset.AppEvent]
	// Request has constant values for fields of the requests.
	Request map[string]string
}

// appRecommender replays rows through an app.
type appRecommender struct {
	*RankApp
	ctx    context.Context
	client appv1.AppServiceClient
	result *RankResult
	// request has the members that all requests share.
	request string
	calls   int

	// pending has the unsent events, which are of one type.
	pending      *appv1.SendEventsRequest
	pendingBytes int
	// item is the catalogue's next row, or nil if that is still to be pulled.
	item     *dataset.AppEvent
	nextItem func() (dataset.AppEvent, error, bool)
}

// Run measures the app on a node that does not have it. The plan is made from [RankApp.Data].
func (a *RankApp) Run(ctx context.Context, conn grpc.ClientConnInterface, p *RecommendPlan, in RankInput,
	progress Progress,
) (*RecommendResult, error) {
	r := &appRecommender{RankApp: a, ctx: ctx, client: appv1.NewAppServiceClient(conn),
		request: fmt.Sprintf(`{"limit":%d}`, listLength),
		result:  &RankResult{Rank: a.Request.Name, Variant: a.variant.Name, Score: a.variant.Score}}
	known := spec.Names(spec.ReadFields(a.Request.EventSpec))
	for field, value := range in.Request {
		if !slices.Contains(known, field) {
			return nil, fmt.Errorf("--set: %s", spelling.Unknown("field of "+a.Request.Name, field, known))
		}
		r.request = withField(r.request, a.Request, field, value)
	}
	source, err := a.rewrite(in.Source, p.result.IncludeSeen)
	if err != nil {
		return nil, err
	}
	_, err = r.client.ApplyApp(ctx, &appv1.ApplyAppRequest{Source: source, Files: in.Models})
	if err != nil {
		return nil, err
	}
	if in.Catalog != nil {
		var stop func()
		r.nextItem, stop = iter.Pull2(in.Catalog.All())
		defer stop()
	}

	// New items are sampled at the rate of the others.
	fresh := spaced(p.fresh, (len(p.fresh)*p.result.Tested+p.result.Eligible-1)/p.result.Eligible)
	var training []ratingCase
	if a.learns {
		training = spaced(p.earlier, trainingLists)
	}
	r.result.TrainingLists, r.result.NewItems.Eligible = len(training), len(p.fresh)
	err = p.replay(ctx, r, progress, training, fresh)
	if err != nil {
		return nil, err
	}
	r.result.NewItems.measure(fresh)
	r.result.HidesRepeats = p.result.Repeats > 0 && a.excludedHistory() > 0
	p.result.App = r.result
	return &p.result, nil
}

// withField sets a field of an event's JSON. Every type of field accepts text.
func withField(json string, e *plan.Event, name, value string) string {
	field := cmp.Or(spec.Find(e.Fields, name), &appv1.Field{Name: name})
	return dataset.WithValue(json, spec.Paths(field)[0], tabular.JSONString(value))
}

func withTime(json string, e *plan.Event, at time.Time) string {
	return withField(json, e, cmp.Or(e.EventSpec.Time, replayTime), at.Format(time.RFC3339Nano))
}

// callID makes a retry safe.
func (r *appRecommender) callID() string {
	r.calls++
	return strconv.Itoa(r.calls)
}

func (r *appRecommender) send(event, json string) error {
	if r.pending.GetEvent() != event || len(r.pending.Events) == requestEvents || r.pendingBytes > requestBytes {
		err := r.flush()
		if err != nil {
			return err
		}
		r.pending = &appv1.SendEventsRequest{App: r.name, Event: event, BatchId: r.callID(), WaitAll: true, History: true,
			OmitDecisions: true, ListConflicts: true}
	}
	r.pending.Events = append(r.pending.Events, json)
	r.pendingBytes += len(json)
	return nil
}

func (r *appRecommender) flush() error {
	if r.pending == nil {
		return nil
	}
	_, err := r.client.SendEvents(r.ctx, r.pending)
	r.pending, r.pendingBytes = nil, 0
	return err
}

// sendCatalog sends the items up to a time. Those without a time get the one of the first call.
func (r *appRecommender) sendCatalog(until time.Time) error {
	for r.nextItem != nil {
		if r.item == nil {
			item, err, more := r.nextItem()
			if err != nil || !more {
				return err
			}
			r.item = &item
		}
		json := r.item.JSON
		if r.item.Time.After(until) {
			break
		} else if r.item.Time.IsZero() || r.Catalog.EventSpec.Time == "" {
			json = withTime(json, r.Catalog, until)
		}
		r.item = nil
		err := r.send(r.Catalog.Name, json)
		if err != nil {
			return err
		}
	}
	return nil
}

func (r *appRecommender) add(row dataset.Rating) error {
	err := r.sendCatalog(row.Time)
	if err != nil {
		return err
	}
	return r.send(r.Event.Name, row.JSON)
}

// position takes only the user and the time from the row, because its other values may reveal the item.
func (r *appRecommender) position(row dataset.Rating) (int, error) {
	err := cmp.Or(r.sendCatalog(row.Time), r.flush())
	if err != nil {
		return 0, err
	}
	id, json := r.callID(), withTime(withField(r.request, r.Request, r.User, row.User), r.Request, row.Time)
	if r.Request.Id != "" { // which seeds the exploration
		json = withField(json, r.Request, r.Request.Id, id)
	}
	res, err := r.client.Rank(r.ctx,
		&appv1.RankRequest{App: r.name, Event: r.Request.Name, Json: json, RequestId: id, Fresh: true})
	if err != nil {
		return 0, fmt.Errorf("rank %s for line %d: %w", r.Request.Name, row.Line, err)
	}
	r.result.count(res.Ranking)
	chosen := func(item *appv1.RankedItem) bool { return item.Key == row.Product }
	return 1 + slices.IndexFunc(res.Ranking.Items, chosen), r.sendLabels(res.Ranking, row)
}

func (r *appRecommender) sendLabels(list *appv1.Ranking, row dataset.Rating) error {
	for _, item := range list.Items {
		chosen := item.Key == row.Product
		if r.label == nil || !chosen && r.label.OtherwiseFalse {
			continue
		}
		err := r.send(spec.LabelEvent(r.label.Name), fmt.Sprintf(`{"id":%q,"item":%s,"value":%t,"at":%q}`, list.Id,
			tabular.JSONString(item.Key), chosen, row.Time.Format(time.RFC3339Nano)))
		if err != nil {
			return err
		}
	}
	return nil
}
