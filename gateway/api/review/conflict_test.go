package review_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/apps/serve/reviews"
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/review/v1"
	"github.com/granary-dev/granary/test/testkit"
)

// forEachSource runs a test on the open case "a" of an app and of an account. chargeback labels it as fraud, dated some
// seconds after the payment, and isFraud reads the label that counts.
func forEachSource(t *testing.T, test func(d desk, c *pb.Case, chargeback func(second int64), isFraud func() bool)) {
	t.Run("app", func(t *testing.T) {
		d := start(t)
		d.Apply(labelled)
		d.Send("payment", payment("a", 1, "ada", "x", 100))
		chargeback := func(second int64) { d.Send("fraud_label", fmt.Sprintf(`{"id":"a","at":%d}`, 1e9+second)) }
		test(d, d.await("a:open")[0], chargeback, func() bool {
			labels := d.explain("a").Labels
			return len(labels) == 1 && labels[0].Value
		})
	})
	t.Run("account", func(t *testing.T) {
		d := start(t)
		d.declineLargeAmounts()
		// The case has the merchant of the Authorize, and the account that of the charge.
		d.ask("account/ada", &accountv1.Authorize{TransactionId: "a", Merchant: "m", AmountCents: 500},
			&accountv1.Decision{}, 1)
		d.ask("account/ada", &accountv1.Charged{TransactionId: "a", Merchant: "other", AmountCents: 500}, nil, 1)
		chargeback := func(second int64) {
			d.ask("account/ada", &accountv1.Labelled{TransactionId: "a", Fraud: true}, nil, second)
		}
		test(d, d.await("a:open")[0], chargeback, func() bool { return d.frauds("ada") == 1 })
	})
}

func (d desk) explain(id string) *appv1.ExplainDecisionResponse {
	d.T.Helper()
	res, err := d.ExplainDecision(d.T.Context(), &appv1.ExplainDecisionRequest{App: "pay", Id: id})
	d.must(res, err)
	return res
}

// markAtOnce sends requests in parallel, and returns those that succeed. The others must be refused as stale.
func (d desk) markAtOnce(requests []*pb.MarkCaseRequest) (won []*pb.MarkCaseRequest) {
	errs := make([]error, len(requests))
	var reviewers sync.WaitGroup
	for i, req := range requests {
		reviewers.Go(func() { _, errs[i] = d.MarkCase(d.T.Context(), req) })
	}
	reviewers.Wait()
	for i, err := range errs {
		if err == nil {
			won = append(won, requests[i])
		} else if !strings.Contains(err.Error(), "the case has changed") {
			d.T.Errorf("%v gets %v, want %s", requests[i], err, reviews.CaseChanged)
		}
	}
	return won
}

func verdictsText(verdicts []*appv1.GivenVerdict) string {
	var texts []string
	for _, v := range verdicts {
		texts = append(texts, strings.TrimSpace(v.Verdict+" "+v.Reviewer+" "+v.Note))
	}
	return strings.Join(texts, ", ")
}

func TestOneOfSimultaneousVerdictsWins(t *testing.T) {
	forEachSource(t, func(d desk, c *pb.Case, _ func(int64), isFraud func() bool) {
		for round := range 5 {
			var requests []*pb.MarkCaseRequest
			for i := range 8 {
				requests = append(requests, &pb.MarkCaseRequest{Name: c.Name, State: []pb.State{genuine, fraudulent}[i%2],
					Note: fmt.Sprint(round, "/", i), SeenRevision: &c.Revision})
			}
			won := d.markAtOnce(requests)
			if len(won) != 1 {
				d.T.Fatalf("%d verdicts have won: %v", len(won), won)
			}
			retried, err := d.MarkCase(d.T.Context(), won[0])
			d.must(retried, err)
			res := d.get(c)
			if c = res.Case; c.Note != won[0].Note || c.Revision != retried.Revision || len(res.Verdicts) != round+1 {
				d.T.Fatalf("after %v and its retry, the case is %v with the verdicts %v", won[0], c, res.Verdicts)
			}
			testkit.Eventually(d.T, "the winner's label", func() bool { return isFraud() == (c.State == fraudulent) })
		}
	})
}

func TestCorrectionNamesTheVerdictThatItReplaces(t *testing.T) {
	forEachSource(t, func(d desk, c *pb.Case, _ func(int64), _ func() bool) {
		d.markWithNote(c, dismissed, "a test")
		d.markWithNote(c, fraudulent, "stolen")
		correction := &pb.MarkCaseRequest{Name: c.Name, State: genuine, Note: "called", SeenRevision: &c.Revision}
		d.wantRefusal(correction, `anonymous has marked it as fraud with the note "stolen"`)
		correction.SeenRevision = &d.list(&pb.ListCasesRequest{Names: []string{"pay/gone", c.Name}})[0].Revision
		d.must(d.MarkCase(d.T.Context(), correction))
		const want = "dismissed anonymous a test, fraud anonymous stolen, genuine anonymous called"
		if got := verdictsText(d.get(c).Verdicts); got != want {
			d.T.Errorf("the case has the verdicts %s, want %s", got, want)
		}
		if c.Source != reviews.Accounts && verdictsText(d.explain("a").Verdicts) != want {
			d.T.Errorf("the explanation has the verdicts %v, want %s", d.explain("a").Verdicts, want)
		}
	})
}

