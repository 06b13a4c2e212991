package review_test

import (
	"fmt"
	"strings"
	"testing"

	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/review/v1"
	"github.com/granary-dev/granary/test/testkit"
)

var failing = strings.Replace(unlabelled, "  chargeback: {fields: {payment: string}}", `
  chargeback: {fields: {id: string, payment: string}, id: id}
  answer: {fields: {id: string, at: time, payment: string, ok: bool}, id: id, time: at}
  refund: {fields: {at: time, payment: string, cents: int}, time: at}`, 1) + `
labels:
  failed: {of: payment, by: answer.payment, value: "!ok"}
  refunded: {of: payment, by: refund.payment, amount: refund.cents, running: true}
  fraud: {of: payment, by: chargeback.payment, otherwise: false, unless: failed}
`

// answer sends the bank's answer, with the id PAYMENT@SECOND.
func (d desk) answer(id string, second int, ok bool) {
	d.T.Helper()
	d.Send("answer", fmt.Sprintf(`{"id":"%s@%d","payment":%[1]q,"at":%[3]d,"ok":%t}`, id, second, 1e9+second, ok))
}

func (d desk) retractNews(event, id string) {
	d.T.Helper()
	d.must(appv1.NewRetractionServiceClient(d.conn).RetractEvents(d.T.Context(),
		&appv1.RetractEventsRequest{App: "pay", Event: event, Ids: []string{id}}))
}

func (d desk) wantOpenTotal(want uint32) {
	d.T.Helper()
	res, err := d.ListCases(d.T.Context(), &pb.ListCasesRequest{Source: "app/pay", State: open, Totals: true})
	d.must(res, err)
	if len(res.Totals) != 1 || res.Totals[0].Cases != want {
		d.T.Errorf("the totals of the open cases are %v, want %d cases", res.Totals, want)
	}
}

func (d desk) wantRefusal(req *pb.MarkCaseRequest, want string) {
	d.T.Helper()
	_, err := d.MarkCase(d.T.Context(), req)
	if !strings.Contains(fmt.Sprint(err), want) {
		d.T.Errorf("%v gets %v, want %s", req, err, want)
	}
}

func TestCaseFollowsTheFailureOfItsPayment(t *testing.T) {
	d := start(t)
	d.Apply(failing)
	d.answer("early", 10, false)
	d.Send("payment", payment("a", 3, "ada", "x", 100), payment("paid", 2, "bob", "x", 100),
		payment("early", 1, "eve", "x", 100))
	d.answer("paid", 10, true)
	d.answer("a", 10, false)
	d.await("a:failed paid:open early:failed")
	d.wantOpenTotal(1)

	d.answer("a", 20, true)
	d.answer("early", 5, true) // older than its failure
	d.await("a:open paid:open early:failed")
	d.wantOpenTotal(2)

	d.retractNews("answer", "a@20")
	d.retractNews("answer", "early@10")
	d.await("a:failed paid:open early:open")
}

func TestVerdictsOutlastFailures(t *testing.T) {
	d := start(t)
	d.Apply(failing)
	d.Send("payment", payment("before", 4, "ada", "x", 100), payment("after", 3, "ada", "x", 100),
		payment("dismissed", 2, "ada", "x", 100), payment("last", 1, "ada", "x", 100))
	cases := d.await("before:open after:open dismissed:open last:open")
	d.mark(cases[0], genuine)
	d.mark(cases[2], dismissed)
	for _, c := range cases {
		d.answer(c.Id, 10, false)
	}
	d.await("before:genuine:anonymous after:failed dismissed:dismissed:anonymous last:failed")
	d.mark(cases[1], fraudulent)
	for _, c := range cases {
		d.answer(c.Id, 20, true)
	}
	d.await("before:genuine:anonymous after:fraud:anonymous dismissed:dismissed:anonymous last:open")
}

func TestCaseIsFailedAgainAfterItsLabelIsRetracted(t *testing.T) {
	d := start(t)
	d.Apply(failing)
	d.Send("payment", payment("a", 1, "ada", "x", 100))
	d.answer("a", 10, false)
	d.await("a:failed")
	d.Send("chargeback", `{"id":"c","payment":"a"}`)
	d.await("a:fraud")
	d.retractNews("chargeback", "c")
	d.await("a:failed")
}

func TestCaseFollowsARedefinedFailure(t *testing.T) {
	d := start(t)
	d.Apply(strings.Replace(failing, `value: "!ok"`, `where: "!ok"`, 1))
	d.Send("payment", payment("a", 2, "ada", "x", 100), payment("b", 1, "ada", "x", 100))
	d.answer("a", 10, false)
	d.answer("a", 20, true)
	d.await("a:failed b:open")
	d.Apply(failing)
	d.AwaitBackfill()
	d.answer("b", 10, false)
	d.await("a:open b:failed")
}

func TestCasesFollowAnEditOfTheirLabel(t *testing.T) {
	d := start(t)
	d.Apply(failing)
	d.Send("payment", payment("dropped", 5, "ada", "x", 100), payment("kept", 4, "ada", "x", 100),
		payment("marked", 3, "ada", "x", 100), payment("refused", 2, "ada", "x", 100),
		payment("cleared", 1, "ada", "x", 100))
	cases := d.await("dropped:open kept:open marked:open refused:open cleared:open")
	d.Send("fraud_label", `{"id":"cleared","value":false,"at":1000000100}`)
	for _, id := range []string{"dropped", "kept", "marked", "refused", "cleared"} {
		d.Send("chargeback", fmt.Sprintf(`{"id":%q,"payment":%[1]q}`, id))
	}
	d.answer("refused", 10, false)
	d.await("dropped:fraud kept:fraud marked:fraud refused:fraud cleared:fraud")
	d.mark(cases[2], genuine)
	const before = "dropped:fraud kept:fraud marked:genuine:anonymous refused:fraud cleared:fraud"
	d.await(before)

	narrow := strings.Replace(failing, "by: chargeback.payment,", "by: chargeback.payment, where: id == 'kept',", 1)
	for range 2 {
		d.Apply(narrow)
		d.AwaitBackfill()
		d.await("dropped:open kept:fraud marked:genuine:anonymous refused:failed cleared:genuine")
		d.wantOpenTotal(1)
		d.Apply(failing)
		d.AwaitBackfill()
		d.await(before)
	}
}

