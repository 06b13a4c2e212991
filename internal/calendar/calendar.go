// Package calendar truncates times to hours, days, weeks and other units. It has its own time zone database, so its
// results do not depend on the host.
package calendar

import (
	"slices"
	"strings"
	"time"
)

// Unit is a period of the calendar or the clock.
type Unit string

// The units. A week starts on Monday.
const (
	Second  Unit = "second"
	Minute  Unit = "minute"
	Hour    Unit = "hour"
	Day     Unit = "day"
	Week    Unit = "week"
	Month   Unit = "month"
	Quarter Unit = "quarter"
	Year    Unit = "year"
)

var units = []Unit{Second, Minute, Hour, Day, Week, Month, Quarter, Year}

// ParseUnit accepts the name of a unit in any case, also in the plural.
func ParseUnit(name string) (Unit, bool) {
	unit := Unit(strings.TrimSuffix(strings.ToLower(name), "s"))
	return unit, slices.Contains(units, unit)
}

// Truncate returns, in UTC, the first instant of the unit that contains t in a zone. An hour that repeats at the end
// of daylight saving time counts as two hours.
func Truncate(t time.Time, unit Unit, zone *time.Location) time.Time {
	offset := offsetAt(t, zone)
	start := truncateUTC(t.UTC().Add(offset), unit)
	if zone == time.UTC || unit == Second || unit == Minute || unit == Hour {
		return start.Add(-offset)
	}
	return firstInstant(start, zone)
}

// WallClock returns the time in UTC that has the same date and clock as t has in a zone.
func WallClock(t time.Time, zone *time.Location) time.Time { return t.UTC().Add(offsetAt(t, zone)) }

// Boundaries counts the starts of a unit, in UTC, after one time and up to another. It is negative if to is earlier.
func Boundaries(unit Unit, from, to time.Time) int64 {
	from, to = truncateUTC(from.UTC(), unit), truncateUTC(to.UTC(), unit)
	length, months := unit.length()
	if months == 0 {
		return (to.Unix() - from.Unix()) / int64(length.Seconds())
	}
	return int64(((to.Year()-from.Year())*12 + int(to.Month()-from.Month())) / months)
}

const day = 24 * time.Hour

// length returns either a duration or a number of months.
func (u Unit) length() (_ time.Duration, months int) {
	switch u {
	case Second:
		return time.Second, 0
	case Minute:
		return time.Minute, 0
	case Hour:
		return time.Hour, 0
	case Day:
		return day, 0
	case Week:
		return 7 * day, 0
	case Month:
		return 0, 1
	case Quarter:
		return 0, 3
	}
	return 0, 12
}

func truncateUTC(t time.Time, unit Unit) time.Time {
	length, months := unit.length()
	if months == 0 {
		return t.Truncate(length) // it counts from the zero time, which is a Monday
	}
	year, month, _ := t.Date()
	return time.Date(year, month-(month-1)%time.Month(months), 1, 0, 0, 0, 0, time.UTC)
}

// firstInstant inverts [WallClock]. Unlike [time.Date], it is defined for a midnight that a zone skips or repeats.
func firstInstant(wall time.Time, zone *time.Location) time.Time {
	before := offsetAt(wall.Add(-day), zone)
	after := offsetAt(wall.Add(-before), zone)
	if after != before && offsetAt(wall.Add(-after), zone) == after {
		return wall.Add(-after)
	}
	return wall.Add(-before)
}

func offsetAt(t time.Time, zone *time.Location) time.Duration {
	_, seconds := t.In(zone).Zone()
	return time.Duration(seconds) * time.Second
}
