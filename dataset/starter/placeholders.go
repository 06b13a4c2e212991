package starter

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/granary-dev/granary/internal/excerpt"
)

// These keep the expression of a key short.
const (
	maxPlaceholders     = 16
	maxPlaceholderBytes = 40
)

// mayBePlaceholder reports whether a value is like "unknown", noemail@example.com, 0.0.0.0 or 9999.
func mayBePlaceholder(text string) bool {
	word, _, _ := strings.Cut(strings.Trim(text, "()[]<>"), "@")
	switch strings.ToLower(word) {
	case "unknown", "undefined", "unspecified", "unavailable", "unassigned", "none", "null", "nil", "n/a", "missing",
		"empty", "blank", "guest", "anonymous", "deleted", "redacted", "not set", "not_set", "not available",
		"not_available", "not provided", "noemail", "no-email", "noreply", "no-reply", "-1", "-1.0", "-999", "127.0.0.1":
		return true
	}
	return strings.TrimLeft(text, "0.:-?* ") == "" || len(text) >= 3 && strings.TrimLeft(text, "9") == ""
}

func (c *column) addSuspect(text string) {
	hasRoom := len(c.suspects) < maxPlaceholders || c.suspects[text] > 0
	if hasRoom && text != "" && len(text) <= maxPlaceholderBytes {
		c.suspects[strings.Clone(text)]++
	}
}

// detectPlaceholders finds the values that would merge strangers into one key.
func (d *Draft) detectPlaceholders() {
	for _, c := range d.declared() {
		isKey := slices.ContainsFunc(d.entities, func(e *entity) bool { return e.column == c && !e.category })
		if !isKey && !slices.ContainsFunc(d.groups, func(g *group) bool { return g.of == c }) {
			continue
		}
		name := excerpt.Of(c.Name)
		text, rows, next := c.commonest()
		c.choosePlaceholders(rows)
		if c.placeholders != nil {
			d.warn("%q has values that stand for no key, so their events skip its features and rules: %s", name,
				strings.Join(c.placeholders, ", "))
		}
		dominates := c.distinct() >= minKeys && rows >= max(10*next, c.present.rows/20)
		if dominates && c.kind() != counterpart && c.secret() == "" {
			d.warn("%q is %q in %d of the rows; if that stands for no key, name it with --null", name, text, rows)
		}
	}
}

// choosePlaceholders takes a number such as 0 for a real key, unless it has far more rows than the busiest other key.
func (c *column) choosePlaceholders(busiest int) {
	for _, text := range slices.Sorted(maps.Keys(c.suspects)) {
		digits := strings.TrimSuffix(text, ".0") // as pandas writes them
		isNumber := strings.Trim(digits, "09") == ""
		if isNumber && (c.suspects[text] < max(minEvidence, 3*busiest) || c.distinct() < minEvidence) {
			continue
		}
		if strings.Contains(text, "@") && c.suspects[text] <= busiest { // a hotel may be guest@
			continue
		}
		if text == "-1.0" || isNumber && digits != text {
			c.placeholders = append(c.placeholders, literal(digits))
		}
		c.placeholders = append(c.placeholders, literal(upperASCII(text)))
		delete(c.counted, xxhash.Sum64String(text)) // it makes no key busy
	}
	slices.Sort(c.placeholders)
	c.placeholders = slices.Compact(c.placeholders)
}

// commonest returns the most frequent value that is no suspect, its rows, and those of the runner-up.
func (c *column) commonest() (value string, rows, next int) {
	for _, text := range c.examples {
		if c.suspects[text] > 0 {
			continue
		}
		n := c.counted[xxhash.Sum64String(text)].rows
		next = max(next, min(n, rows))
		if n > rows {
			value, rows = text, n
		}
	}
	return value, rows, next
}

// keyValue returns the expression of a key with placeholders. An empty text is absent.
func (c *column) keyValue() string {
	return fmt.Sprintf("%s.upperAscii() in [%s] ? '' : %[1]s", c.Field, strings.Join(c.placeholders, ", "))
}

// literal returns a text in CEL. Single quotes need no escapes in YAML.
func literal(text string) string {
	quoted := strconv.Quote(text)
	return "'" + strings.ReplaceAll(quoted[1:len(quoted)-1], "'", `\'`) + "'"
}
