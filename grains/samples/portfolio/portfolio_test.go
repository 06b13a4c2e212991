package portfolio

import (
	"math"
	"strconv"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"pgregory.net/rapid"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/grainstest"
	"github.com/granary-dev/granary/grains/samples/instrument"
	instrumentv1 "github.com/granary-dev/granary/proto/granary/instrument/v1"
	portfoliov1 "github.com/granary-dev/granary/proto/granary/portfolio/v1"
)

var start = time.Date(2024, 1, 1, 0, 0, 0, 0, time.UTC)

func TestKind(t *testing.T) {
	event := rapid.Custom(randomEvent)
	generate := func(t *rapid.T) []grainstest.Event { return rapid.SliceOfN(event, 10, 30).Draw(t, "events") }
	grainstest.Check(t, grainstest.Suite{Kind: Kind.MustDefine(), Generate: generate, Scripts: "testdata"})
}

func randomEvent(t *rapid.T) grainstest.Event {
	amount := grainstest.Evenly(1, 70.5, maxAmount, -1, math.NaN()).Draw(t, "amount")
	key := grainstest.Evenly("x", "x", "y", "").Draw(t, "instrument")
	side := grainstest.Evenly(instrumentv1.Side_SIDE_BUY, instrumentv1.Side_SIDE_SELL).Draw(t, "side")
	return grainstest.Event{
		Message: grainstest.Evenly[proto.Message](
			&portfoliov1.Deposited{Amount: amount}, &portfoliov1.Follow{Instrument: key, Stake: amount},
			&portfoliov1.Unfollow{Instrument: key}, &instrumentv1.Subscription{Price: 2},
			&instrumentv1.Signals{Signals: []*instrumentv1.Signal{{Side: side, Price: 3}}},
		).Draw(t, "message"),
		From: grains.Ref{Kind: "instrument", Key: "x"},
	}
}

func TestValueMatchesSignals(t *testing.T) {
	c := grainstest.NewCluster(t, Kind.MustDefine(), instrument.Kind.MustDefine())
	publish(t, c, "portfolio/p", &portfoliov1.Deposited{Amount: 900}, start)
	publish(t, c, "portfolio/p", &portfoliov1.Follow{Instrument: "x", Stake: 1000}, start)
	var price float64
	for i := range 190 {
		price = 100 + 10*math.Sin(float64(i)/5)
		publish(t, c, "instrument/x", &instrumentv1.Tick{Price: price}, start.AddDate(0, 0, i))
	}
	cash, held := 900.0, 0.0
	for _, m := range c.Stream(instrument.SignalStream) {
		if s := m.(*instrumentv1.Signal); s.Side == instrumentv1.Side_SIDE_BUY {
			cash, held = max(0, cash-1000), min(cash, 1000)/s.Price
		} else {
			cash, held = cash+held*s.Price, 0
		}
	}
	if held == 0 {
		t.Fatal("the prices must end with an open position")
	}
	equity := cash + held*price
	expect := func(cash float64, positions int) {
		t.Helper()
		reply, err := c.Query("portfolio/p", &portfoliov1.Value{})
		v, _ := reply.(*portfoliov1.Valuation)
		if err != nil || len(v.Positions) != positions || math.Abs(v.Cash-cash)+math.Abs(v.Equity-equity) > 1e-9 ||
			math.Abs(900+v.RealizedProfit+v.UnrealizedProfit-equity) > 1e-9 {
			t.Errorf("Value = %v, %v; want cash %v and equity %v", v, err, cash, equity)
		}
	}
	expect(cash, 1)
	publish(t, c, "portfolio/p", &portfoliov1.Unfollow{Instrument: "x"}, c.Now())
	expect(equity, 0)
}

func TestLimits(t *testing.T) {
	c := grainstest.NewCluster(t, Kind.MustDefine(), instrument.Kind.MustDefine())
	for i := range 501 {
		key, fits := strconv.Itoa(i), i < 500
		_, err := c.Publish("portfolio/p", grainstest.Event{Message: &portfoliov1.Follow{Instrument: key, Stake: 1}})
		publish(t, c, "portfolio/"+key, &portfoliov1.Follow{Instrument: "x", Stake: 1}, start)
		subscribed := c.State("portfolio/" + key).(*portfoliov1.Portfolio).Positions[0].Subscribed
		if (err == nil) != fits || subscribed != fits {
			t.Fatalf("position %d: %v; subscriber %d accepted: %v", i, err, i, subscribed)
		}
	}
	// A hundred bars with signals close in one turn, without exceeding the limit on effects.
	publish(t, c, "instrument/x", &instrumentv1.Configure{Lateness: durationpb.New(100 * time.Minute)}, start)
	for i := range 300 {
		at := start.Add(time.Duration(i) * time.Minute)
		publish(t, c, "instrument/x", &instrumentv1.Tick{Price: float64(1 + i%2)}, at)
	}
	publish(t, c, "instrument/x", &instrumentv1.Configure{}, c.Now())
}

func publish(t *testing.T, c *grainstest.Cluster, grain string, m proto.Message, at time.Time) {
	t.Helper()
	if _, err := c.Publish(grain, grainstest.Event{Message: m, At: at}); err != nil {
		t.Fatal(err)
	}
}
