package demo

import (
	"fmt"
	"math/rand/v2"
	"time"

	demandv1 "github.com/granary-dev/granary/proto/granary/demand/v1"
)

const demandProducts = 200

func init() {
	register(App{
		Kinds:   []string{"demand"},
		Summary: "Sales of 200 products arrive out of order, and every 10 seconds another product surges.",
		Streams: []string{"demand.surges", "demand.late"},
		Queries: []Query{{"demand/all", &demandv1.TopSellers{Limit: 3}}, {"demand/sku-0", &demandv1.LastHour{}}},
		New:     newDemand,
	})
}

func newDemand(r *rand.Rand) Generator {
	sale := func(product int, units int32, at time.Time) Event {
		return Event{Grain: fmt.Sprint("demand/sku-", product), Payload: &demandv1.Sold{Units: units}, Time: at}
	}
	var start time.Time
	return func(now time.Time) (events []Event) {
		if start.IsZero() {
			start = now
			for age := 55 * time.Minute; age > 0; age -= 10 * time.Minute {
				for product := range demandProducts {
					events = append(events, sale(product, 800+r.Int32N(400), now.Add(-age)))
				}
			}
			return events
		}
		switch n := r.IntN(2000); {
		case n == 0:
			return []Event{sale(r.IntN(demandProducts), 1, now.Add(-2*time.Hour))}
		case n < 100:
			return []Event{sale(int(now.Sub(start).Seconds())/10%demandProducts, 300, now)}
		}
		return []Event{sale(r.IntN(demandProducts), 1+r.Int32N(3), now.Add(-time.Duration(r.IntN(90))*time.Second))}
	}
}
