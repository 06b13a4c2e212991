package apps_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/system/review"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const (
	amountFeatures = "sum: {sum: sale.cents}, max: {max: sale.cents}, last: {last: sale.cents}, rate: {rate: fraud}, "
	// weekOfSales is the difference of the ids of two sales that are a week apart.
	weekOfSales = 7 * 24 * 60
)

// wantExact reads some features of the shop x. at may be nil.
func (r *rig) wantExact(at *timestamppb.Timestamp, features, want string) {
	r.t.Helper()
	res, err := r.Reads.Features(r.t.Context(), &appv1.GetFeaturesRequest{App: "a", Entity: "shop", Keys: []string{"x"},
		Features: strings.Fields(features), At: at})
	r.must(err)
	var got []string
	for _, v := range res.Rows[0].Values {
		got = append(got, fmt.Sprint(plan.FromProto(v)))
	}
	if row := res.Rows[0]; strings.Join(got, " ") != want || len(row.Incomplete)+len(row.Approximate) > 0 {
		r.t.Fatalf("%s: got %v, want exactly %s", features, row, want)
	}
}

func (r *rig) sendImported(id, event string, events ...string) {
	r.t.Helper()
	_, err := r.Send(r.t.Context(), &appv1.SendEventsRequest{App: "a", Event: event, Events: events, WaitAll: true,
		History: true, ImportId: id})
	r.must(err)
}

func (r *rig) undoAllPages(id string) (retracted uint32) {
	r.t.Helper()
	for req := (&appv1.UndoImportRequest{App: "a", ImportId: id}); ; {
		res, err := r.Retractions.UndoImport(r.t.Context(), req)
		r.must(err)
		retracted += res.Retracted
		req.PageToken = res.NextPageToken
		if req.PageToken == "" {
			return retracted
		}
	}
}

func reportAt(sale, second int, fraud bool) string {
	return fmt.Sprintf(`{"sale":"%d","at":%d,"fraud":%v}`, sale, salesStart+second, fraud)
}

func TestRetractionRecomputesSummarizedEvents(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 2, labelled(amountFeatures)+decides)
		r.send(saleOf(1, "ada", "x", 10), saleOf(2, "ada", "x", 4000), saleOf(3, "bob", "x", 30), saleOf(4, "bob", "x", 9000),
			saleOf(weekOfSales, "bob", "x", 20), saleOf(2*weekOfSales, "ada", "x", 5))
		r.report(1, 2, 4)
		r.takeBack("sale", "2", "4", fmt.Sprint(2*weekOfSales))
		r.send(saleOf(2, "ada", "x", 4000), saleOf(5, "cy", "x", 1)) // a late retry, and a late event
		r.report(2 * weekOfSales)
		r.wantExact(nil, "n sum max last frauds rate", "4 61 30 20 1 0.25")
		r.wantExact(timestamppb.New(time.Unix(salesStart+150, 0)), "n max last", "1 10 10")
	})
}

func TestConcurrentRetractionsRemoveOneSample(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 2, unlabelled)
		r.send(saleOf(1, "ada", "x", 1), strings.Replace(saleOf(1, "ada", "x", 1), `"1"`, `"twin"`, 1))
		var calls sync.WaitGroup
		for range 4 {
			calls.Go(func() {
				_, err := r.Retractions.RetractEvents(t.Context(),
					&appv1.RetractEventsRequest{App: "a", Event: "sale", Ids: []string{"1"}})
				if err != nil {
					t.Error(err)
				}
			})
		}
		calls.Wait()
		r.want("n", 1, "x")
		repeat := &pb.RetractEvent{Seq: 1, Arrived: r.Now().UnixMicro(), Applied: r.app().Active.Applied}
		if err := r.Grains.Ask(t.Context(), app.EntityGrain("a/card/ada"), repeat, nil); err == nil {
			t.Error("the owner accepts a repeated retraction")
		}
	})
}

func TestRetractionSparesAKeyThatWasDeletedSince(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 1, unlabelled)
		r.send(saleOf(1, "ada", "x", 1))
		r.delete("shop", "x")
		r.send(strings.Replace(saleOf(1, "ada", "x", 1), `"1"`, `"twin"`, 1))
		r.takeBack("sale", "1")
		r.want("n", 1, "x")
	})
}

func TestRetractionSparesAKeyThatHasExpiredSince(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 1, strings.Replace(unlabelled, "key: shop,", "key: shop, ttl: 3h,", 1))
		r.send(saleOf(1, "ada", "x", 1))
		r.ahead.Add(int64(4 * time.Hour))
		_, err := r.Grains.DeleteGrain(t.Context(), grains.Ref{Kind: app.EntityKind, Key: "a/shop/x"})
		r.must(err)
		r.send(strings.Replace(saleOf(1, "ada", "x", 1), `"1"`, `"twin"`, 1))
		r.takeBack("sale", "1")
		r.want("n", 1, "x")
	})
}

