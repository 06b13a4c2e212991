package integration

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/node"
	"github.com/granary-dev/granary/persistence/retention"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/sample"
	"github.com/granary-dev/granary/test/testkit/simtime"
)

// revision is a file whose model tells frauds by the count of a person's recent payments.
type revision struct {
	name, key, window string
	sums              bool
}

func (r revision) file(name string) string {
	sums := map[bool]string{true: ", spent: {sum: payment.cents, over: 1d}"}[r.sums]
	return fmt.Sprintf(`
app: %s
edition: 2
events:
  payment:
    fields: {id: string, at: time, card: string, shop: string, cents: int,
      lower: {type: string, value: card.lowerAscii()}}
    id: id
    time: at
entities:
  %s: {key: %s, features: {n: {count: payment, over: %s}, previous: {last: payment.shop}}}
  shop: {key: shop, features: {n: {count: payment, over: 1d}%s}}
labels: {fraud: {of: payment, otherwise: false, after: 1d}}
models: {risk: {learn: fraud}}
decide: {payment: {rules: [{name: risky, when: risk >= 0.5, then: decline}]}}
`, name, r.name, r.key, r.window, sums)
}

func (r revision) keyOf(card string) string {
	if r.key == "lower" {
		return strings.ToLower(card)
	}
	return card
}

// randomRevisions makes each kind of edit once, in a random order.
func randomRevisions(random *rand.Rand) []revision {
	all := []revision{{"user", "card", "1h", false}}
	for _, edit := range random.Perm(6) {
		r := all[len(all)-1]
		switch edit {
		case 0:
			r.name = "customer"
		case 1:
			r.key = "lower"
		case 2:
			r.window = "90m"
		case 3:
			r = all[max(0, len(all)-2)]
		default: // the first adds the feature, and the second removes it
			r.sums = !r.sums
		}
		all = append(all, r)
	}
	return all
}

const burstsPerPart, paymentsPerBurst = 8, 25

// loadParts sends some parts of a history in which the third and later payments of a burst are frauds.
func (c *cluster) loadParts(name string, start int64, first, count int) {
	var payments, labels []string
	const size = burstsPerPart * paymentsPerBurst
	for i := first * size; i < (first+count)*size; i++ {
		for k := 0; k == 0 || i%paymentsPerBurst == 0 && k < 8; k++ {
			at := start + int64(2500*i+20*k)
			payments = append(payments,
				fmt.Sprintf(`{"id":"%d-%d","at":%d,"card":"C%d","shop":"%d","cents":%d}`, i, k, at, i%47, i%3, i%7))
			if k >= 2 {
				labels = append(labels, fmt.Sprintf(`{"id":"%d-%d","at":%d,"value":true}`, i, k, at+600))
			}
		}
	}
	for i, events := range [][]string{payments, labels} {
		req := &appv1.SendEventsRequest{App: name, Event: []string{"payment", "fraud_label"}[i], Events: events,
			History: true, WaitAll: true, OmitDecisions: true}
		c.Retry(codes.OK, func() error { return errorOf(c.Apps().SendEvents(c.T.Context(), req)) })
	}
}

// awaitApp returns an app once it is no longer pending, or is blocked.
func (c *cluster) awaitApp(name string) (found *appv1.App) {
	c.T.Helper()
	testkit.Eventually(c.T, "the end of the backfill", func() bool {
		res, err := c.Apps().GetApp(c.T.Context(), &appv1.GetAppRequest{App: name})
		found = res.GetApp()
		return err == nil && (found.Pending == nil || found.Backfill.Blocked != "")
	})
	return found
}

func (c *cluster) preview(name, card string) (d *appv1.Decision) {
	c.T.Helper()
	c.Retry(codes.OK, func() error {
		res, err := c.Apps().PreviewEvent(c.T.Context(), &appv1.PreviewEventRequest{App: name, Event: "payment",
			Json: fmt.Sprintf(`{"card":%q,"shop":"0","cents":1}`, card)})
		d = res.GetDecision()
		return err
	})
	return d
}

// startBurst gives the card Burst some recent payments.
func (c *cluster) startBurst(name string) {
	for k := range 5 {
		c.SendPayments(name, sample.Payment(fmt.Sprint(c.now().Unix(), "-", k), "Burst", "now"))
	}
}

func (c *cluster) blockAndErase(name string, r revision) {
	c.Retry(codes.OK, func() error {
		return errorOf(c.Apps().ChangeLists(c.T.Context(), &appv1.ChangeListsRequest{App: name, Name: r.name,
			Keys: []string{r.keyOf("Blocked")}, Action: appv1.ListAction_LIST_ACTION_BLOCK}))
	})
	c.Retry(codes.OK, func() error {
		return errorOf(c.Apps().DeleteEntity(c.T.Context(),
			&appv1.DeleteEntityRequest{App: name, Entity: r.name, Key: r.keyOf("Erased")}))
	})
}

