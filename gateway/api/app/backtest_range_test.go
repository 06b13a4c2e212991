package app_test

import (
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/types/known/timestamppb"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	"github.com/granary-dev/granary/test/testkit/testapp"
)

// It counts the records that the shards return.
func TestBacktestOfTheLastDayIgnoresEarlierHistory(t *testing.T) {
	t.Parallel()
	const perDay, day = 24, 24 * 60
	file := strings.Replace(deciding, "{learn: fraud}", "{learn: fraud, inputs: [cents]}", 1)
	rule := file + "      - {name: added, when: cents > 500, then: decline}\n"
	edits := map[string]string{
		"rule":     rule,
		"feature":  strings.Replace(rule, "{tries:", "{hour: {count: payment, over: 1h}, tries:", 1),
		"outcomes": strings.Replace(rule, "{tries:", "{declines: {count: payment, over: 6h, outcome: decline}, tries:", 1),
	}
	read := map[string][]uint64{}
	for _, days := range []int{3, 30} {
		server, c := testapp.Serve(t)
		c.Apply(file)
		var payments []string
		for i := range days * perDay {
			n := i * day / perDay
			payments = append(payments, paymentAt(n, i%100, i%100, 100+i%2*800))
			if len(payments) < 3*perDay {
				continue
			}
			history := &appv1.SendEventsRequest{App: c.App, Event: "payment", Events: payments, History: true, WaitAll: true}
			_, err := c.SendEvents(t.Context(), history)
			if err != nil {
				t.Fatal(err)
			}
			// The label precedes the next payments, whose features would otherwise be computed again.
			c.Send("fraud_label", fmt.Sprintf(`{"id":"p%d","at":%d}`, n, minute(n+30).Unix()))
			payments = nil
		}
		for name, source := range edits {
			req := &appv1.BacktestAppRequest{Source: source, From: timestamppb.New(minute((days - 1) * day))}
			if name == "outcomes" { // otherwise every earlier decision may change
				req.EditTime = req.From
			}
			res := mustBacktest(t, server.Conn, req)
			read[name] = append(read[name], res.Read)
			if r := res.Report; r.Tested.Events != perDay || r.Tested.Positive != 1 || len(res.Changed) != perDay/2 {
				t.Errorf("%s with %d days: got %v and %d changes", name, days, r.Tested, len(res.Changed))
			}
		}
	}
	for name, records := range read {
		t.Logf("%s: %v records", name, records)
		if records[1] > 2*records[0] {
			t.Errorf("%s: ten times the history takes more than twice the records", name)
		}
	}
}
