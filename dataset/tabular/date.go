package tabular

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/granary-dev/granary/internal/lazyregexp"
)

var (
	weekday   = lazyregexp.MustCompile(`^(mon|tue|wed|thu|fri|sat|sun)[a-z]*[., ]+`)
	dateParts = lazyregexp.MustCompile(`^(\d{1,4}|[a-z]{3,9})(?:st|nd|rd|th)?([-/., 年]+)` +
		`(\d\d?|[a-z]{3,9})(?:st|nd|rd|th)?[-/., 月]+(\d{1,4})[.日]?$`)
)

// reading is a date under one order of day, month and year.
type reading struct {
	order string
	day   time.Time
}

// readDate returns the valid readings of a date. An order, if given, applies where the spelling leaves it open.
func readDate(text, order string) (readings []reading) {
	m := dateParts.FindStringSubmatch(weekday.ReplaceAllString(strings.ToLower(text), ""))
	if m == nil {
		return nil
	}
	parts, orders := []string{m[1], m[3], m[4]}, []string{"dmy", "mdy", "ymd"}
	switch {
	case !isDigits(parts[0]):
		orders = []string{"mdy"}
	case len(parts[0]) == 4:
		orders = []string{"ymd"}
	case !isDigits(parts[1]) && (order != "ymd" || len(parts[2]) == 4):
		orders = []string{"dmy"}
	case order != "":
		orders = []string{order}
	}
	for _, o := range orders {
		part := func(letter string) string { return parts[strings.Index(o, letter)] }
		if day, ok := makeDate(part("y"), part("m"), part("d")); ok {
			readings = append(readings, reading{o, day})
		}
	}
	return readings
}

func makeDate(year, month, day string) (time.Time, bool) {
	y, m, d := atoi(year), time.Month(atoi(month)), atoi(day)
	for named := time.January; m == 0 && named <= time.December; named++ {
		if strings.HasPrefix(strings.ToLower(named.String()), month) {
			m = named
		}
	}
	if len(year) == 2 {
		y = 1970 + (y+30)%100
	}
	date := time.Date(y, m, d, 0, 0, 0, 0, time.UTC)
	return date, len(year)%2 == 0 && len(day) <= 2 && date.Month() == m && date.Day() == d
}

func (r *Row) date(c *Column, text string) time.Time {
	order := r.table.options.DateOrder
	readings := readDate(text, order)
	if len(readings) == 0 {
		if len(readDate(text, "")) > 0 {
			r.Fail(c, "does not fit --date-order %s", order)
		}
		if len(c.indexes) > 1 {
			r.Fail(c, "is not a date followed by a time of day; to use one column, pass --map %s=COLUMN", c.Field)
		}
		r.Fail(c, notATime)
		return time.Time{}
	}
	first := readings[0].day
	other := slices.IndexFunc(readings, func(o reading) bool { return !o.day.Equal(first) })
	if other < 0 {
		return first
	}
	for _, o := range readings {
		if o.order == r.table.dateOrder(c) {
			return o.day
		}
	}
	r.NeedOption(c, "could be %s or %s; pass --date-order dmy, mdy or ymd",
		first.Format("2 January 2006"), readings[other].day.Format("2 January 2006"))
	return first
}

const yearSeconds = 365 * 24 * 3600

// span is a range of Unix times. The zero value is empty.
type span struct{ first, last int64 }

func (s span) with(at int64) span { return span{min(cmp.Or(s.first, at), at), max(s.last, at)} }
func (s span) length() int64      { return s.last - s.first }

// dateOrder returns the only order that fits all numeric dates of a column, or "".
func (t *Table) dateOrder(c *Column) string {
	if c.dateOrder != nil {
		return *c.dateOrder
	}
	orders, dotted, previous := []string{"dmy", "mdy", "ymd"}, true, ""
	spans := map[string]span{}
	for text := range t.values(c) {
		date, _, _ := splitTime(text)
		if date == previous {
			continue
		}
		previous = date
		// A spelling that fixes its own order says nothing about the others.
		readings := readDate(date, "")
		if len(readings) == 0 || len(readings) == 1 && slices.Equal(readings, readDate(date, "dmy")) &&
			slices.Equal(readings, readDate(date, "mdy")) {
			continue
		}
		dotted = dotted && strings.Contains(date, ".")
		orders = slices.DeleteFunc(orders, func(o string) bool { return len(readDate(date, o)) == 0 })
		for _, o := range readings {
			spans[o.order] = spans[o.order].with(o.day.Unix())
		}
	}
	if dotted && slices.Contains(orders, "dmy") { // by custom, 04.03.2024 does not start with the month
		orders = slices.DeleteFunc(orders, func(o string) bool { return o == "mdy" })
	}
	// Every dd/mm/yy date is also a valid yy/mm/dd, but that reading scatters the days of a month over decades.
	scattered, compact := spans["ymd"].length(), spans["dmy"].length()
	if slices.Equal(orders, []string{"dmy", "ymd"}) && scattered > min(10*compact+2*yearSeconds, compact+15*yearSeconds) {
		orders = orders[:1]
	}
	c.dateOrder = new("")
	if len(orders) == 1 {
		c.dateOrder = &orders[0]
	}
	return *c.dateOrder
}
