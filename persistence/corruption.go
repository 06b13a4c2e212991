package persistence

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

// How often damage in one file is logged, from when on who meets it again has to wait, and how long.
const (
	toldTimes   = 3
	patientMeet = 64
	meetAgain   = 100 * time.Millisecond
)

// damageFound holds the first damage that the store met in its work in the background, and counts who met it at all.
type damageFound struct {
	err atomic.Pointer[error]
	mu  sync.Mutex
	met map[string]int // by file
}

// meet is called whenever somebody meets damage in a file. It tells whether that is worth a line in the log. What
// Pebble does in the background it tries again at once and for ever, so it is slowed down here.
func (d *damageFound) meet(file string) bool {
	d.mu.Lock()
	if d.met == nil {
		d.met = map[string]int{}
	}
	d.met[file]++
	n := d.met[file]
	d.mu.Unlock()
	if n > patientMeet {
		time.Sleep(meetAgain)
	}
	return n <= toldTimes
}

// note takes a failure of the work in the background, and tells whether it is worth a line in the log.
func (d *damageFound) note(err error) bool {
	if errors.Is(err, pebble.ErrCancelledCompaction) {
		return false // by an image that was put in place: Pebble begins it anew by itself
	}
	if !pebble.IsCorruptionError(err) {
		return true
	}
	err = damage(err)
	return d.err.CompareAndSwap(nil, &err)
}

// forget lets the work in the background go on.
func (d *damageFound) forget() {
	d.err.Store(nil)
	d.mu.Lock()
	d.met = nil
	d.mu.Unlock()
}

func (d *damageFound) get() error {
	if err := d.err.Load(); err != nil {
		return *err
	}
	return nil
}