// describe returns the features of some keys at a time, the block, and what remains of the erased person.
func (c *cluster) describe(name string, r revision, at time.Time) (text string) {
	people := []string{r.keyOf("Erased")}
	for i := range 47 {
		people = append(people, r.keyOf(fmt.Sprint("C", i)))
	}
	for i, keys := range [][]string{people, {"0", "1", "2"}} {
		res, err := c.Apps().GetFeatures(c.T.Context(), &appv1.GetFeaturesRequest{App: name,
			Entity: []string{r.name, "shop"}[i], Keys: keys, At: timestamppb.New(at)})
		c.Must(err)
		text += fmt.Sprintln(res.Features, res.Rows)
	}
	_, err := c.Apps().ExplainDecision(c.T.Context(), &appv1.ExplainDecisionRequest{App: name, Event: "payment", Id: "e"})
	return fmt.Sprint(text, c.preview(name, "Blocked").Rule, " erased: ", err != nil)
}

func TestAppAfterRandomEditsEqualsAFreshOne(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		const seed, start, tolerance = 1, 1_700_000_000, 0.05
		c := newCluster(t, 3, func(o *node.ProcessOptions) { o.Archive.SealAge = time.Second })
		random := rand.New(rand.NewPCG(seed, 89))
		revisions := randomRevisions(random)
		last, parts := revisions[len(revisions)-1], random.Perm(len(revisions))
		erasure, failover := random.IntN(len(revisions)), 1+random.IntN(len(revisions)-1)
		for name, r := range map[string]revision{"fresh": last, "edited": revisions[0]} {
			c.ApplySource(name, r.file(name))
			c.SendPayments(name, fmt.Sprintf(`{"id":"e","at":%d,"card":"Erased","shop":"own"}`, start))
			c.startBurst(name)
		}
		for i, r := range revisions {
			c.ApplySource("edited", r.file("edited"))
			if i == failover {
				c.compact() // the backfill then reads sealed history
				victim := c.leader(1)
				c.kill(victim)
				c.start(victim)
			}
			c.loadParts("fresh", start, i, 1)
			if blocked := c.awaitApp("edited").Backfill.GetBlocked(); blocked != "" {
				t.Fatalf("after %v: %s", revisions[:i+1], blocked)
			}
			if outcome := c.preview("edited", "Burst").Outcome; i > 2 && outcome != "decline" {
				t.Errorf("after %v, a burst gets %s", revisions[:i+1], outcome)
			}
			c.loadParts("edited", start, parts[i], 1)
			if i == erasure {
				c.blockAndErase("edited", r)
				c.blockAndErase("fresh", last)
			}
		}
		end := time.Unix(int64(start+2500*burstsPerPart*paymentsPerBurst*len(parts)), 0)
		for _, at := range []time.Time{end, end.Add(-10 * oneDay)} {
			c.Expect(c.describe("edited", last, at), c.describe("fresh", last, at))
		}
		if got := c.describe("edited", last, end); !strings.HasSuffix(got, "block_list erased: true") {
			t.Errorf("got %s", got)
		}
		testkit.SucceedsSoon(t, func() error {
			for _, card := range []string{"Burst", "Calm"} {
				got, want := c.preview("edited", card).Scores[0].GetValue(), c.preview("fresh", card).Scores[0].GetValue()
				if math.Abs(got-want) > tolerance || (want > 0.5) != (card == "Burst") {
					return fmt.Errorf("after %v, %s scores %.3f, and %.3f in a fresh app", revisions, card, got, want)
				}
			}
			return nil
		})
		c.stopAndVerify()
	})
}

func TestAppModelServesUntilHistoryCanTrainItsSuccessor(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		before, after := revision{"user", "card", "1h", false}, revision{"user", "card", "90m", false}
		c.ApplySource("pay", before.file("pay"))
		const partSeconds = 2500 * burstsPerPart * paymentsPerBurst
		start := c.now().Unix() - 2*partSeconds
		c.loadParts("pay", start, 0, 2)
		c.startBurst("pay")
		testkit.Eventually(t, "a good model", func() bool { return c.preview("pay", "Burst").Scores[0].GetValue() > 0.8 })
		c.SetPolicy(&retention.Policy{Kind: app.EntityKind, MaxAge: durationpb.New(10 * oneDay)})
		c.compact()
		c.pass(13 * oneDay)
		c.compact()

		c.ApplySource("pay", after.file("pay"))
		if blocked := c.awaitApp("pay").Backfill.GetBlocked(); !strings.Contains(blocked, "too few labelled events") {
			t.Fatalf("got %q", blocked)
		}
		c.startBurst("pay")
		c.Expect(c.preview("pay", "Burst").Outcome+" "+c.preview("pay", "Calm").Outcome, "decline approve")

		start = c.now().Unix() - 3*partSeconds - 3600
		c.pass(2 * partSeconds * time.Second)
		c.loadParts("pay", start, 3, 2)
		c.startBurst("pay")
		testkit.SucceedsSoon(t, func() error {
			if b := c.awaitApp("pay").Backfill; b != nil {
				return errors.New(b.Blocked)
			}
			return nil
		})
		c.Expect(c.preview("pay", "Burst").Outcome+" "+c.preview("pay", "Calm").Outcome, "decline approve")
	})
}
