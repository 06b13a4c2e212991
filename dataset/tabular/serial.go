package tabular

import (
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/granary-dev/granary/internal/lazyregexp"
)

// The spreadsheet dates of 1970 and 2100.
const firstSerial, lastSerial = 25569, 73051

var (
	// dateName matches the words of a name such as "Order Date", "sold_on" or "Opened".
	dateName = lazyregexp.MustCompile(`date|datum|fecha|\b(day|at|on|created)$|^[a-z]+ed$`)
	// serialAndClock matches a joined date and time of day, as in "45355 0.25".
	serialAndClock = lazyregexp.MustCompile(`^(\d{5}) 0([.,]\d+)?$`)
)

// serialEpoch returns day 0 of a workbook's date system.
func serialEpoch(from1904 bool) time.Time {
	if from1904 {
		return time.Date(1904, time.January, 1, 0, 0, 0, 0, time.UTC)
	}
	return time.Date(1899, time.December, 30, 0, 0, 0, 0, time.UTC)
}

// hasSerialDates reports whether the numbers of a column are a spreadsheet's days since 1900. A counter of seconds or
// steps has such values too, so they must keep to the range of dates, and have a date's name or times of day.
func (t *Table) hasSerialDates(c *Column) bool {
	if t.options.TimeUnit != "" {
		return t.options.TimeUnit == "excel"
	} else if c.serial != nil {
		return *c.serial
	}
	inRange, others := 0, 0
	hasClock, allClocks := false, true
	for text := range t.values(c) {
		text, _, _ = strings.Cut(strings.Replace(text, ",", ".", 1), " ")
		days, err := strconv.ParseFloat(text, 64)
		switch _, fraction, _ := strings.Cut(text, "."); {
		case err != nil || days >= 1e7: // another form of time
		case days < firstSerial || days > lastSerial:
			others++
		default:
			inRange++
			hasClock = hasClock || len(strings.TrimRight(fraction, "0")) > 2 // hundredths of a day are all whole seconds
			allClocks = allClocks && isWholeSecond(days, len(fraction))
		}
	}
	name := strings.Join(Words(t.title(c)), " ")
	named := dateName.MatchString(name) && name != "elapsed"
	c.serial = new(inRange > 0 && 10*others <= inRange && (named || hasClock && allClocks))
	return *c.serial
}

// isWholeSecond allows for the rounding of a number of days to 5 or more decimals. Fewer cannot show a second.
func isWholeSecond(days float64, decimals int) bool {
	const day = 24 * 3600
	slack := 0.001
	if decimals >= 5 {
		slack += day * 0.5 * math.Pow10(-decimals)
	}
	return math.Abs(days*day-math.Round(days*day)) <= slack
}
