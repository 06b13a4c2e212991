package retention

import (
	"fmt"
	"time"

	"github.com/granary-dev/granary/internal/excerpt"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

const (
	// ConfirmInterval is how often a running cluster journals the time.
	ConfirmInterval = 5 * time.Minute
	// MaxStep is how far retention follows the clock beyond the confirmed time. It allows for an outage of an hour.
	MaxStep = time.Hour + ConfirmInterval

	namedInText = 3
)

// Clock gives the retention time, from which all ages are measured. A pause is not stored: it follows from a confirmed
// time that is too old, so it survives restarts and ends when a wrong clock is corrected.
type Clock struct {
	// Confirmed is the last time at which retention was known to run, or 0. Now is the cluster's clock. Both are in Unix
	// microseconds.
	Confirmed, Now int64
}

// Time returns the retention time. At 0, nothing is too old.
func (c Clock) Time() int64 {
	if c.Now-c.Confirmed > MaxStep.Microseconds() {
		return c.Confirmed
	}
	return c.Now
}

// Paused reports whether there is a gap after the confirmed time.
func (c Clock) Paused() bool { return c.Confirmed != 0 && c.Time() != c.Now }

// Due reports whether the confirmed time should move to Now. It also moves back, or a clock that was once ahead would
// hide later gaps.
func (c Clock) Due() bool {
	return c.Time() == c.Now && max(c.Now-c.Confirmed, c.Confirmed-c.Now) >= ConfirmInterval.Microseconds()
}

// PauseText describes a pause in one sentence.
func PauseText(p *granaryv1.RetentionPause) string {
	since, now := p.GetSince().AsTime(), p.GetNow().AsTime()
	gap := fmt.Sprintf("%.1f hours", now.Sub(since).Hours())
	if days := now.Sub(since).Hours() / 24; days >= 2 {
		gap = fmt.Sprintf("%.0f days", days)
	}
	affected := excerpt.List(p.GetAffected(), namedInText)
	const layout = "2006-01-02 15:04"
	return fmt.Sprintf("retention is paused after a gap in time: resuming adds %s (%s to %s UTC) to the ages in %s",
		gap, since.Format(layout), now.Format(layout), affected)
}
