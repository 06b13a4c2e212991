package replay_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/granary-dev/granary/cli/replay"
	"github.com/granary-dev/granary/client"
	"github.com/granary-dev/granary/grains/account/fraud"
	"github.com/granary-dev/granary/grains/catalog"
	"github.com/granary-dev/granary/node"
	"github.com/granary-dev/granary/persistence/archive"
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit"
)

// amountPolicy has thresholds out of reach, so only its rules decide.
func amountPolicy(review, decline int) string {
	return fmt.Sprintf(`{review_threshold: 1, decline_threshold: 1, rules: [
  {name: huge, when: amount_cents >= %d, outcome: decline}, {name: large, when: amount_cents >= %d, outcome: review}]}`,
		decline, review)
}

// recount sends payments under amountPolicy(700, 900), and counts what amountPolicy(750, 800) would change.
type recount struct {
	random           *rand.Rand
	want             replay.Backtest
	alerts           tally
	payments         int
	charges, history uint64
	degraded         bool
	lateLabels       []*v1.Event
}

// outcomes are indexes: approve, review and decline.
func outcomes(cents int64) (before, after int) {
	return int(min(cents/700, 1) + min(cents/900, 1)), int(min(cents/750, 1) + min(cents/800, 1))
}

func count(d *replay.Decisions, before, after int) {
	pairs := []*replay.Pair{&d.Approve, &d.Review, &d.Decline}
	pairs[before].Before++
	pairs[after].After++
	if before != after {
		d.Changed++
	}
}

// pay leaves half of the labels for later. Only the upgraded kinds label attempts and import history.
func (c *recount) pay(r *rig, n int, upgraded bool) {
	var events []*v1.Event
	for range n {
		c.payments++
		i, cents := c.payments, 1+c.random.Int64N(1000)
		account, id, merchant := fmt.Sprint("account/", i%40), fmt.Sprint("t", i), fmt.Sprint("m", i%7)
		before, after := outcomes(cents)
		charged, flaggedBefore := i%6 != 0, false
		if i%3 == 0 {
			var d accountv1.Decision
			_, err := client.Ask(r.t.Context(), r.conn, account,
				&accountv1.Authorize{TransactionId: id, Merchant: merchant, AmountCents: cents}, &d)
			check(r.t, err)
			count(&c.want.Authorizations, int(d.Outcome-accountv1.Outcome_OUTCOME_APPROVE), after)
			c.degraded, flaggedBefore = c.degraded || d.Degraded, !d.Approved // a slow machine may miss the policy
		}
		if history := upgraded && i%11 == 0; charged {
			count(&c.want.Charges, before, after)
			c.charges, flaggedBefore = c.charges+1, flaggedBefore || before > 0
			switch {
			case history && before == 0:
				c.history++
			case history || before == after:
			case after == 0:
				c.alerts["message removed"]++
			default:
				c.alerts["message changed"]++
			}
			events = append(events, event(account,
				&accountv1.Charged{TransactionId: id, Merchant: merchant, AmountCents: cents, History: history}))
		}
		flagged := &c.want.UnlabelledFlagged
		for _, isFraud := range [][]bool{{}, {true}, {false}, {true, false}, {false, true}}[c.random.IntN(5)] {
			if !charged && !upgraded {
				break
			}
			if label := event(account, &accountv1.Labelled{TransactionId: id, Fraud: isFraud}); i/6%2 == 0 {
				events = append(events, label)
			} else {
				c.lateLabels = append(c.lateLabels, label)
			}
			flagged = map[bool]*replay.Pair{true: &c.want.FraudsCaught, false: &c.want.GenuineFlagged}[isFraud]
		}
		if flagged == &c.want.FraudsCaught {
			c.want.Frauds++
		}
		if flaggedBefore {
			flagged.Before++
		}
		flagged.After += uint64(min(after, 1))
	}
	r.publish(events...)
	testkit.Eventually(r.t, "all charges are scored", func() bool {
		got := r.replay("--policy -", "{}").Backtest.Charges
		return got.Approve.Before+got.Review.Before+got.Decline.Before >= c.charges
	})
}

