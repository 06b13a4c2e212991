package review_test

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"google.golang.org/protobuf/encoding/protojson"

	"github.com/granary-dev/granary/apps/serve/reviews"
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/review/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/testapp"
)

// published returns the messages of the stream by their time.
func (d desk) published() []*appv1.Labelled {
	d.T.Helper()
	return testapp.Labelled(d.T, d.conn)
}

// awaitPublished takes "EVENT/ID LABEL=VALUE REVIEWER NOTE" for each message.
func (d desk) awaitPublished(want ...string) {
	d.T.Helper()
	testkit.SucceedsSoon(d.T, func() error {
		var got []string
		for _, m := range d.published() {
			text := fmt.Sprintf("%s/%s %s=%t %s %s", m.Event, m.Id, m.Label, *m.Value, m.Reviewer, m.Note)
			got = append(got, strings.TrimSpace(text))
		}
		if !slices.Equal(got, want) {
			return fmt.Errorf("the stream has %q, want %q", got, want)
		}
		return nil
	})
}

func (d desk) markWithNote(c *pb.Case, state pb.State, note string) {
	d.T.Helper()
	d.must(d.MarkCase(d.T.Context(), &pb.MarkCaseRequest{Name: c.Name, State: state, Note: note}))
}

func TestVerdictsAndLabelsArePublishedOnce(t *testing.T) {
	d := start(t)
	d.Apply(labelled)
	d.Send("payment", payment("a/1", 2, "ada", "x", 100), payment("approved", 1, "bob", "x", 5))
	c := d.await("a/1:open")[0]
	for range 2 {
		d.markWithNote(c, genuine, "called <her>")
	}
	d.awaitLabels("a/1", "fraud=false")
	if note := d.get(c).Case.Note; note != "called <her>" {
		t.Errorf("the case has the note %q", note)
	}
	d.markWithNote(c, genuine, "twice")
	for _, id := range []string{"a/1", "approved", "unknown"} {
		d.Send("chargeback", fmt.Sprintf(`{"payment":%q}`, id))
	}
	d.Send("fraud_label", `{"id":"approved","value":false,"at":1000000100}`) // older than the chargeback
	d.Send("refund_label", `{"id":"approved","value":false}`)
	d.await("a/1:fraud")
	d.awaitPublished("payment/a/1 fraud=false anonymous called <her>", "payment/a/1 fraud=false anonymous twice",
		"payment/a/1 fraud=true", "payment/approved fraud=true", "payment/unknown fraud=true",
		"payment/approved refund=false")
	first := d.published()[0]
	if text := protojson.Format(first); first.App != "pay" || first.Case != c.Name || !strings.Contains(text, "false") {
		t.Errorf("the verdict is %s", text)
	}
}

// A verdict is published before its label reaches the case, so the case cannot tell which value a consumer has.
func TestLaterLabelWithTheSameValueIsPublished(t *testing.T) {
	d := start(t)
	d.Apply(labelled)
	d.Send("payment", payment("a", 1, "ada", "x", 100))
	d.await("a:open")
	for _, at := range []int{1000000100, 1000000100, 1000000300, 1000000200} {
		d.Send("fraud_label", fmt.Sprintf(`{"id":"a","value":true,"at":%d}`, at))
	}
	d.Send("fraud_label", `{"id":"a","value":false,"at":1000000400}`)
	d.awaitPublished("payment/a fraud=true", "payment/a fraud=true", "payment/a fraud=false")
}

func TestEarlyLabelIsPublishedAgainWhenItResolvesACase(t *testing.T) {
	d := start(t)
	d.Apply(labelled)
	d.Send("chargeback", `{"payment":"approved"}`)
	d.Send("refund_label", `{"id":"held","value":true}`)
	d.Send("chargeback", `{"payment":"held"}`)
	early := []string{"payment/approved fraud=true", "payment/held refund=true", "payment/held fraud=true"}
	d.awaitPublished(early...)
	d.Send("payment", payment("approved", 1, "bob", "y", 5))
	d.awaitLabels("approved", "fraud=true")
	d.Send("payment", payment("held", 2, "ada", "x", 100))
	d.await("held:fraud")
	d.awaitPublished(append(early, "payment/held fraud=true")...)
}

