package demo

import (
	"fmt"
	"math/rand/v2"
	"time"

	lanev1 "github.com/granary-dev/granary/proto/granary/lane/v1"
	shipmentv1 "github.com/granary-dev/granary/proto/granary/shipment/v1"
)

func init() {
	register(App{
		Kinds:   []string{"shipment", "lane"},
		Summary: "Parcels cross 8 lanes in seconds. A few take the slower road route or get stuck before the hub.",
		Streams: []string{"shipment.delays", "shipment.suggestions"},
		Queries: []Query{{"lane/lyon-oslo", &lanev1.Routes{}}},
		New:     shipmentTraffic,
	})
}

func shipmentTraffic(r *rand.Rand) Generator {
	cities := []string{"oslo", "rome", "porto", "riga", "graz", "gent", "brno", "cork"}
	pending := map[int][]Event{} // by step; each step books one parcel
	step := 0
	return func(now time.Time) []Event {
		step++
		grain := fmt.Sprintf("shipment/%x-%d", now.Unix(), step) // a second run must not reuse keys
		booking := &shipmentv1.Booked{Lane: "lyon-" + cities[r.IntN(len(cities))], Route: "rail"}
		toHub, toDoor := 40+r.IntN(20), 40+r.IntN(20)
		switch r.IntN(20) {
		case 0, 1:
			booking.Route, toDoor = "road", 2*toDoor
		case 2:
			toHub *= 3
		}
		scan, end := step+toHub, step+toHub+toDoor
		pending[scan] = append(pending[scan], Event{Grain: grain, Payload: &shipmentv1.Scanned{Location: "hub"}})
		pending[end] = append(pending[end], Event{Grain: grain, Payload: &shipmentv1.Delivered{}})
		due := pending[step]
		delete(pending, step)
		return append(due, Event{Grain: grain, Payload: booking})
	}
}