func TestBacktestAcrossUpgradeEqualsRecount(t *testing.T) {
	t.Parallel()
	earlier := append(catalog.Definitions(), fraud.Kinds()...)
	for i, kind := range earlier {
		versions := map[string]uint32{"account": 3, "merchant": 2, "granary.policy": 2, "granary.scorer": 1,
			"granary.trainer": 1}
		if version, changed := versions[kind.Name]; changed {
			earlier[i] = kind.AtLeast(version)
		}
	}
	shared := t.TempDir()
	options := node.ProcessOptions{Options: node.Options{DataDir: t.TempDir(), Catalog: catalogOf(earlier...), Shards: 4,
		Archive: node.ArchiveOptions{Shared: archive.NewDir(vfs.Default, shared)}}}
	newest := catalogOf(catalog.Definitions()...)
	r := serve(t, options).with(t, newest)
	recorded, changed := amountPolicy(700, 900), amountPolicy(750, 800)
	if _, errs, exit := r.run("fraud policy apply -", recorded); exit != 0 {
		t.Fatal(errs)
	}
	c := &recount{random: rand.New(rand.NewPCG(44, 2)), alerts: tally{}}
	c.pay(r, 300, false)
	explanation := r.must("fraud explain account/3 t3 --all")
	r.stop()

	options.Catalog = newest
	r = serve(t, options)
	r.archive = shared
	c.pay(r, 300, true)
	r.publish(c.lateLabels...)
	r.must("shard split 1")
	r.seal()
	for what, got := range map[string]result{
		"cluster":          r.replay("--policy -", changed),
		"cluster in parts": r.inParts(2, "--policy -", changed),
		"archive in parts": r.inParts(3, "account --policy -"+r.fromArchive(), changed),
		"backup":           r.replay("--policy -"+r.backUp(), changed),
	} {
		if *got.Backtest != c.want || fmt.Sprint(got.tally()) != fmt.Sprint(c.alerts) || got.exit != 0 ||
			got.Grains != 40+7+16 || got.DifferingEvents != c.want.Authorizations.Changed+c.want.Charges.Changed {
			t.Errorf("%s: %+v\n got %+v %v\nwant %+v %v", what, got, *got.Backtest, got.tally(), c.want, c.alerts)
		}
	}
	if got := r.replay("--policy - --exit-code", recorded); got.exit != 0 && !c.degraded {
		t.Errorf("the recorded policy differs: %+v", got)
	}
	added := int(c.want.Charges.Approve.Before - c.history)
	if got := r.replay("--policy -", amountPolicy(1, 900)); got.tally()["message added"] != added {
		t.Errorf("reviewing everything: %v, want %d added", got.tally(), added)
	}
	out, _, _ := r.run("replay --policy -", changed)
	if !strings.Contains(out, "frauds caught, of") || !strings.Contains(out, `outcome: "review" → `) {
		t.Errorf("unexpected text:\n%s", out)
	}

	// Records of the earlier versions have no value, so they run as degraded turns.
	const totals = "sql SELECT(sum(count)||':'||sum(cents)||':'||sum(fraud_count))FROM(account)"
	want := r.must(totals)
	for _, kind := range []string{"account", "merchant"} {
		if got := r.replay(kind, ""); got.exit != 0 || got.DifferingEvents == 0 || got.tally()["rejection added"] > 0 {
			t.Errorf("replay %s: %+v", kind, got)
		}
		r.must("kind rebuild " + kind + " --yes")
	}
	if got := r.replay("--policy -", changed); *got.Backtest != c.want || r.must(totals) != want ||
		r.must("fraud explain account/3 t3 --all") != explanation {
		t.Errorf("a rebuild changed the backtest, the totals or an explanation: %+v", *got.Backtest)
	}
}