func TestCaseOpensIfAnEditDropsItsFailure(t *testing.T) {
	d := start(t)
	d.Apply(failing)
	d.Send("payment", payment("a", 1, "ada", "x", 100))
	d.answer("a", 10, false)
	for _, edit := range [][2]string{{`value: "!ok"`, `where: "!ok && payment != 'a'"`}, {", unless: failed", ""}} {
		d.await("a:failed")
		d.Apply(strings.Replace(failing, edit[0], edit[1], 1))
		d.AwaitBackfill()
		d.await("a:open")
		d.Apply(failing)
		d.AwaitBackfill()
	}
}

func TestFailedCaseCannotBeDismissed(t *testing.T) {
	d := start(t)
	d.Apply(failing)
	d.Send("payment", payment("a", 1, "ada", "x", 100))
	d.answer("a", 10, false)
	d.wantRefusal(&pb.MarkCaseRequest{Name: d.await("a:failed")[0].Name, State: dismissed}, "its payment has failed")
	d.await("a:failed")
}

func TestDismissalSendsNoLabel(t *testing.T) {
	d := start(t)
	d.Apply(failing)
	d.Send("payment", payment("a", 2, "ada", "x", 100), payment("b", 1, "ada", "x", 100))
	cases := d.await("a:open b:open")
	for range 2 {
		d.markWithNote(cases[0], dismissed, "a test order")
	}
	d.mark(cases[1], dismissed)
	d.await("a:dismissed:anonymous b:dismissed:anonymous")
	if m := d.published(); len(m) != 2 || !m[0].Dismissed || m[0].Value != nil || m[0].Label != "" ||
		m[0].Note != "a test order" {
		t.Errorf("the stream has %v", m)
	}

	d.Send("fraud_label", `{"id":"a","value":false,"at":1000000100}`) // older than the dismissal
	d.mark(cases[1], genuine)
	d.await("a:genuine b:genuine:anonymous")
	d.awaitLabels("b", "fraud=false")
	if timeline := d.get(cases[0]).Timeline; len(timeline) != 1 || timeline[0].Time.Seconds != 1000000100 {
		t.Errorf("the dismissed case has the labels %v", timeline)
	}
	if m := d.published(); len(m) != 4 || m[3].Dismissed || m[3].Id != "b" {
		t.Errorf("the stream has %v", m)
	}
}

func TestDismissalNeedsACaseWithoutAVerdict(t *testing.T) {
	d := start(t)
	d.Apply(failing)
	d.Send("payment", payment("a", 2, "ada", "x", 100), payment("approved", 1, "ada", "x", 5))
	c := d.await("a:open")[0]
	d.mark(c, fraudulent)
	d.wantRefusal(&pb.MarkCaseRequest{Name: c.Name, State: dismissed}, "already marked")
	d.wantRefusal(&pb.MarkCaseRequest{Name: c.Name, State: failed}, "must be STATE_FRAUD")
	approved := &appv1.ExplainDecisionRequest{App: "pay", Id: "approved"}
	d.wantRefusal(&pb.MarkCaseRequest{Decision: approved, State: dismissed}, "no case to dismiss")
}

func TestDismissingAnAccountsCase(t *testing.T) {
	d := start(t)
	d.declineLargeAmounts()
	d.ask("account/ada", &accountv1.Charged{TransactionId: "a", Merchant: "m", AmountCents: 500}, nil, 1)
	d.mark(d.await("a:open")[0], dismissed)
	d.await("a:dismissed:anonymous")
	d.ask("account/ada", &accountv1.Labelled{TransactionId: "a", Fraud: true}, nil, 2)
	d.await("a:fraud")
}

func TestTimelineOfACase(t *testing.T) {
	d := start(t)
	d.Apply(failing)
	d.Send("payment", payment("a", 1, "ada", "x", 100))
	d.await("a:open")
	d.Send("refund", `{"payment":"a","at":1000000050,"cents":70}`, `{"payment":"a","at":1000000040,"cents":30}`)
	d.Send("fraud_label", `{"id":"a","at":1000000045}`)
	d.answer("a", 20, true)
	d.answer("a", 10, false)
	d.answer("a", 11, false)
	d.Send("payment", payment("a", 0, "bob", "x", 100)) // a repeated id
	cases := d.await("a:fraud a:open")
	const want = "10 failed=true 0, 20 failed=false 0, 40 refunded=true 30, 45 fraud=true 0, 50 refunded=true 40"
	testkit.SucceedsSoon(t, func() error {
		res, err := d.GetCase(t.Context(), &pb.GetCaseRequest{Name: cases[0].Name})
		var got []string
		for _, l := range res.GetTimeline() {
			got = append(got, fmt.Sprintf("%d %s=%t %v", l.Time.Seconds-1e9, l.Name, l.Value, l.GetAmount()))
		}
		if strings.Join(got, ", ") != want {
			return fmt.Errorf("the timeline is %q (%w), want %s", got, err, want)
		}
		return nil
	})
	if timeline := d.get(cases[1]).Timeline; timeline != nil {
		t.Errorf("the second event with the id has the timeline %v", timeline)
	}
}
