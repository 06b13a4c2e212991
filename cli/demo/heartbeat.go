package demo

import (
	"fmt"
	"math/rand/v2"
	"time"

	heartbeatv1 "github.com/granary-dev/granary/proto/granary/heartbeat/v1"
)

func init() {
	register(App{
		Kinds:   []string{"heartbeat"},
		Summary: "200 smartwatches send readings, a few of them out of range.",
		Streams: []string{"heartbeat.alerts"},
		New:     newHeartbeat,
	})
}

func newHeartbeat(r *rand.Rand) Generator {
	return func(time.Time) []Event {
		reading := &heartbeatv1.Reading{Bpm: float64(55 + r.IntN(60)), Spo2: new(float64(95 + r.IntN(5)))}
		switch r.IntN(400) {
		case 0:
			reading.Bpm = float64(185 + r.IntN(30))
		case 1:
			*reading.Spo2 -= 12
		}
		return []Event{{Grain: fmt.Sprint("heartbeat/watch-", r.IntN(200)), Payload: reading}}
	}
}
