package replay_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/client"
	"github.com/granary-dev/granary/grains/catalog"
	"github.com/granary-dev/granary/internal/cli/demo"
	"github.com/granary-dev/granary/internal/cli/replay"
	"github.com/granary-dev/granary/internal/testkit"
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
	probev1 "github.com/granary-dev/granary/proto/granary/probe/v1"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
)

// demoTraffic returns a function that generates about n more events of every application.
func demoTraffic() func(n int) []*v1.Event {
	var apps []demo.Generator
	for _, kind := range demo.Kinds() {
		if app := demo.Find(kind); kind == app.Kinds[0] {
			apps = append(apps, app.New(rand.New(rand.NewPCG(1, 1))))
		}
	}
	now, value := time.Now().Add(-time.Minute), uint64(0)
	return func(n int) (events []*v1.Event) {
		for range n {
			now, value = now.Add(20*time.Millisecond), value+1
			grain, to := fmt.Sprint("probe/", value%7), fmt.Sprint(value%5)
			events = append(events, event(grain, &probev1.Question{Value: value, To: to}),
				event(grain, &probev1.Remind{Value: value, AfterMicros: int64(value % 2 * 1e9)}),
				event(grain, &probev1.Forget{Value: value - 7}))
			for _, generate := range apps {
				for _, e := range generate(now) {
					if e.Time.IsZero() {
						e.Time = now
					}
					events = append(events, event(e.Grain, e.Payload))
					events[len(events)-1].Time = timestamppb.New(e.Time)
				}
			}
		}
		return events
	}
}

func TestBuiltinKindsDoNotDiffer(t *testing.T) {
	t.Parallel()
	r, traffic := standalone(t, catalogOf(catalog.Definitions()...), 2), demoTraffic()
	_, _, exit := r.run("fraud policy apply -", "review_threshold: 0.1")
	if exit != 0 {
		t.Fatal("cannot apply a policy")
	}
	r.publish(traffic(800)...)
	r.must("shard split 1")
	r.must("grain delete account/1 --yes")
	r.must("grain delete probe/1 --yes")
	r.publish(traffic(300)...)
	r.seal()
	r.publish(traffic(300)...)
	testkit.Eventually(t, "the model reports its error", func() bool {
		r.publish(traffic(20)...)
		return r.replay("granary.monitor", "").Events > 0
	})
	for _, kind := range catalog.Builtin().Kinds() {
		for _, source := range []string{"", r.fromArchive()} {
			got := r.replay(kind.Name+" --exit-code"+source, "")
			if got.exit != 0 || source == "" && (got.Events == 0 || got.UnverifiedStates > 0) {
				out, _, _ := r.run("replay "+kind.Name+source, "")
				t.Errorf("%s%s: %s", kind.Name, source, out)
			}
		}
	}
}

func TestBacktestEqualsRecount(t *testing.T) {
	t.Parallel()
	// The thresholds are out of reach, so only the rules decide.
	policy := func(review, decline int) string {
		return fmt.Sprintf(`{review_threshold: 1, decline_threshold: 1, rules: [
  {name: huge, when: amount_cents >= %d, outcome: decline}, {name: large, when: amount_cents >= %d, outcome: review}]}`,
			decline, review)
	}
	r := standalone(t, catalogOf(catalog.Definitions()...), 4)
	if _, errs, exit := r.run("fraud policy apply -", policy(700, 900)); exit != 0 {
		t.Fatal(errs)
	}
	random, want, alerts := rand.New(rand.NewPCG(44, 2)), replay.Backtest{}, tally{}
	var events []*v1.Event

	for i := range 600 {
		account, id, cents := fmt.Sprint("account/", i%40), fmt.Sprint("t", i), 1+random.Int64N(1000)
		outcome := func(d *replay.Decisions, review, decline int64) *replay.Pair {
			return []*replay.Pair{&d.Approve, &d.Review, &d.Decline}[min(cents/review, 1)+min(cents/decline, 1)]
		}
		decide := func(d *replay.Decisions) (before, after *replay.Pair) {
			before, after = outcome(d, 700, 900), outcome(d, 750, 800)
			before.Before++
			after.After++
			if before != after {
				d.Changed++
			}
			return before, after
		}
		if i%3 == 0 {
			decide(&want.Authorizations)
			events = append(events, event(account, &accountv1.Authorize{TransactionId: id, Merchant: "m", AmountCents: cents}))
		}
		if before, after := decide(&want.Charges); before != after && after == &want.Charges.Approve {
			alerts["message removed"]++
		} else if before != after {
			alerts["message changed"]++
		}
		events = append(events, event(account, &accountv1.Charged{TransactionId: id, Merchant: "m", AmountCents: cents}))
		labels := [][]bool{{}, {true}, {false}, {true, false}, {false, true}}[random.IntN(5)]
		flagged := &want.UnlabelledFlagged
		for _, fraud := range labels {
			events = append(events, event(account, &accountv1.Labelled{TransactionId: id, Fraud: fraud}))
			flagged = map[bool]*replay.Pair{true: &want.FraudsCaught, false: &want.GenuineFlagged}[fraud]
		}
		if flagged == &want.FraudsCaught {
			want.Frauds++
		}
		flagged.Before, flagged.After = flagged.Before+uint64(min(cents/700, 1)), flagged.After+uint64(min(cents/750, 1))
	}
	r.publish(events...)
	for i := range 40 { // a reply comes after the account's earlier events have reached its scorer
		want.Authorizations.Approve.Before++
		want.Authorizations.Approve.After++
		_, err := client.Ask(t.Context(), r.conn, fmt.Sprint("account/", i),
			&accountv1.Authorize{TransactionId: "last", Merchant: "m", AmountCents: 1}, &accountv1.Decision{})
		check(t, err)
	}
	r.seal()
	for what, got := range map[string]result{
		"cluster": r.replay("--policy -", policy(750, 800)),
		"parts":   r.inParts(3, "account --policy -"+r.fromArchive(), policy(750, 800)),
	} {
		if *got.Backtest != want || fmt.Sprint(got.tally()) != fmt.Sprint(alerts) {
			t.Errorf("%s:\n got %+v %v\nwant %+v %v", what, *got.Backtest, got.tally(), want, alerts)
		}
	}
	if got := r.replay("--policy - --exit-code", policy(700, 900)); got.exit != 0 {
		t.Errorf("the recorded policy differs: %+v", got)
	}
	if got := r.replay("--policy -", policy(1, 900)); got.tally()["message added"] != int(want.Charges.Approve.Before) {
		t.Errorf("reviewing everything: %v", got.tally())
	}
	out, _, _ := r.run("replay --policy -", policy(750, 800))
	if !strings.Contains(out, "frauds caught, of") || !strings.Contains(out, `outcome: "review" → `) {
		t.Errorf("unexpected text:\n%s", out)
	}
}