func TestRetractionFindsAnOlderEventWithTheID(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 1, unlabelled)
		r.send(saleOf(1, "ada", "x", 1))
		r.ahead.Add(int64(40 * 24 * time.Hour))
		r.send(`{"id":"1","card":"ada","shop":"x","cents":1}`) // a new sale, since a retry would be refused
		r.want("n", 2, "x")
		r.takeBack("sale", "1")
		r.want("n", 0, "x")
	})
}

func TestRetractionOnAHotKey(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 2, labelled(amountFeatures))
		r.must(r.Grains.Ask(t.Context(), app.RegistryGrain("a"), &pb.ReportHot{Hash: app.KeyHash("a/shop/x")}, nil))
		r.send(saleOf(1, "ada", "x", 10), saleOf(2, "ada", "x", 4000), saleOf(3, "bob", "x", 30),
			saleOf(weekOfSales, "ada", "x", 20))
		combiner, err := r.Grains.StartGet(t.Context(), app.CombinerKind+"/"+app.CombinerKey("a/card/ada"))()
		if err != nil || combiner.Seq < 3 {
			t.Fatalf("the sales did not pass through a combiner: %v, %v", combiner, err)
		}
		r.report(1, 2)
		r.sendAs("sale", false, saleOf(weekOfSales+1, "bob", "x", 9000)) // may still be in its combiner
		r.takeBack("sale", "2", fmt.Sprint(weekOfSales+1))
		r.wantExact(nil, "n sum max last frauds", "3 60 30 20 1")
	})
}

func TestUndoFreesTheIDOfARetractedRowOnce(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 2, labelled(amountFeatures)+decides)
		r.sendImported("bad", "sale", saleOf(1, "ada", "x", 100), saleOf(2, "ada", "x", 200), saleOf(3, "ada", "x", 400))
		r.takeBack("sale", "1", "2")
		if n := r.undoAllPages("bad"); n != 1 {
			t.Errorf("%d events were retracted, want 1", n)
		}
		corrected := []string{saleOf(1, "ada", "x", 1), saleOf(2, "ada", "x", 2), saleOf(3, "ada", "x", 4)}
		r.sendImported("good", "sale", corrected...)
		r.wantExact(nil, "n sum", "3 7")
		r.undoAllPages("bad")
		r.send(corrected...)
		r.wantExact(nil, "n sum", "3 7")
	})
}

func TestUndoSurvivesACrashAndAllowsTheSameIDs(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 2, labelled(amountFeatures)+decides)
		live := saleOf(0, "ada", "x", 7)
		r.send(live)
		file := func(cents int) []string {
			rows := []string{live}
			for i := 1; i <= 20; i++ {
				rows = append(rows, saleOf(i*weekOfSales, i%7, "x", cents))
			}
			return rows
		}
		r.sendImported("bad", "sale", file(300)...)
		r.sendImported("bad", "report", reportAt(0, 1, true), reportAt(weekOfSales, 1, true))
		r.report(2 * weekOfSales)
		first, err := r.Retractions.UndoImport(t.Context(), &appv1.UndoImportRequest{App: "a", ImportId: "bad"})
		r.must(err)
		r.fs = r.fs.CrashClone(vfs.CrashCloneCfg{})
		r.start()
		if n := first.Retracted + r.undoAllPages("bad"); n != 22 {
			t.Errorf("%d events were retracted, want 22", n)
		}
		r.wantExact(nil, "n sum max last frauds", "1 7 7 7 0")

		r.sendImported("good", "sale", file(3)...)
		r.sendImported("good", "report", reportAt(weekOfSales, 1, true))
		if n := r.undoAllPages("bad"); n != 0 {
			t.Errorf("a repeated undo retracted %d events", n)
		}
		r.send(file(3)...)
		r.wantExact(nil, "n sum max last frauds", "21 67 7 3 2")
	})
}

func TestLabelsReachTheCorrectedRowThatPrecededTheUndo(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 2, labelled("")+decides)
		r.sendImported("bad", "sale", saleOf(1, "x", "ada", 5))
		r.report(1)
		r.send(saleOf(1, "ada", "x", 5))
		r.undoAllPages("bad")
		r.want("frauds", 0, "ada")
		r.want("frauds", 1, "x")
	})
}

