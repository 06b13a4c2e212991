package eval

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/dataset"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
)

// The loops compute the features of labels in different ways.
func TestLoopsAgreeWithoutStops(t *testing.T) {
	source := strings.Replace(loginsApp, "rate: {rate: bad, over: 7d}}",
		"rate: {rate: bad, over: 2d}, run: {streak: bad, over: 2d}, clean: {clean: bad, over: 2d}}", 1) +
		"derive: {odds: ip.rate * 2.0}"
	expiring := strings.Replace(source, "user: {key: user,", "user: {key: user, ttl: 2d,", 1)
	for _, source := range []string{source, expiring} {
		scored := 0
		for row, err := range loadApp(t, source, loginsFile(800), epoch.Add(4*day), 5*time.Hour).backtest(t) {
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
	r := loadApp(t, source, file, epoch.Add(2*day), time.Hour).measure(t)
	// In the closed loop, every third login passes, because the two before it were stopped.
	if r.declines.Caught != 12 || r.ClosedLoop.declines.Caught != 8 || r.ClosedLoop.Stopped != 8 ||
		!strings.Contains(r.Verdict, "8 of 12 positives") {
		t.Errorf("the open loop stops %d, and the closed one %d: %s", r.declines.Caught, r.ClosedLoop.Stopped, r.Verdict)
	}
	if rows := r.report().Tables[0].Rows; rows[0][2] != "12 (100.0%)" || rows[1][2] != "8 (66.7%)" {
		t.Errorf("the table of the loops has %q", rows)
	}
}

func TestClosedLoopHasTheHoldout(t *testing.T) {
	source := loginsApp + "    stops: [challenge]\n    holdout: 0.3\n"
	r := loadApp(t, source, loginsFile(1000), epoch.Add(6*day), 5*time.Hour).measure(t)
	plain := loadApp(t, loginsApp, loginsFile(1000), epoch.Add(6*day), 5*time.Hour).measure(t)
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
	runner := newTestRunner(t, nil, period{})
	r := &detection{runner: &runner.runner, data: dataOf(rows...), delay: time.Hour, FraudsOnly: true}
	policy := &fraudv1.Policy{BlockedMerchants: []string{"85"}, DeclineThreshold: new(1.0)}
	check(t, r.evaluate(t.Context(), &builtInDetector{policy: policy, closedLoop: true}))
	sent := func(n *localNode) [2]int {
		return [2]int{len(records(t, n, "account", "Charged")), len(records(t, n, "account", "Labelled"))}
	}
	open, closed := sent(runner.nodes[0]), sent(runner.nodes[1])
	if r.Tested != 20 || r.Labels != 2 || r.ClosedLoop.Stopped != 1 || open != [2]int{100, 2} || closed != [2]int{99, 1} {
		t.Errorf("%d of %d were stopped; charges and labels: %v, then %v", r.ClosedLoop.Stopped, r.Tested, open, closed)
	}
}
