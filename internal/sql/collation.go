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
	const longest = 64
	if isStoredTime(b) || len(b) > longest {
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
	if s = strings.ToUpper(s); len(s) > 10 && s[10] == 'T' {
		s = s[:10] + " " + s[11:]
	}
	for _, clock := range []string{" 15:04:05", "", " 15:04", " 15"} {
		for _, zone := range []string{"", "Z07:00", "Z0700", "Z07", " Z07:00", " Z0700", " UTC"} {
			if t, err := time.Parse(time.DateOnly+clock+zone, s); err == nil {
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
	return invalid("cannot compare %s with a number or blob: %s, or datetime(N, 'unixepoch')", column, want)
}
