// Package heartbeat defines the kind "heartbeat", which publishes smartwatch readings that are out of range. It shows
// a stateless kind that accepts another system's events. The ranges are examples, not medical guidance.
package heartbeat

import (
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/grains"
	heartbeatv1 "github.com/granary-dev/granary/proto/granary/heartbeat/v1"
)

const (
	alertsStream = "heartbeat.alerts"

	lowBPM, highBPM, maxBPM = 40, 180, 300
	lowSpO2, maxSpO2        = 90, 100
)

// Kind is keyed by device.
var Kind = grains.Kind[grains.NoState]{
	Name:              "heartbeat",
	Version:           1,
	Doc:               "a smartwatch: publishes readings that are out of range",
	Handlers:          grains.Handlers[grains.NoState]{grains.On(reading)},
	Streams:           []string{alertsStream},
	ExternalTypes:     map[string]proto.Message{"com.example.watch.reading": &heartbeatv1.Reading{}},
	IgnoreUnknownJSON: true,
	ValidatesFirst:    true,
}

func reading(t *grains.Turn, _ grains.NoState, e *heartbeatv1.Reading) error {
	switch {
	case !plausible(e.Bpm, maxBPM):
		return grains.Rejectf("bpm must be 1 to %d, not %v", maxBPM, e.Bpm)
	case e.Spo2 != nil && !plausible(*e.Spo2, maxSpO2):
		return grains.Rejectf("spo2 must be a percentage from 1 to %d, not %v", maxSpO2, *e.Spo2)
	}
	var reasons []string
	if e.Bpm < lowBPM {
		reasons = append(reasons, "low heart rate")
	}
	if e.Bpm > highBPM {
		reasons = append(reasons, "high heart rate")
	}
	if e.Spo2 != nil && *e.Spo2 < lowSpO2 {
		reasons = append(reasons, "low oxygen")
	}
	if len(reasons) > 0 {
		t.Publish(alertsStream, &heartbeatv1.Alert{Reading: e, Time: timestamppb.New(t.EventTime()), Reasons: reasons})
	}
	return nil
}

// plausible is false for NaN.
func plausible(value, limit float64) bool { return value >= 1 && value <= limit }