func TestUndoneLabelRestoresTheEarlierOneAndTheReview(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 2, labelled(amountFeatures)+decides)
		r.send(saleOf(1, "ada", "x", 9000))
		r.sendImported("first", "report", reportAt(1, 100, true))
		r.sendImported("second", "report", reportAt(1, 200, false))
		c := &pb.Case{}
		r.must(r.Grains.Get(t.Context(), app.CaseGrain("a/sale/1"), c))
		grain := review.Grain(c.Flag.Review)
		r.wantExact(nil, "frauds rate", "0 0")

		r.undoAllPages("second")
		r.wantExact(nil, "frauds rate", "1 1")
		state := &pb.Review{}
		r.must(r.Grains.Get(t.Context(), grain, state))
		if !state.Mark.GetFraud() {
			t.Errorf("the review has the mark %v, want fraud", state.Mark)
		}

		r.takeBack("report", "1")
		r.wantExact(nil, "frauds rate", "0 <nil>") // a declined sale counts only with a label
		get, err := r.Grains.StartGet(t.Context(), grain)()
		if err != nil || get.Seq != review.OpenSeq {
			t.Errorf("the review is not open again: %v, %v", get, err)
		}

		r.takeBack("sale", "1")
		if r.exists(grain) {
			t.Error("the retracted sale is still in the review queue")
		}
		for n := range app.Tallies {
			tally := &pb.Tally{}
			r.must(r.Grains.Get(t.Context(), app.TallyKind+"/"+app.TallyKey("a", n), tally))
			for _, count := range []string{"decisions:", "positives:", "negatives:", "mismatches:"} {
				if strings.Contains(tally.String(), count) {
					t.Errorf("a tally still counts %s %v", count, tally)
				}
			}
		}
	})
}

func TestBackfillSkipsRetractedEventsAndLabels(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 2, labelled("")+decides)
		r.send(saleOf(1, "ada", "x", 1), saleOf(2, "ada", "x", 9000), saleOf(3, "bob", "x", 4), saleOf(4, "bob", "x", 8))
		r.report(1, 2, 3)
		r.takeBack("sale", "2")
		r.takeBack("report", "3")
		r.apply(labelled(amountFeatures) + decides)
		_, err := r.Retractions.RetractEvents(t.Context(),
			&appv1.RetractEventsRequest{App: "a", Event: "sale", Ids: []string{"4"}})
		if err == nil || answer.Of(err).Reason != registry.BackfillRunning {
			t.Errorf("a retraction of an event that the backfill reads returned %v", err)
		}
		r.send(saleOf(5, "ada", "x", 16))
		r.takeBack("sale", "5")
		r.fill(nil)
		r.takeBack("sale", "4")
		r.wantExact(nil, "n sum max frauds rate", "2 5 4 1 0.5")
	})
}

func TestBackfillSkipsTheRecheckOfARetractedEvent(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 1, cardsOnly)
		r.send(sale(1, 1)) // the shard's copy of the app lacks refunds, so they are provisional
		withRefunds := strings.Replace(cardsOnly, "events: {",
			"events: {refund: {fields: {id: string, card: string, shop: string}, id: id}, ", 1)
		r.apply(withRefunds)
		r.sendAs("refund", false, saleOf(1, 1, "x", 1), saleOf(2, 1, "x", 1))
		r.ahead.Add(int64(time.Minute))
		r.takeBack("refund", "2")
		r.apply(withRefunds + "  shop: {key: shop, features: {n: {count: refund}}}")
		r.fill(nil)
		r.want("n", 1, "x")
	})
}

func TestUndoTakesBackPairs(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 2, paired)
		r.sendImported("first", "sale", visit("ada", 2, 20), visit("ada", 3, 30))
		r.sendImported("second", "sale", visit("ada", 3, 40))
		r.send(visit("ada", 1, 10))
		r.undoAllPages("first")
		r.want("also", "[3]", "1")
		r.undoAllPages("second")
		r.want("also", nil, "1", "2", "3")
	})
}

func TestRetractingASharedIDNeedsItsOwner(t *testing.T) {
	for name, source := range map[string]string{"decided": unlabelled + decides, "undecided": unlabelled} {
		runInBubble(t, name, func(t *testing.T) {
			r := newLabelRig(t, 2, source)
			r.send(saleOf(1, "ada", "x", 1), saleOf(1, "bob", "y", 1), saleOf(2, "ada", "z", 1))
			expect := func(owner, want string, ids ...string) {
				t.Helper()
				req := &appv1.RetractEventsRequest{App: "a", Event: "sale", Ids: ids, Owner: owner}
				res, err := r.Retractions.RetractEvents(t.Context(), req)
				if got := fmt.Sprint(res.GetRetracted(), res.GetAlreadyRetracted(), err); !strings.Contains(got, want) {
					t.Fatalf("owner %q: got %s, want %s", owner, got, want)
				}
			}
			const ambiguous = `choose one of "card/ada", "card/bob"`
			expect("", ambiguous, "2", "1")
			expect("card/bob", `"2" belongs to "card/ada"`, "1", "2")
			r.want("n", 1, "x", "y", "z")

			expect("card/bob", "[1] [] <nil>", "1")
			expect("card/bob", "[] [1] <nil>", "1")
			r.want("n", 0, "y")
			r.want("n", 1, "x", "z")
			expect("card/ada", "[1 2] [] <nil>", "1", "2")
			r.want("n", 0, "x", "y", "z")
		})
	}
}
