package sqlcheck

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/granary-dev/granary/internal/calendar"
	"github.com/granary-dev/granary/internal/excerpt"
)

// Unit parses the first argument of date_trunc or date_diff.
func Unit(name string) (calendar.Unit, error) {
	unit, ok := calendar.ParseUnit(name)
	if !ok {
		return "", fmt.Errorf("the first argument is %.40q; want 'second', 'minute', 'hour', 'day', 'week', 'month', "+
			"'quarter' or 'year'", name)
	}
	return unit, nil
}

// Field parses the first argument of date_part.
func Field(name string) (calendar.Field, error) {
	field := calendar.FindField(name)
	if field == nil {
		return nil, fmt.Errorf("the first argument is %.40q; want 'second', 'minute', 'hour', 'day', 'dow', 'isodow', "+
			"'doy', 'week', 'month', 'quarter', 'year', 'isoyear' or 'epoch'", name)
	}
	return field, nil
}

// Zone parses the name or offset of a time zone.
func Zone(name string) (*time.Location, error) {
	zone := calendar.FindZone(name)
	if zone == nil {
		return nil, errors.New(strings.ReplaceAll(calendar.DescribeUnknownZone(excerpt.Of(name)), `"`, "'"))
	}
	return zone, nil
}

// computedZone stands for a zone that is not a constant, and so may be east of UTC.
var computedZone = time.FixedZone("", 1)

// calendarCall checks a call of one of the date functions that Granary adds.
func (c *checker) calendarCall(function string, args []value) value {
	first := argument(args, 0)
	switch function {
	case "date_part":
		parseConstant(c, function, first, Field)
		return value{class: float}
	case "date_diff":
		parseConstant(c, function, first, Unit)
		return value{class: integer}
	case "timezone":
		parseConstant(c, function, first, Zone)
		return value{class: dateTime, local: true}
	}
	result := value{class: dateTime, timestamp: true, current: function == "now"}
	unit := parseConstant(c, function, first, Unit)
	zone := parseConstant(c, function, argument(args, 2), Zone)
	if len(args) > 2 && args[2].literal == "" {
		zone = computedZone
	}
	west, east := offsets(zone)
	if unit != calendar.Second && unit != calendar.Minute && unit != calendar.Hour && (west != 0 || east != 0) {
		result.midnightIn = zone
	}
	return result
}

// parseConstant returns the zero value unless an argument is a valid constant.
func parseConstant[T any](c *checker, function string, v value, parse func(string) (T, error)) (parsed T) {
	if v.literal == "" || c.Err != nil {
		return parsed
	}
	parsed, err := parse(v.literal)
	if err != nil {
		c.Err = fmt.Errorf("%s(): %w", function, err)
	}
	return parsed
}

// offsets returns the least and greatest offset of a zone in a recent year. The zone may be nil.
func offsets(zone *time.Location) (west, east int) {
	if zone == nil {
		return 0, 0
	}
	_, january := time.Date(2025, time.January, 1, 0, 0, 0, 0, zone).Zone()
	_, july := time.Date(2025, time.July, 1, 0, 0, 0, 0, zone).Zone()
	return min(january, july), max(january, july)
}

func isEast(zone *time.Location) bool {
	_, east := offsets(zone)
	return east > 0
}