func TestOneOfSimultaneousVerdictsWinsOutsideTheQueue(t *testing.T) {
	d := start(t)
	d.Apply(labelled)
	for i := range 10 {
		id := fmt.Sprint(i)
		d.Send("payment", payment(id, 1, "ada", "x", 5))
		fraud := &pb.MarkCaseRequest{Decision: &appv1.ExplainDecisionRequest{App: "pay", Id: id}, State: fraudulent,
			SeenRevision: &d.getDecision(id).Case.Revision}
		other := proto.CloneOf(fraud)
		other.State = genuine
		won := d.markAtOnce([]*pb.MarkCaseRequest{fraud, other})
		res := d.getDecision(id)
		if len(won) != 1 || res.Case.State != won[0].State || len(res.Timeline) != 1 {
			t.Fatalf("%v have won, and the decision is %v after %v", won, res.Case, res.Timeline)
		}
		d.must(d.MarkCase(t.Context(), won[0]))
		other.State, other.SeenRevision = fraudulent+genuine-won[0].State, &res.Case.Revision
		d.must(d.MarkCase(t.Context(), other))
	}
}

func TestEarlierChargebackReopensAGenuineCase(t *testing.T) {
	forEachSource(t, func(d desk, c *pb.Case, chargeback func(int64), isFraud func() bool) {
		d.markWithNote(c, genuine, "called")
		genuineRevision := d.await("a:genuine:anonymous")[0].Revision
		chargeback(100)
		c = d.await("a:open")[0]
		if why := c.Contradiction; why.GetVerdict().GetNote() != "called" || why.LabelTime.Seconds != 1e9+100 || isFraud() {
			d.T.Errorf("the case is %v", c)
		}
		if indexed := d.list(&pb.ListCasesRequest{State: open, Order: pb.Order_ORDER_AMOUNT}); len(indexed) != 1 {
			d.T.Errorf("the index has the open cases %v", indexed)
		}
		confirm := &pb.MarkCaseRequest{Name: c.Name, State: genuine, Note: "called", SeenRevision: &genuineRevision}
		d.wantRefusal(confirm, "a label contradicts its verdict")
		confirm.SeenRevision = &c.Revision
		d.must(d.MarkCase(d.T.Context(), confirm))
		d.await("a:genuine:anonymous")

		chargeback(200)
		d.await("a:open")
		d.mark(c, fraudulent)
		d.await("a:fraud:anonymous")
		testkit.Eventually(d.T, "the label", isFraud)
	})
}

func TestVerdictReachesAChargeWhoseClockIsAhead(t *testing.T) {
	d := start(t)
	d.declineLargeAmounts()
	d.ask("account/ada", &accountv1.Authorize{TransactionId: "a", Merchant: "m", AmountCents: 500},
		&accountv1.Decision{}, 1)
	inAMinute := time.Now().Unix() + 60 - 1e9
	d.ask("account/ada", &accountv1.Charged{TransactionId: "a", Merchant: "m", AmountCents: 500}, nil, inAMinute)
	c := d.await("a:open")[0]
	for want, state := range []pb.State{genuine, fraudulent} {
		d.markWithNote(c, state, "")
		if got := d.frauds("ada"); int(got) != want {
			t.Errorf("after %v, the account has %d frauds, want %d", state, got, want)
		}
	}
}

func TestEarlierChargebackReopensAVerdictThatSentNoLabel(t *testing.T) {
	d := start(t)
	d.Apply(unlabelled)
	d.Send("payment", payment("a", 1, "ada", "x", 100))
	d.mark(d.await("a:open")[0], genuine)
	d.Apply(labelled)
	d.AwaitBackfill()
	d.Send("fraud_label", `{"id":"a","at":1000000100}`)
	d.await("a:open")
}

func TestVerdictsOutlastAnEditThatReopensTheirCase(t *testing.T) {
	d := start(t)
	d.Apply(failing)
	d.Send("payment", payment("a", 1, "ada", "x", 100))
	c := d.await("a:open")[0]
	d.markWithNote(c, dismissed, "a test")
	d.Send("chargeback", `{"id":"c","payment":"a"}`)
	d.await("a:fraud")
	d.Apply(strings.Replace(failing, "by: chargeback.payment,", "by: chargeback.payment, where: id != 'c',", 1))
	d.AwaitBackfill()
	d.await("a:open")
	if got := verdictsText(d.get(c).Verdicts); got != "dismissed anonymous a test" {
		t.Errorf("the case has the verdicts %q", got)
	}
}