func TestLabelOfHistoryIsPublishedWhenItResolvesALaterCase(t *testing.T) {
	d := start(t)
	d.Apply(labelled)
	d.must(d.SendEvents(t.Context(), &appv1.SendEventsRequest{App: "pay", Event: "chargeback", History: true,
		WaitAll: true, Events: []string{`{"payment":"a"}`}}))
	d.Send("payment", payment("a", 1, "ada", "x", 100))
	d.await("a:fraud")
	d.awaitPublished("payment/a fraud=true")
}

func TestVerdictsWithoutALabelArePublished(t *testing.T) {
	d := start(t)
	d.Apply(unlabelled)
	d.Send("payment", payment("a", 1, "ada", "x", 100))
	d.markWithNote(d.await("a:open")[0], genuine, strings.Repeat("é", reviews.MaxNote))
	d.Apply(labelled)
	d.AwaitBackfill()
	d.Send("payment", payment("a", 2, "bob", "x", 100)) // a repeated id
	d.mark(d.await("a:open a:genuine:anonymous")[0], fraudulent)
	d.awaitPublished("payment/a =false anonymous "+strings.Repeat("é", reviews.MaxNote), "payment/a =true anonymous")
}

func TestHistoryPublishesNoLabels(t *testing.T) {
	d := start(t)
	d.Apply(unlabelled)
	for _, id := range []string{"backfilled", "history", "imported", "live"} {
		d.Send("payment", payment(id, 1, "ada", "x", 5))
	}
	d.Send("chargeback", `{"payment":"backfilled"}`)
	d.Apply(labelled)
	d.AwaitBackfill()
	d.must(d.SendEvents(t.Context(), &appv1.SendEventsRequest{App: "pay", Event: "chargeback", History: true,
		Events: []string{`{"payment":"history"}`}}))
	d.Send("fraud_label", `{"id":"imported","value":true,"imported":true}`, `{"id":"live"}`)
	for _, id := range []string{"backfilled", "history", "imported", "live"} {
		d.awaitLabels(id, "fraud=true")
	}
	d.awaitPublished("payment/live fraud=true")
}

func TestConcurrentVerdictsArePublishedInOrder(t *testing.T) {
	d := start(t)
	d.Apply(labelled)
	d.Send("payment", payment("a", 1, "ada", "x", 100))
	c := d.await("a:open")[0]
	var reviewers sync.WaitGroup
	for i := range 6 {
		reviewers.Go(func() {
			req := &pb.MarkCaseRequest{Name: c.Name, State: []pb.State{genuine, fraudulent}[i%2], Note: fmt.Sprint(i)}
			if _, err := d.MarkCase(t.Context(), req); err != nil {
				t.Error(err)
			}
		})
	}
	reviewers.Wait()
	all, final := d.published(), d.get(c).Case
	if len(all) != 6 || all[5].Note != final.Note || *all[5].Value != (final.State == fraudulent) {
		t.Fatalf("the case is %v after %v", final, all)
	}
	d.awaitLabels("a", fmt.Sprint("fraud=", *all[5].Value))
}

func TestVerdictsLabelSurvivesABackfill(t *testing.T) {
	d := start(t)
	d.Apply(labelled)
	d.Send("payment", payment("a", 1, "ada", "x", 100))
	d.mark(d.await("a:open")[0], fraudulent)
	d.awaitLabels("a", "fraud=true")
	d.Apply(strings.Replace(strings.Replace(labelled, ", by: chargeback.payment", "", 1),
		"{key: device, features: {", "{key: device, features: {frauds: {count: fraud}, ", 1))
	d.AwaitBackfill()
	d.AwaitFeatures("device", "x", map[string]any{"frauds": 1, "tries": 1})
	d.awaitPublished("payment/a fraud=true anonymous")
}

func TestAccountsKeepTheirNotes(t *testing.T) {
	d := start(t)
	d.declineLargeAmounts()
	d.ask("account/ada", &accountv1.Charged{TransactionId: "a", Merchant: "m", AmountCents: 500}, nil, 1)
	d.markWithNote(d.await("a:open")[0], genuine, "known")
	if c := d.await("a:genuine:anonymous")[0]; c.Note != "known" || c.GetAmount() != 500 || c.Score == nil {
		t.Errorf("the case is %v", c)
	}
	d.awaitPublished()
}
