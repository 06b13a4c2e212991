package group

import (
	"time"

	"github.com/granary-dev/granary/internal/calendar"
	scanv1 "github.com/granary-dev/granary/proto/granary/scan/v1"
)

// slotMicros is a quarter of an hour, within which the hour of a zone almost never changes.
const slotMicros = int64(15 * time.Minute / time.Microsecond)

// bucket truncates times. It remembers the last slot, because events come mostly in order.
type bucket struct {
	unit calendar.Unit
	zone *time.Location
	// first and last are the results for the two ends of the slot.
	slot, first, last int64
}

// newBucket returns nil for an unknown unit or zone.
func newBucket(spec *scanv1.Bucket) *bucket {
	unit, ok := calendar.ParseUnit(string(spec.Unit))
	zone := calendar.FindZone(string(spec.Zone))
	if !ok || zone == nil {
		return nil
	}
	return &bucket{unit: unit, zone: zone, slot: -1}
}

// of identifies the bucket that has a time in Unix microseconds, which must not be negative.
func (b *bucket) of(micros int64) int64 {
	if slot := micros / slotMicros; slot != b.slot {
		b.slot = slot
		b.first = b.truncate(slot * slotMicros)
		b.last = b.truncate((slot+1)*slotMicros - 1)
	}
	if b.first == b.last {
		return b.first
	}
	return b.truncate(micros)
}

func (b *bucket) truncate(micros int64) int64 {
	t := time.UnixMicro(micros).In(b.zone)
	start := calendar.Truncate(t, b.unit, b.zone).UnixMicro()
	if b.unit != calendar.Hour {
		return start
	}
	_, offset := t.Zone() // if the clocks change within an hour, two local hours have one start
	return start + int64(offset)
}
