package eval

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/client"
	"github.com/granary-dev/granary/dataset"
	"github.com/granary-dev/granary/grains/account/fraud"
	"github.com/granary-dev/granary/node"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
	"github.com/granary-dev/granary/test/testkit/testnode"
)

// The loops compute the features of labels in different ways.
func TestLoopsAgreeWithoutStops(t *testing.T) {
	source := strings.Replace(loginsApp, "rate: {rate: bad, over: 7d}}",
		"rate: {rate: bad, over: 2d}, run: {streak: bad, over: 2d}, clean: {clean: bad, over: 2d}}", 1) +
		"derive: {odds: ip.rate * 2.0}"
	expiring := strings.Replace(source, "user: {key: user,", "user: {key: user, ttl: 2d,", 1)
	for _, source := range []string{source, expiring} {
		protocol := FraudProtocol{Period: Period{From: epoch.Add(4 * day)}, LabelDelay: 5 * time.Hour}
		scored := 0
		for row, err := range planApp(t, source, loginsFile(800), protocol).backtest(t.Context(), noProgress) {
			check(t, err)
			if !proto.Equal(row.Decision, row.Obeyed) {
				t.Fatalf("row %d has %v in the open loop, and %v in the closed one", row.Seq, row.Decision, row.Obeyed)
			}
			scored += indicator(row.Decision.Scores[0].Value != nil)
		}
		if scored == 0 {
			t.Fatal("no model was trained")
		}
	}
}

func TestClosedLoopWithholdsTheLabelsOfStoppedEvents(t *testing.T) {
	// The rule stops an address for as long as a bad login of the last 3 days is known. Every login of "evil" is bad.
	const source = `
app: logins
events:
  login: {fields: {id: int, at: time, user: string, ip: string}, id: id, time: at}
labels: {bad: {of: login, otherwise: false}}
entities:
  ip: {key: ip, features: {recent: {count: bad, over: 3d}}}
derive: {known: ip.recent > 0}
decide:
  login: {rules: [{name: listed, when: known, then: decline}]}
`
	file := "at,user,ip,bad\n"
	for i := range 14 {
		at := epoch.Add(time.Duration(i) * 25 * time.Hour).Format(time.DateTime)
		file += fmt.Sprintf("%s,u,evil,1\n%[1]s,u,good,0\n", at)
	}
	p := planApp(t, source, file, FraudProtocol{Period: Period{From: epoch.Add(2 * day)}, LabelDelay: time.Hour})
	r, err := p.Run(t.Context(), noProgress)
	check(t, err)
	// In the closed loop, every third login passes, because the two before it were stopped.
	if r.declines.Caught != 12 || r.ClosedLoop.declines.Caught != 8 || r.ClosedLoop.Stopped != 8 ||
		!strings.Contains(r.Verdict, "8 of 12 positives") {
		t.Errorf("the open loop stops %d, and the closed one %d: %s", r.declines.Caught, r.ClosedLoop.Stopped, r.Verdict)
	}
	if rows := r.Report().Tables[0].Rows; rows[0][2] != "12 (100.0%)" || rows[1][2] != "8 (66.7%)" {
		t.Errorf("the table of the loops has %q", rows)
	}
}

func TestClosedLoopHasTheHoldout(t *testing.T) {
	source := loginsApp + "    stops: [challenge]\n    holdout: 0.3\n"
	protocol := FraudProtocol{Period: Period{From: epoch.Add(6 * day)}, LabelDelay: 5 * time.Hour}
	r, err := planApp(t, source, loginsFile(1000), protocol).Run(t.Context(), noProgress)
	check(t, err)
	plain, err := planApp(t, loginsApp, loginsFile(1000), protocol).Run(t.Context(), noProgress)
	check(t, err)
	if closed := r.ClosedLoop; closed.HeldOut == 0 || closed.Stopped <= closed.HeldOut {
		t.Errorf("%d events were stopped, and %d held out", closed.Stopped, closed.HeldOut)
	}
	if r.declines.Caught != plain.declines.Caught || r.Rankings[0].AUC != plain.Rankings[0].AUC {
		t.Error("stops and holdout have changed the open loop")
	}
}

func TestClosedLoopDoesNotChargeDeclines(t *testing.T) {
	var rows []dataset.Transaction
	for i := range 100 {
		row := dataset.Transaction{ID: fmt.Sprint(i), Time: epoch.Add(time.Duration(i) * time.Hour),
			Account: fmt.Sprint(i % 7), Merchant: fmt.Sprint(i), Cents: 1000, Labelled: true}
		if i == 85 || i == 90 {
			row.Cents, row.Fraud = 1_000_000, true
		}
		rows = append(rows, row)
	}
	p, err := PlanFraud(t.Context(), dataOf(rows...), FraudProtocol{LabelDelay: time.Hour, FraudsOnly: true})
	check(t, err)
	conn := testnode.Serve(t, node.ProcessOptions{}).Conn
	_, err = client.Ask(t.Context(), conn, fraud.PolicyGrain, &fraudv1.Policy{BlockedMerchants: []string{"85"},
		DeclineThreshold: new(1.0)}, &fraudv1.ActivePolicy{})
	check(t, err)
	r, err := p.Obeying().Run(t.Context(), conn, func(int, int) {})
	check(t, err)
	charges := len(records(t, conn, "account", "Charged"))
	if r.Tested != 20 || r.declines.Flagged != 1 || charges != 99 || r.Labels != 1 {
		t.Errorf("%d of %d were declined, with %d charges and %d labels", r.declines.Flagged, r.Tested, charges, r.Labels)
	}
}
