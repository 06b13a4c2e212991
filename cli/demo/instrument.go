package demo

import (
	"math"
	"math/rand/v2"
	"strconv"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	instrumentv1 "github.com/granary-dev/granary/proto/granary/instrument/v1"
	portfoliov1 "github.com/granary-dev/granary/proto/granary/portfolio/v1"
)

const instrumentCount = 50

func init() {
	register(App{
		Kinds:   []string{"instrument", "portfolio"},
		Summary: "Ticks of 50 stocks become one-second bars and signals. A paper portfolio trades three of them.",
		Streams: []string{"instrument.signals", "portfolio.trades"},
		Queries: []Query{{"instrument/stock-0", &instrumentv1.Quote{}}, {"portfolio/demo", &portfoliov1.Value{}}},
		New:     instrumentTraffic,
	})
}

func instrumentKey(i int) string { return "stock-" + strconv.Itoa(i) }

func instrumentTraffic(r *rand.Rand) Generator {
	var returns [instrumentCount]float64
	tick := func(i int, at time.Time) Event {
		returns[i] = 0.999*returns[i] + 0.002*r.NormFloat64()
		price := math.Round(10_000*math.Exp(returns[i])) / 100
		return Event{"instrument/" + instrumentKey(i), &instrumentv1.Tick{Price: price, Volume: 100}, at}
	}
	started := false
	return func(now time.Time) []Event {
		if started {
			return []Event{tick(r.IntN(instrumentCount), now.Add(-time.Duration(r.IntN(500))*time.Millisecond))}
		}
		started = true
		events := instrumentSetup()
		for age := 35 * time.Second; age > 0; age -= time.Second { // MACD needs 34 bars
			for i := range instrumentCount {
				events = append(events, tick(i, now.Add(-age)))
			}
		}
		return events
	}
}

func instrumentSetup() []Event {
	events := []Event{{Grain: "portfolio/demo", Payload: &portfoliov1.Deposited{Amount: 10_000}}}
	for i := range 3 {
		follow := &portfoliov1.Follow{Instrument: instrumentKey(i), Stake: 3000}
		events = append(events, Event{Grain: "portfolio/demo", Payload: follow})
	}
	settings := &instrumentv1.Configure{Bar: durationpb.New(time.Second), Lateness: durationpb.New(time.Second)}
	for i := range instrumentCount {
		events = append(events, Event{Grain: "instrument/" + instrumentKey(i), Payload: settings})
	}
	return events
}
