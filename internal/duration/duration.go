// Package duration reads and writes durations with days.
package duration

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// Day is 24 hours.
const Day = 24 * time.Hour

// Parse is [time.ParseDuration] with days, which may only come first: 2d12h.
func Parse(text string) (time.Duration, error) {
	if days, rest, found := strings.Cut(text, "d"); found {
		if n, err := strconv.ParseInt(days, 10, 32); err == nil {
			text = fmt.Sprintf("%dh%s", 24*n, rest)
		}
	}
	return time.ParseDuration(text)
}

// Format writes a duration in the largest unit that divides it.
func Format(d time.Duration) string {
	for i, unit := range []time.Duration{Day, time.Hour, time.Minute, time.Second} {
		if d != 0 && d%unit == 0 {
			return fmt.Sprintf("%d%c", int64(d/unit), "dhms"[i])
		}
	}
	return d.String()
}
