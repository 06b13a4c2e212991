package kinds

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/eval"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/grainstest"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
)

// newIndexingCluster has seen so many sales that its trainer wants no more. Its first sale has gone to review.
func newIndexingCluster(t *testing.T, source string) memoryCluster {
	c := newMemoryCluster(t)
	label := c.apply(source).Active.Labels[0].Id
	c.decideSale("first")
	c.publish(app.ModelGrain(plan.LabelKey("shop", label)),
		grainstest.Event{Message: &fraudv1.Sampler{Mass: 1e15, ClockMicros: c.Now().UnixMicro()}})
	return c
}

func (c memoryCluster) saleCase(id string) *pb.Case {
	return c.State(app.CaseGrain("shop/sale/" + id)).(*pb.Case)
}

func TestCaseFetchesItsEventForALabel(t *testing.T) {
	c := newIndexingCluster(t, decidingShop)
	want := c.decideSale("late").Judgment
	if first, late := c.saleCase("first").Opened, c.saleCase("late").Opened; eval.Indexed(first) || !eval.Indexed(late) ||
		late.Event != nil || late.Judgment != nil {
		t.Fatalf("only the flagged sale needs a copy: %v, %v", first, late)
	}
	c.Advance(90 * 24 * time.Hour)
	c.labelSale("late", true, 1)
	c.expect("till", "t", "[2 1]")
	if got := c.saleCase("late"); got.FetchReminder != 0 || got.Opened.Judgment.String() != want.String() {
		t.Errorf("got %v", got)
	}

	c.labelSale("early", true, 1)
	c.decideSale("early")
	c.expect("till", "t", "[3 2]")
}

func TestFetchOutlastsAnOutage(t *testing.T) {
	c := newIndexingCluster(t, decidingShop)
	c.decideSale("1")
	c.SetUnavailable(app.EntityGrain("shop/card/a"))
	c.labelSale("1", true, 1)
	c.Advance(time.Hour)
	c.expect("till", "t", "[2 0]")
	c.SetUnavailable()
	c.Advance(lastFetch)
	c.expect("till", "t", "[2 1]")
}

func TestIndexedCaseCountsRepeatedIDs(t *testing.T) {
	c := newIndexingCluster(t, decidingShop)
	c.decideSale("1")
	c.store("card/b", "sale", `{"id":"1","card":"b","till":"t"}`)
	if got := c.saleCase("1"); got.Repeats != 1 || got.Opened.Owner != "shop/card/a" {
		t.Errorf("got %v", got)
	}
}

func TestLabelWaitsIfTheRecordIsGone(t *testing.T) {
	c := newIndexingCluster(t, decidingShop)
	for id, seq := range map[string]uint64{"expired": 9, "reused": 1} {
		c.publish(app.CaseGrain("shop/sale/"+id),
			grainstest.Event{From: app.EntityRef("shop/card/a"), Message: &pb.Open{Seq: seq, Arrived: 5, Preselected: true,
				Labels: []*pb.Expected{{Label: c.app().Active.Labels[0].Id}}}})
		c.labelSale(id, true, 1)
		if got := c.saleCase(id); got.Opened != nil || len(got.Verdicts) != 1 || !got.Verdicts[0].Latest.GetValue() {
			t.Errorf("%s: got %v", id, got)
		}
	}
	c.expect("till", "t", "[1 0]")
}

// The case deletes itself, which hides its first message from consumers.
func TestLabelIsPublishedAgainIfTheRecordIsGone(t *testing.T) {
	c := newIndexingCluster(t, decidingShop)
	sale, label := app.CaseGrain("shop/sale/expired"), c.app().Active.Labels[0].Id
	c.publish(sale, grainstest.Event{From: app.EntityRef("shop/card/a"),
		Message: &pb.Open{Seq: 9, Arrived: 5, Preselected: true, Labels: []*pb.Expected{{Label: label}}}})
	c.publish(sale, grainstest.Event{Message: &pb.Label{Id: label, Value: true, Time: 7, Publish: true}})
	if got := c.Stream(app.LabelStream); len(got) != 2 {
		t.Errorf("the stream has %v", got)
	}
}

func TestCaseKeepsACopyOnlyForAReviewOrAMark(t *testing.T) {
	for name, source := range map[string]string{
		"rare labels":           decidingShop,
		"a label for each sale": strings.Replace(decidingShop, ", otherwise: false", "", 1),
	} {
		c := newMemoryCluster(t)
		c.apply(source)
		ids := []string{"reviewed", "unlabelled", "genuine", "fraud"}
		for _, id := range ids {
			c.decideSale(id)
		}
		c.labelSale("genuine", false, 1)
		c.labelSale("fraud", true, 1)
		for _, id := range ids {
			got, want := c.saleCase(id), id == "reviewed" || id == "fraud"
			if !got.Verdicts[0].Sampled || (got.Opened.Event != nil) != want || (got.Opened.Judgment != nil) != want {
				t.Errorf("%s: the %s sale has %v", name, id, got)
			}
		}
	}
}

func TestFetchKeepsEachChangeOfALabel(t *testing.T) {
	seriesAfter := func(unavailable ...string) string {
		c := newIndexingCluster(t, decidingShop)
		c.decideSale("1")
		c.SetUnavailable(unavailable...)
		for i, value := range []bool{true, true, false} {
			c.labelSale("1", value, int(c.Now().Unix())+i)
		}
		c.SetUnavailable()
		c.Advance(lastFetch)
		return fmt.Sprint(c.entity("shop/till/t").Series)
	}
	if got, want := seriesAfter(app.EntityGrain("shop/card/a")), seriesAfter(); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
