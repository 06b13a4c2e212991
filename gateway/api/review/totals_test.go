package review_test

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps"
	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains/system/review"
	"github.com/granary-dev/granary/node"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	entityv1 "github.com/granary-dev/granary/proto/granary/entity/v1"
	pb "github.com/granary-dev/granary/proto/granary/review/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/testapp"
	"github.com/granary-dev/granary/test/testkit/testnode"
)

// countingRouter counts the reads of the queue.
type countingRouter struct {
	routing.Router
	reads atomic.Int64
	// noIndex makes each leader report that its index is unusable.
	noIndex bool
}

func (c *countingRouter) Read(shard uint64, r *actors.Read) error {
	if r.List != nil || r.Get != nil && r.Get.Kind.Name == review.KindName ||
		r.Call != nil && strings.HasSuffix(r.Call.Method, "/Queue") {
		c.reads.Add(1)
	}
	if done := r.Done; c.noIndex && r.Call != nil && strings.HasSuffix(r.Call.Method, "/Queue") {
		r.Done = func(r *actors.Read) {
			unusable, _ := (&entityv1.QueueResponse{Unusable: true}).MarshalVT()
			r.Call.Response = append(r.Call.Response, unusable...)
			done(r)
		}
	}
	return c.Router.Read(shard, r)
}

func TestTotalsReadEachShardOnce(t *testing.T) {
	t.Parallel()
	const shards, cases = 2, 600
	catalog, ctx, d := testapp.Catalog(), t.Context(), desk{Client: testapp.New(t, nil)}
	router := &countingRouter{Router: testnode.Start(t, node.Options{Catalog: catalog, Shards: shards}).Router()}
	s := apps.New(catalog, router, shardcall.SystemClock{}).Reviews
	apply := func(source string) {
		file, err := s.Apps.Parse(ctx, source, nil, registry.Anyone)
		d.must(file, err)
		d.must(s.Apps.Apply(ctx, file, false, ""))
		d.must(s.Apps.LoadFresh(ctx, "pay"))
	}
	apply(labelled)
	batch, sources := &appv1.SendEventsRequest{App: "pay", Event: "payment"}, []string{"app/pay"}
	for i := range cases {
		batch.Events = append(batch.Events, payment(fmt.Sprint(i), i, fmt.Sprint("c", i), fmt.Sprint("d", i%20), 100+i))
	}
	d.must(s.Ingest.Send(ctx, batch))
	testkit.Eventually(t, "every case", func() bool {
		all, _, err := s.List(ctx, sources, &pb.ListCasesRequest{}, "", cases)
		return err == nil && len(all) == cases
	})

	for i, req := range []*pb.ListCasesRequest{{State: open}, {Key: "d1"}, {Rule: "large", Order: pb.Order_ORDER_AMOUNT}} {
		req.Totals = true
		poll := func(noIndex bool) (string, int64) {
			router.noIndex = noIndex
			router.reads.Store(0)
			page, next, totals, err := s.ListSorted(ctx, sources, req, "", 1)
			d.must(page, err)
			return fmt.Sprint(page, next, totals), router.reads.Load()
		}
		want, scanned := poll(true)
		first, _ := poll(false)
		apply(strings.Replace(labelled, "cents == 1", fmt.Sprint("cents == ", 2+i), 1))
		second, reads := poll(false)
		if first != want || second != want {
			t.Errorf("%v: got %s and then %s, want %s", req, first, second, want)
		}
		if reads != shards+1 || scanned < cases/20 {
			t.Errorf("%v: %d reads, and %d without the index", req, reads, scanned)
		}
	}
}

// awaitTotals takes "CASES:AMOUNT FIELD" for each total.
func (d desk) awaitTotals(state pb.State, want ...string) {
	d.T.Helper()
	testkit.SucceedsSoon(d.T, func() error {
		res, err := d.ListCases(d.T.Context(), &pb.ListCasesRequest{State: state, Totals: true})
		var got []string
		for _, t := range res.GetTotals() {
			got = append(got, fmt.Sprintf("%d:%v %s", t.Cases, t.GetAmount(), t.AmountField))
		}
		if err == nil && fmt.Sprint(got) != fmt.Sprint(want) {
			err = fmt.Errorf("the totals of %v are %q, want %q", state, got, want)
		}
		return err
	})
}

func (d desk) retract(ids ...string) {
	d.T.Helper()
	d.must(appv1.NewRetractionServiceClient(d.conn).RetractEvents(d.T.Context(),
		&appv1.RetractEventsRequest{App: "pay", Event: "payment", Ids: ids}))
}

func TestTotalsFollowVersionsRetractionsAndDeletions(t *testing.T) {
	d := start(t)
	d.Apply(priced)
	d.awaitTotals(open)
	d.Send("payment", `{"id":"a","card":"ada","cents":1,"sum":0.25}`, `{"id":"b","card":"bob","cents":2,"sum":0.5}`)
	d.awaitTotals(open, "2:3 cents")
	d.Apply(priced + "    amount: sum")
	d.awaitTotals(open, "2:0.75 sum")

	var huge []string // some share a shard with the small amounts, which a rounded sum would lose
	for i := range 16 {
		huge = append(huge, fmt.Sprint(i))
		d.Send("payment", fmt.Sprintf(`{"id":"%d","card":"eve","sum":1e20}`, i))
	}
	d.awaitTotals(open, "18:1.6e+21 sum")
	d.retract(huge...)
	d.awaitTotals(open, "2:0.75 sum")

	d.must(nil, d.markDecision("a", fraudulent, ""))
	d.awaitTotals(open, "1:0.5 sum")
	d.awaitTotals(fraudulent, "1:0.25 sum")
	d.must(d.DeleteEntity(t.Context(), &appv1.DeleteEntityRequest{App: "pay", Entity: "card", Key: "ada"}))
	d.awaitTotals(fraudulent)
}

func TestTotalsFollowAnUndo(t *testing.T) {
	d := start(t)
	d.Apply(labelled)
	d.Send("payment", payment("a", 1, "ada", "x", 100))
	d.awaitTotals(open, "1:100 cents")
	d.must(d.SendEvents(t.Context(), &appv1.SendEventsRequest{App: "pay", Event: "chargeback", History: true,
		ImportId: "wrong", Events: []string{`{"payment":"a"}`}}))
	d.awaitTotals(fraudulent, "1:100 cents")
	d.awaitTotals(open)

	req := &appv1.UndoImportRequest{App: "pay", ImportId: "wrong"}
	for more := true; more; more = req.PageToken != "" {
		res, err := appv1.NewRetractionServiceClient(d.conn).UndoImport(t.Context(), req)
		d.must(res, err)
		req.PageToken = res.NextPageToken
	}
	d.awaitTotals(fraudulent)
	d.awaitTotals(open, "1:100 cents")
}
