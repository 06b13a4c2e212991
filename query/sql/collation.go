package sql

import (
	"bytes"
	"regexp"
	"strings"
	"time"

	"github.com/ncruces/go-sqlite3"
)

// timeCollation is the collation of timestamp columns. It compares two times by their instants.
const timeCollation = "timestamp"

// hiddenTimeCollation is its name in hidden columns: SQLite erases the name when it removes HIDDEN from the type.
const hiddenTimeCollation = ""

// timeTexts caches the stored forms of times, because a constant is compared with every row.
type timeTexts map[string][]byte

func (c timeTexts) compare(a, b []byte) int { return bytes.Compare(c.stored(a), c.stored(b)) }

// stored returns a time as [appendTime] writes it, and other text unchanged.
func (c timeTexts) stored(b []byte) []byte {
	if isStoredTime(b) || !mayBeTime(b) {
		return b
	}
	out, found := c[string(b)]
	if !found {
		if t, ok := parseTime(string(b)); ok {
			out = appendTime(nil, t)
		} else {
			out = bytes.Clone(b)
		}
		if len(c) == 1024 {
			clear(c)
		}
		c[string(b)] = out
	}
	return out
}

// mayBeTime spares most other texts the cost of [parseTime].
func mayBeTime(b []byte) bool {
	const longest = 64
	return len(b) >= len(time.DateOnly) && len(b) <= longest && b[0] <= '9' &&
		(b[4] == '-' && b[7] == '-' || b[8] == 'T' || b[8] == 't')
}

// isStoredTime is the fast path of sorts and joins. It reports true for no other form of a time.
func isStoredTime(b []byte) bool {
	const whole = len(time.DateTime)
	if len(b) < whole || b[10] != ' ' || b[13] != ':' || b[16] != ':' {
		return false
	}
	if len(b) == whole {
		return true
	}
	for _, c := range b[whole+1:] {
		if c < '0' || c > '9' {
			return false
		}
	}
	return b[whole] == '.' && b[len(b)-1] != '0'
}

func parseTime(s string) (time.Time, bool) {
	if !mayBeTime([]byte(s)) {
		return time.Time{}, false
	}
	date, clocks := time.DateOnly, []string{" 15:04:05", "", " 15:04", " 15"}
	if s = strings.ToUpper(s); s[8] == 'T' { // ISO 8601's basic format
		date, clocks = "20060102T", []string{"150405", "1504", "15"}
	} else if len(s) > 10 && s[10] == 'T' {
		s = s[:10] + " " + s[11:]
	}
	for _, clock := range clocks {
		for _, zone := range []string{"", "Z07:00", "Z0700", "Z07", " Z07:00", " Z0700", " UTC"} {
			if t, err := time.Parse(date+clock+zone, s); err == nil {
				return t, true
			}
		}
	}
	return time.Time{}, false
}

// yearOrMonth matches the texts that are not times but sort among them as expected.
var yearOrMonth = regexp.MustCompile(`^(\d{4}(-\d\d)?)?$`)

// isTime reports whether a value in stored form can be compared with a timestamp column.
func isTime(v value) bool {
	return v.class == sqlite3.TEXT && (isStoredTime(v.bytes) || yearOrMonth.Match(v.bytes))
}

func notATime(column string, v value) error {
	const want = "want a time such as '2024-03-01' or '2024-03-01T09:30:00Z'"
	if v.class == sqlite3.TEXT {
		return invalid("cannot compare %s with %.40q: %s", column, v.bytes, want)
	}
	return invalid("cannot compare %s with a number or blob: %s without a CAST, date('now', '-7 days') or "+
		"datetime(N, 'unixepoch')", column, want)
}
