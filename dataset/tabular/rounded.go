package tabular

import (
	"slices"
	"strings"

	"github.com/granary-dev/granary/internal/lazyregexp"
)

// withExponent matches neither 12e45, which may be hexadecimal, nor the 1.2345678E7 that Java writes without loss.
var withExponent = lazyregexp.MustCompile(`^[-+]?\d(([.,]\d+)?[eE]\+\d+|[.,]\d+[eE]\d\d\d?)$`)

// precisions are the digits that a spreadsheet keeps of a long number: 6 on screen and in CSV, and 15 in a cell.
var precisions = [...]struct{ kept, fromLength int }{{6, 12}, {15, 16}}

const (
	// minZeros is the number of lost digits, in different ids, that are not all 0 by chance.
	minZeros = 6
	// maxRemembered bounds the ids that are kept to find a repeat.
	maxRemembered = 1 << 16
)

// IsRounded reports whether a cell is a long number that has lost its last digits, so that different ids would merge.
func (r *Row) IsRounded(c *Column) bool { return r.hasLostDigits(c) || r.endsInZeros(c) }

// hasLostDigits reports whether the spelling of a number shows that it was rounded.
func (r *Row) hasLostDigits(c *Column) bool {
	text := r.cell(c)
	if len(text) < len("1E+9") || text[0] > '9' || c.Constant != "" {
		return false
	} else if strings.IndexByte(text, 'E') > 0 || strings.IndexByte(text, 'e') > 0 {
		return strings.ContainsAny(text[:4], ".,+") && withExponent.MatchString(text) // spares hexadecimal ids the pattern
	} else if !isFloatID(text) {
		return false
	}
	digits := wholeDigits(text)
	return len(digits) > 16 || len(digits) == 16 && digits > "9007199254740992" // a double has no more exact integers
}

// endsInZeros reports whether plain digits seem rounded. Real ids can look the same, so it trusts a cell that the file
// marks as text, and a column that the user has mapped.
func (r *Row) endsInZeros(c *Column) bool {
	text := r.cell(c)
	if len(text) < precisions[0].fromLength || text[len(text)-1] != '0' || len(c.indexes) != 1 {
		return false
	}
	at := c.indexes[0]
	if r.typed != nil && !r.typed[at] || slices.Contains(r.quoted, at) || r.Cells[at] != text || r.table.Given(c.Field) {
		return false
	}
	digits := wholeDigits(text)
	for i, p := range precisions {
		if len(digits) < p.fromLength || strings.Trim(digits[p.kept:], "0") != "" {
			continue
		}
		if c.rounded[i] == nil {
			c.rounded[i] = new(r.table.keepsOnly(c, p.kept, p.fromLength))
		}
		if *c.rounded[i] {
			return true
		}
	}
	return false
}

// wholeDigits returns the digits of a whole number such as -12 or 12.00, or "". A leading zero shows that it was text.
func wholeDigits(text string) string {
	text = strings.TrimPrefix(text, "-")
	if i := strings.IndexAny(text, ".,"); i >= 0 && strings.Trim(text[i+1:], "0") == "" {
		text = text[:i]
	}
	if !isDigits(text) || text[0] == '0' {
		return ""
	}
	return text
}

// keepsOnly reports whether all long numbers of a column have zeros after the kept digits, and some use nearly all of
// those. Ids that are made of times or round numbers end in zeros too, but mostly from another position. One must also
// repeat, because otherwise no ids have merged.
func (t *Table) keepsOnly(c *Column, kept, fromLength int) bool {
	seen, zeros, most, repeats := map[string]bool{}, 0, 0, false
	for text := range t.values(c) {
		digits := wholeDigits(text)
		if len(digits) < fromLength {
			continue
		}
		most = max(most, len(strings.TrimRight(digits, "0")))
		switch {
		case most > kept:
			return false
		case seen[digits]:
			repeats = true
		case len(seen) < maxRemembered:
			seen[strings.Clone(digits)] = true
			zeros += len(digits) - kept
		}
	}
	return repeats && zeros >= minZeros && most >= kept-1
}
