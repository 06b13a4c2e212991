package plan

import (
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/tidwall/gjson"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

var wanted = map[appv1.Type]string{
	appv1.Type_TYPE_STRING: "a string",
	appv1.Type_TYPE_INT:    "a 64-bit integer",
	appv1.Type_TYPE_DOUBLE: "a finite number",
	appv1.Type_TYPE_BOOL:   "true or false",
	appv1.Type_TYPE_LIST:   "a JSON array",
	appv1.Type_TYPE_TIME:   `a time such as "2026-03-01T12:00:00Z", or Unix seconds`,
}

// Wanted describes the values of a type, for a message.
func Wanted(t appv1.Type) string { return wanted[t] }

// Trims reports whether the event's texts are read as in edition 2.
func (e *Event) Trims() bool { return e.trims }

// Convert reads one value as edition 2 does. It returns nil for an absent one, and false for one that is refused.
func Convert(value gjson.Result, to appv1.Type) (_ any, ok bool) {
	value.Str = strings.TrimSpace(value.Str)
	if value.Type == gjson.Null || value.Type == gjson.String && value.Str == "" {
		return nil, true
	}
	converted := convert(&value, to)
	return converted, converted != nil
}

// convert returns nil for a value that does not fit a type. Any scalar may be written as a string, and the reverse.
func convert(value *gjson.Result, to appv1.Type) any {
	if value.Type == gjson.JSON || to == appv1.Type_TYPE_LIST {
		return nil
	}
	text := scalarText(value)
	switch to {
	case appv1.Type_TYPE_STRING:
		return text
	case appv1.Type_TYPE_INT:
		return parseInt(text)
	case appv1.Type_TYPE_DOUBLE:
		return parseDouble(text)
	case appv1.Type_TYPE_BOOL:
		return parseBool(text)
	}
	if t, ok := parseEventTime(text, value.Type == gjson.Number); ok {
		return t
	}
	return nil
}

// scalarText gives equal numbers the same text, so that 11 and 11.0 are one key. It keeps every digit of a long id.
func scalarText(value *gjson.Result) string {
	switch {
	case value.Type == gjson.String:
		return value.Str
	case value.Type != gjson.Number:
		return value.Raw
	case strings.IndexByte(value.Raw, 'e') >= 0 || strings.IndexByte(value.Raw, 'E') >= 0:
		if magnitude := math.Abs(value.Num); magnitude >= 1e-15 && magnitude < 1<<53 {
			return strconv.FormatFloat(value.Num, 'f', -1, 64)
		}
	case strings.Contains(value.Raw, "."):
		return strings.TrimSuffix(strings.TrimRight(value.Raw, "0"), ".")
	}
	return value.Raw
}

func parseInt(text string) any {
	if n, err := strconv.ParseInt(text, 10, 64); err == nil {
		return n
	} else if f, err := strconv.ParseFloat(text, 64); err == nil && f == math.Trunc(f) && math.Abs(f) < 1<<53 {
		return int64(f)
	}
	return nil
}

func parseDouble(text string) any {
	f, err := strconv.ParseFloat(text, 64)
	if err != nil || math.IsInf(f, 0) || math.IsNaN(f) {
		return nil
	}
	return f
}

func parseBool(text string) any {
	switch strings.ToLower(text) {
	case "true", "t", "yes", "y", "1":
		return true
	case "false", "f", "no", "n", "0":
		return false
	}
	return nil
}

var (
	timeLayouts = []string{
		time.RFC3339, "2006-01-02T15:04:05", "2006-01-02 15:04:05Z07:00", time.DateTime, time.DateOnly,
	}
	// otherLayouts are those of PostgreSQL, Java, Ruby and Snowflake, and times without seconds.
	otherLayouts = []string{
		"2006-01-02T15:04:05Z0700", "2006-01-02T15:04:05Z07", "2006-01-02 15:04:05Z0700", "2006-01-02 15:04:05Z07",
		"2006-01-02 15:04:05 Z07:00", "2006-01-02 15:04:05 Z0700", "2006-01-02 15:04:05 Z07", "2006-01-02 15:04:05 UTC",
		"2006-01-02T15:04Z07:00", "2006-01-02T15:04", "2006-01-02 15:04",
	}
	// unitByDigits tells Unix times from 1973 on apart by their length.
	unitByDigits = map[int]time.Duration{
		12: time.Millisecond, 13: time.Millisecond, 15: time.Microsecond, 16: time.Microsecond,
		18: time.Nanosecond, 19: time.Nanosecond,
	}
)

// ParseTime reads RFC 3339, where the zone defaults to UTC, or Unix seconds. Import logs have hashes of its results,
// so it must not accept other forms.
func ParseTime(text string) (time.Time, bool) {
	if t, ok := parseLayouts(text, timeLayouts); ok {
		return t, true
	}
	t, ok := unixSeconds(text)
	return t, ok && t.Unix() >= 1e8 // a shorter number is more likely a date, such as 20260301
}

// ParseTimeField reads a text as a field of the type time does.
func ParseTimeField(text string) (time.Time, bool) { return parseEventTime(text, false) }

func parseEventTime(text string, isNumber bool) (t time.Time, ok bool) {
	if isNumber {
		t, ok = unixSeconds(text)
	} else {
		t, ok = ParseTime(text)
	}
	if !ok {
		t, ok = unixFraction(text)
	}
	if !ok {
		t, ok = parseLayouts(text, otherLayouts)
	}
	return t, ok
}

func parseLayouts(text string, layouts []string) (time.Time, bool) {
	for _, layout := range layouts {
		if t, err := time.Parse(layout, text); err == nil {
			t = t.UTC().Truncate(time.Microsecond)
			year := t.Year()
			return t, year >= 1 && year <= 9999
		}
	}
	return time.Time{}, false
}

// IsDateNumber reports whether a JSON number is more likely a date than Unix seconds: 20260304, or a count of days as
// Debezium and spreadsheets write it. New values are refused for that, while stored ones remain seconds.
func IsDateNumber(value gjson.Result, isEventTime bool) bool {
	const (
		// As days since 1970 or 1900, these include 1998 to 2118.
		firstRecentDay, lastDay = 10_000, 80_000
		firstDate, lastDate     = 1900_01_01, 2099_12_31
		// 9999-12-31 is the usual end of an open period.
		endDay, endDate = 2_932_896, 9999_12_31
	)
	switch n := value.Num; {
	case value.Type != gjson.Number || n == 0 || n == -1: // these mean "never"
		return false
	case n >= firstDate && n <= lastDate:
		_, err := time.Parse("20060102", scalarText(&value))
		return err == nil
	case isEventTime: // examples and simulations count seconds from 0
		return n >= firstRecentDay && n <= lastDay
	default:
		return math.Abs(n) <= lastDay || n == endDay || n == endDate
	}
}

// unixSeconds refuses milliseconds by their size.
func unixSeconds(text string) (time.Time, bool) {
	seconds, err := strconv.ParseFloat(text, 64)
	return time.UnixMicro(int64(math.Round(seconds * 1e6))).UTC(), err == nil && math.Abs(seconds) < 1e10
}

// unixFraction reads Unix milliseconds, microseconds or nanoseconds.
func unixFraction(text string) (time.Time, bool) {
	whole, fraction, _ := strings.Cut(text, ".")
	unit := unitByDigits[len(whole)]
	n, err := strconv.ParseUint(whole, 10, 63)
	if err != nil || unit == 0 || strings.Trim(fraction, "0123456789") != "" {
		return time.Time{}, false
	}
	if unit != time.Millisecond {
		return time.UnixMicro(int64(n) / int64(time.Microsecond/unit)).UTC(), true
	}
	if len(whole) == 12 && isCompactDate(whole) {
		return time.Time{}, false
	}
	micros, _ := strconv.ParseInt((fraction + "000")[:3], 10, 64) // only digits remain
	return time.UnixMicro(int64(n)*1000 + micros).UTC(), true
}

// isCompactDate reports whether 12 digits may also be a date with its time.
func isCompactDate(digits string) bool {
	_, ok := parseLayouts(digits, []string{"200601021504", "060102150405"})
	return ok
}
