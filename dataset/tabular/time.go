package tabular

import (
	"cmp"
	"math/big"
	"strconv"
	"strings"
	"time"

	"golang.org/x/text/width"

	"github.com/granary-dev/granary/internal/lazyregexp"
)

var (
	numericTime = lazyregexp.MustCompile(`^\d{1,19}([.,]\d{1,18})?$`)
	compactTime = lazyregexp.MustCompile(
		`^((?:19|20)\d\d)(\d\d)(\d\d)(?:[T _-]?(\d\d):?(\d\d):?(\d\d(?:\.\d+)?)?(Z|[-+][\d:]+)?)?$`)
	// The groups are: date, hour, minute, second, fraction, AM or PM, and the rest.
	clockTime = lazyregexp.MustCompile(
		`(?i)^(.*?)(?:T|,? +(?:at )?|[_:])(\d\d?):(\d\d)(?::(\d\d)(?:[.,](\d{1,9}))?)? *(?:([ap])\.?m\b\.?)? *(.*)$`)
	// Oracle, Db2 and Nordic spreadsheets write 09.15.00.
	dottedClock  = lazyregexp.MustCompile(`^(\S{6,})[ -](\d\d?)\.(\d\d)(?:\.(\d\d))?(.*)$`)
	trailingYear = lazyregexp.MustCompile(`(^| )\d{4}$`)

	timeUnits = map[string]time.Duration{
		"s": time.Second, "ms": time.Millisecond, "us": time.Microsecond, "ns": 1,
		"days": 24 * time.Hour, "excel": 24 * time.Hour,
	}
	// Unix times from 1973 on can be told apart by their length.
	unitByDigits = map[int]string{9: "s", 10: "s", 12: "ms", 13: "ms", 15: "us", 16: "us", 18: "ns", 19: "ns"}
)

const notATime = "is not a date or time; use a form such as 2024-03-04 09:15:00"

// Time parses a date with an optional time and zone, or a Unix time. The result is in UTC, to the microsecond.
func (r *Row) Time(c *Column) time.Time { return r.parseTime(c).UTC().Truncate(time.Microsecond) }

func (r *Row) parseTime(c *Column) time.Time {
	text := r.Text(c)
	if wall, err := time.Parse(time.DateTime, text); err == nil {
		return r.inZone(c, wall, "")
	}
	if at, err := time.Parse(time.RFC3339, text); err == nil {
		return at
	}
	if len(c.indexes) > 1 {
		text = serialAndClock.ReplaceAllString(text, "$1$2")
	}
	if numericTime.MatchString(text) && (r.table.options.TimeUnit != "" || !compactTime.MatchString(text)) {
		return r.numericTime(c, strings.Replace(text, ",", ".", 1))
	}
	date, clock, zone := splitTime(text)
	if len(date) == len("45355") && isDigits(date) && r.table.hasSerialDates(c) {
		date = serialEpoch(r.table.from1904).AddDate(0, 0, atoi(date)).Format(time.DateOnly)
	}
	return r.inZone(c, r.date(c, date).Add(clock), zone)
}

// splitTime separates the parts of a time. The date is empty if the time of day is invalid.
func splitTime(text string) (date string, clock time.Duration, zone string) {
	if m := compactTime.FindStringSubmatch(text); m != nil {
		text = strings.Join(m[1:4], "-") + " " +
			cmp.Or(m[4], "00") + ":" + cmp.Or(m[5], "00") + ":" + cmp.Or(m[6], "00") + m[7]
	}
	text = plainMarks.Replace(width.Fold.String(text))
	if m := dottedClock.FindStringSubmatch(text); m != nil && readDate(m[1], "") != nil {
		text = m[1] + " " + m[2] + ":" + m[3] + ":" + cmp.Or(m[4], "00") + m[5]
	}
	m := clockTime.FindStringSubmatch(text)
	if m == nil {
		return text, 0, ""
	}
	hour, minute, second, nanos := atoi(m[2]), atoi(m[3]), atoi(m[4]), atoi((m[5] + "000000000")[:9])
	if hour > 23 || minute > 59 || second > 59 || m[6] != "" && hour > 12 {
		return "", 0, ""
	}
	switch m[6] {
	case "a", "A":
		hour %= 12
	case "p", "P":
		hour = hour%12 + 12
	}
	year := trailingYear.FindString(m[7]) // as in "Mon Mar 4 09:15:00 UTC 2024"
	clock = time.Duration(hour*3600+minute*60+second)*time.Second + time.Duration(nanos)
	return strings.TrimSpace(m[1] + " " + year), clock, strings.TrimSuffix(m[7], year)
}

// shortDate parses 240314091500, and the same without seconds or without the time of day.
func shortDate(text string) (time.Time, bool) {
	const layout = "060102150405"
	wall, err := time.Parse(layout[:min(len(text), len(layout))], text)
	return wall, err == nil && len(text) >= len("060102") && isDigits(text)
}

// mayBeShortDates reports whether all values of a column that look like Unix milliseconds are valid dates too.
func (t *Table) mayBeShortDates(c *Column) bool {
	if c.unixMillis == nil {
		c.unixMillis = new(t.anyValue(c, func(text string) bool {
			_, ok := shortDate(text)
			return !ok && isDigits(text)
		}))
	}
	return !*c.unixMillis
}

func (r *Row) numericTime(c *Column, text string) time.Time {
	whole, _, _ := strings.Cut(text, ".")
	unit := cmp.Or(r.table.options.TimeUnit, unitByDigits[len(whole)])
	if timeUnits[unit] == 24*time.Hour { // a file may have Unix times beside its day counts
		unit = cmp.Or(unitByDigits[len(whole)], unit)
	}
	switch serial := atoi(whole) >= firstSerial && atoi(whole) <= lastSerial; {
	case unit == "yymmdd":
		wall, ok := shortDate(text)
		if !ok {
			r.Fail(c, "does not fit --time-unit yymmdd")
		}
		return r.inZone(c, wall, "")
	case r.table.options.TimeUnit == "" && len(text) == 12 && unit == "ms" && r.table.mayBeShortDates(c):
		r.NeedOption(c, "could be Unix milliseconds or a date with a two-digit year; pass --time-unit ms or yymmdd")
	case unit != "":
	case serial && r.table.hasSerialDates(c):
		unit = "excel"
	case !serial && atoi(whole) < 1e8 && Normalize(r.table.title(c)) == "timestamp" && !r.table.hasSerialDates(c):
		unit = "s"
	case serial:
		r.Fail(c, "could be a spreadsheet date or a Unix time; pass --time-unit excel, or s for seconds since 1970")
		return time.Time{}
	default:
		r.Fail(c, "could be a Unix time or a spreadsheet date; pass --time-unit s, ms, us, ns, days, excel or yymmdd")
		return time.Time{}
	}
	n, _ := new(big.Rat).SetString(text)
	n.Mul(n, big.NewRat(int64(timeUnits[unit]), 1))
	nanos := new(big.Int).Quo(n.Num(), n.Denom())
	if !nanos.IsInt64() {
		r.Fail(c, "is out of range; check --time-unit")
	}
	if unit == "excel" {
		return r.inZone(c, serialEpoch(r.table.from1904).Add(time.Duration(nanos.Int64())).Round(time.Second), "")
	}
	return time.Unix(0, nanos.Int64())
}

// atoi converts digits that a pattern has matched. An absent group is 0.
func atoi(digits string) int {
	n, _ := strconv.Atoi(digits)
	return n
}
