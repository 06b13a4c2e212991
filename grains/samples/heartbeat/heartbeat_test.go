package heartbeat

import (
	"math"
	"testing"
	"time"

	"github.com/granary-dev/granary/grains/grainstest"
	heartbeatv1 "github.com/granary-dev/granary/proto/granary/heartbeat/v1"
)

func TestKind(t *testing.T) {
	grainstest.Check(t, grainstest.Suite{Kind: Kind.MustDefine(), Generate: grainstest.Mix(time.Second,
		&heartbeatv1.Reading{}, &heartbeatv1.Reading{Bpm: 70}, &heartbeatv1.Reading{Bpm: 200, Spo2: new(80.0)},
	)})
}

func TestRejectsNonFiniteReadings(t *testing.T) {
	c := grainstest.NewCluster(t, Kind.MustDefine())
	for _, e := range []*heartbeatv1.Reading{{Bpm: math.NaN()}, {Bpm: math.Inf(1)}, {Bpm: 70, Spo2: new(math.NaN())}} {
		if _, err := c.Publish("heartbeat/1", grainstest.Event{Message: e}); err == nil {
			t.Errorf("accepted %v", e)
		}
	}
}
