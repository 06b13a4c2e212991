package instrument

import (
	"cmp"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"
	"pgregory.net/rapid"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/grainstest"
	instrumentv1 "github.com/granary-dev/granary/proto/granary/instrument/v1"
)

var start = time.Date(2024, 1, 1, 0, 0, 0, 0, time.UTC)

func TestKind(t *testing.T) {
	event := rapid.Custom(randomEvent)
	generate := func(t *rapid.T) []grainstest.Event { return rapid.SliceOfN(event, 10, 30).Draw(t, "events") }
	grainstest.Check(t, grainstest.Suite{Kind: Kind.MustDefine(), Generate: generate, Scripts: "testdata"})
}

func randomEvent(t *rapid.T) grainstest.Event {
	price := grainstest.Evenly(minPrice, 1, 2.5, maxAmount, 0, math.NaN()).Draw(t, "price")
	tick := &instrumentv1.Tick{Price: price, Volume: 1}
	short := &instrumentv1.Configure{RsiPeriod: 1, MacdFastPeriod: 1, MacdSlowPeriod: 2, MacdSignalPeriod: 2}
	return grainstest.Event{
		Message: grainstest.Evenly[proto.Message](tick, tick, tick, tick, short, &instrumentv1.CloseIdle{},
			&instrumentv1.Subscribe{}, &instrumentv1.Configure{Lateness: durationpb.New(maxBar)}).Draw(t, "message"),
		At:   start.Add(time.Duration(rapid.IntRange(0, 900).Draw(t, "second")) * time.Second),
		From: grains.Ref{Kind: "portfolio", Key: "p"},
	}
}

func TestBarsMatchRecount(t *testing.T) {
	c, r := grainstest.NewCluster(t, Kind.MustDefine()), rand.New(rand.NewPCG(1, 1))
	c.Advance(start.AddDate(1, 0, 0).Sub(c.Now()))
	var prices [80][4]float64
	for minute := range prices {
		for _, i := range r.Perm(4) {
			prices[minute][i] = 100 + 10*r.Float64()
			at := start.Add(time.Duration(60*minute+15*i) * time.Second)
			publish(t, c, "instrument/x", &instrumentv1.Tick{Price: prices[minute][i], Volume: 2}, at)
		}
	}
	publish(t, c, "instrument/x", &instrumentv1.Tick{Price: 1}, start)
	c.Advance(2 * time.Minute)
	if bars, late := len(c.Stream(BarStream)), len(c.Stream(LateStream)); bars != len(prices) || late != 1 {
		t.Fatalf("%d bars and %d late ticks, want %d and 1", bars, late, len(prices))
	}
	var closes []float64
	var want []proto.Message
	previous := math.NaN()
	for i, m := range c.Stream(BarStream) {
		b, p := m.(*instrumentv1.Bar), prices[i][:]
		if b.Open != p[0] || b.Close != p[3] || b.High != slices.Max(p) || b.Low != slices.Min(p) || b.Volume != 8 {
			t.Errorf("bar %d = %v from %v", i, b, p)
		}
		closes = append(closes, p[3])
		gap := checkIndicators(t, b.Indicators, closes)
		if gap*previous < 0 {
			side := map[bool]instrumentv1.Side{true: instrumentv1.Side_SIDE_BUY, false: instrumentv1.Side_SIDE_SELL}
			end := timestamppb.New(start.Add(time.Duration(i+1) * time.Minute))
			want = append(want, &instrumentv1.Signal{Side: side[gap > 0], Price: p[3], Time: end})
		}
		previous = gap
	}
	if got := c.Stream(SignalStream); len(got) == 0 || !slices.EqualFunc(got, want, proto.Equal) {
		t.Errorf("signals = %v, want %v", got, want)
	}
}

// smooth is the textbook exponential average, or NaN if there are fewer than n values.
func smooth(values []float64, n int, weight float64) (average float64) {
	if len(values) < n {
		return math.NaN()
	}
	for _, x := range values[:n] {
		average += x / float64(n)
	}
	for _, x := range values[n:] {
		average = weight*x + (1-weight)*average
	}
	return average
}

// checkIndicators recomputes the indicators from all closes and returns MACD minus its signal line.
func checkIndicators(t *testing.T, got *instrumentv1.Indicators, closes []float64) float64 {
	var gains, losses, squares, macd []float64
	for i, p := range closes {
		squares = append(squares, p*p)
		if i > 0 {
			gains, losses = append(gains, max(0, p-closes[i-1])), append(losses, max(0, closes[i-1]-p))
		}
		if i >= 25 {
			macd = append(macd, smooth(closes[:i+1], 12, 2.0/13)-smooth(closes[:i+1], 26, 2.0/27))
		}
	}
	sma := func(values []float64, n int) float64 { return smooth(values[max(0, len(values)-n):], n, 0) }
	expect := func(name string, got *float64, want float64) {
		value := *cmp.Or(got, new(math.NaN()))
		if math.IsNaN(value) != math.IsNaN(want) || math.Abs(value-want) > 1e-9 {
			t.Errorf("%s after %d bars = %v, want %v", name, len(closes), value, want)
		}
	}
	middle := sma(closes, 20)
	sigma := math.Sqrt(sma(squares, 20) - middle*middle)
	expect("SMA", got.Sma, sma(closes, 14))
	expect("EMA", got.Ema, smooth(closes, 14, 2.0/15))
	expect("RSI", got.Rsi, 100-100/(1+smooth(gains, 14, 1.0/14)/smooth(losses, 14, 1.0/14)))
	expect("MACD", got.Macd, sma(macd, 1))
	expect("MACD signal", got.MacdSignal, smooth(macd, 9, 0.2))
	expect("middle band", got.BollingerMiddle, middle)
	expect("upper band", got.BollingerUpper, middle+2*sigma)
	expect("lower band", got.BollingerLower, middle-2*sigma)
	return sma(macd, 1) - smooth(macd, 9, 0.2)
}

func TestSteadyPricesGiveNoSignal(t *testing.T) {
	c := grainstest.NewCluster(t, Kind.MustDefine())
	for i := range 200 {
		at := start.AddDate(0, 0, i)
		publish(t, c, "instrument/flat", &instrumentv1.Tick{Price: 0.1}, at)
		publish(t, c, "instrument/ramp", &instrumentv1.Tick{Price: 0.1 * float64(i+1)}, at)
	}
	s := c.State("instrument/flat").(*instrumentv1.Instrument)
	if got := c.Stream(SignalStream); len(got) > 0 || s.LastBar.Indicators.GetRsi() != 50 || len(s.Series.Closes) != 20 {
		t.Errorf("signals %v, state %v", got, s)
	}
}

func publish(t *testing.T, c *grainstest.Cluster, grain string, m proto.Message, at time.Time) {
	t.Helper()
	if _, err := c.Publish(grain, grainstest.Event{Message: m, At: at}); err != nil {
		t.Fatal(err)
	}
}
