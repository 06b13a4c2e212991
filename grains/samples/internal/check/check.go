// Package check validates event fields for the built-in kinds. Each function returns a rejection or nil, so cmp.Or
// combines them.
package check

import (
	"cmp"
	"time"

	"github.com/granary-dev/granary/grains"
)

// MaxNameBytes limits the names that a state stores.
const MaxNameBytes = 128

// MaxSkew is how far a publisher's clock may be ahead of the journal time.
const MaxSkew = 5 * time.Minute

// Name requires a short text that can serve as a grain key.
func Name(field, value string) error {
	if value == "" {
		return grains.Rejectf("%s is required", field)
	}
	if len(value) > MaxNameBytes {
		return grains.Rejectf("%s has %d bytes; at most %d are allowed", field, len(value), MaxNameBytes)
	}
	if err := grains.CheckKey(value); err != nil {
		return grains.Rejectf("%s: %v", field, err)
	}
	return nil
}

// OptionalName is [Name] for a field that may be empty.
func OptionalName(field, value string) error {
	if value == "" {
		return nil
	}
	return Name(field, value)
}

// Range requires low <= value <= high, which excludes NaN.
func Range[T cmp.Ordered](field string, value, low, high T) error {
	if value >= low && value <= high {
		return nil
	}
	return grains.Rejectf("%s is %v; it must be between %v and %v", field, value, low, high)
}

// NotFuture requires a time at most [MaxSkew] ahead of the journal time.
func NotFuture(t *grains.Turn, field string, value time.Time) error {
	if value.After(t.Now().Add(MaxSkew)) {
		return grains.Rejectf("%s %s is more than %v in the future: check the clock and time zone",
			field, value.Format(time.RFC3339), MaxSkew)
	}
	return nil
}

// Sender requires that a grain of the kind sent the event, and returns that grain.
func Sender(t *grains.Turn, kind string) (grains.Ref, error) {
	sender, _ := t.Sender()
	if sender.Kind != kind {
		return sender, grains.Rejectf("only %s grains can send this event", kind)
	}
	return sender, nil
}
