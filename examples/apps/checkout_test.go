package apps_test

import (
	"context"
	"encoding/json"
	"flag"
	"math"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/examples/apps"
	"github.com/granary-dev/granary/node"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	"github.com/granary-dev/granary/test/testkit/people"
	"github.com/granary-dev/granary/test/testkit/testapp"
)

var checkoutSeed = flag.Uint64("checkout-seed", 1, "the seed of TestCheckoutForNinetyDays")

const lastWeek = (shopDays - 7) * day

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// checkout runs a shop through the template stripe-checkout.
type checkout struct {
	*server
	*shop
}

// server runs a template on a node in simulated time.
type server struct {
	*testing.T
	node  *node.Node
	conn  *grpc.ClientConn
	app   *testapp.Client
	ahead atomic.Int64
}

// now advances with each call, because simulated time stands still while the node works.
func (s *server) now() time.Time {
	return time.Now().Add(time.Duration(s.ahead.Add(int64(time.Microsecond))))
}

func newCheckout(t *testing.T) *checkout {
	return &checkout{serve(t, "stripe-checkout"), newShop(*checkoutSeed)}
}

func serve(t *testing.T, template string) *server {
	time.Sleep(time.Until(opening))
	s, listener := &server{T: t}, bufconn.Listen(64<<10)
	o := node.Options{Catalog: testapp.Catalog(), Shards: 2, DataDir: "data", FS: vfs.NewMem(), Now: s.now}
	options := node.ProcessOptions{Options: o, Listener: listener, Connectors: people.Bank{}}
	process := must(node.Serve(t.Context(), options))
	s.node = process.Node()
	dial := func(ctx context.Context, _ string) (net.Conn, error) { return listener.DialContext(ctx) }
	s.conn = must(grpc.NewClient("passthrough:///memory", grpc.WithContextDialer(dial),
		grpc.WithTransportCredentials(insecure.NewCredentials())))
	t.Cleanup(func() {
		_ = s.conn.Close() // fails only if it is closed
		err := process.Shutdown(context.WithoutCancel(t.Context()))
		if err != nil {
			t.Error(err)
		}
	})
	s.app = testapp.New(t, s.conn)
	s.app.App = must(people.Apply(t.Context(), s.conn, template, ""))
	return s
}

// runDays moves the node's clock once a day, and then sends that day's messages.
func (c *checkout) runDays(from, until time.Duration) {
	for end := from + day; end <= until; end += day {
		c.ahead.Add(int64(opening.Add(end).Sub(c.now())))
		for len(c.messages) > 0 && c.messages[0].arrives < end {
			c.send(c.messages[0])
			c.messages = c.messages[1:]
		}
		time.Sleep(2 * time.Second) // for labels and trainings
	}
}

func (c *checkout) send(m message) {
	switch {
	case m.webhook == nil:
		payment := object{"id": m.id, "at": opening.Add(m.at), "customer": m.customer, "card": m.card, "device": m.device,
			"cents": m.cents, "currency": "eur", "card_country": m.country, "shipping_country": "DE"}
		d := c.app.Decide("payment", string(must(json.Marshal(payment))))
		m.declined, m.reviewed = d.Stopped, d.Outcome == "review"
	case !m.declined:
		must(appv1.NewSourceServiceClient(c.conn).SendToSource(c.Context(),
			&appv1.SendToSourceRequest{App: c.app.App, Source: "stripe", Body: must(json.Marshal(m.webhook))}))
	}
}

// backtest tests a rule that declines the larger half of the last week's payments.
func (c *checkout) backtest() *appv1.BacktestReport {
	const rules = "    rules:\n"
	draft := strings.Replace(apps.Source("stripe-checkout"), rules,
		rules+"      - {name: large, when: cents > 6000, then: decline}\n", 1)
	stream := must(appv1.NewBacktestServiceClient(c.conn).BacktestApp(c.Context(), &appv1.BacktestAppRequest{
		Source: draft, From: timestamppb.New(opening.Add(lastWeek)), Until: timestamppb.New(opening.Add(shopDays * day))}))
	for {
		report := must(stream.Recv()).Report
		if report != nil {
			c.Log(report.Summary, report.Estimate, report.Warnings)
			return report
		}
	}
}

// refused returns the genuine money that the backtest's rule would have refused, by the shop's own records.
func (c *checkout) refused() (cents float64) {
	for _, a := range c.attempts {
		if lastWeek <= a.at && a.cents > 6000 && !a.declined && !a.failed && !a.fraud {
			cents += float64(a.cents)
		}
	}
	return cents
}

func (c *checkout) checkCards() {
	frauds := map[string]int64{}
	for _, a := range c.attempts {
		n := frauds[a.card]
		if a.fraud && !a.declined {
			n++
		}
		frauds[a.card] = n
	}
	for card, want := range frauds {
		if got := c.app.Features("card", card, time.Time{})["frauds"]; got != want {
			c.Errorf("card %s has %v frauds, want %d", card, got, want)
		}
	}
}

// checkRing requires that the app flags the ring of thieves during some days, and few others.
func (c *checkout) checkRing(from, until time.Duration) {
	var ring, missed, others, declined, reviewed int
	for _, a := range c.attempts {
		switch {
		case a.at < from || a.at >= until:
		case strings.HasPrefix(a.device, "ring"):
			ring++
			if !a.declined && !a.reviewed {
				missed++
			}
		default:
			others++
			if a.declined {
				declined++
			}
			if a.reviewed {
				reviewed++
			}
		}
	}
	c.Logf("approved %d of the ring's %d attempts; of the %d others, declined %d and reviewed %d",
		missed, ring, others, declined, reviewed)
	if missed > ring/5 || declined > others/50 || reviewed > others/20 {
		c.Errorf("from day %d on, the app does not single out the ring", from/day)
	}
}

func (c *checkout) wantWithin(what string, got, want, tolerance float64) {
	c.Logf("%s: %.0f against %.0f (%+.1f%%)", what, got, want, 100*(got/want-1))
	if math.Abs(got-want) > tolerance*math.Abs(want) {
		c.Errorf("%s is off by more than %v%%", what, 100*tolerance)
	}
}

func refusedByDraft(money []*appv1.BacktestMoney) float64 {
	return money[slices.IndexFunc(money, func(m *appv1.BacktestMoney) bool { return m.Decisions == "tested" })].Refused
}

func TestCheckoutForNinetyDays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCheckout(t)
		c.runDays(0, shopDays*day)
		early := c.backtest()
		c.runDays(shopDays*day, (shopDays+laterDays)*day)
		late := c.backtest()

		c.checkCards()
		c.checkRing(0, 7*day) // without a model
		c.checkRing((shopDays-30)*day, shopDays*day)
		c.wantWithin("the refused money by the later labels", refusedByDraft(late.Money), c.refused(), 0)
		// The tolerances allow for chance: the rule hits only about 15 frauds, and each outweighs four genuine payments.
		c.wantWithin("the estimate of the refused money", refusedByDraft(early.EstimatedMoney), c.refused(), 0.05)
		c.wantWithin("the estimate of the gain", early.Gains[0].GetGain(), late.Gains[0].GetGain(), 0.25)
	})
}
