package starter

import (
	"math"
	"slices"
	"strings"
)

// maxExact is the size up to which a double holds every whole number.
const maxExact = 1 << 53

// widenTypes keeps the inferred types too, because it matters for the features that values are whole.
func (d *Draft) widenTypes() {
	for _, c := range d.free() {
		c.widened = c.liveType()
	}
}

// liveType returns a type that also takes the values that a sample may lack by chance. Whole numbers are no evidence
// against fractions, because JSON and Excel write 5.00 as 5.
func (c *column) liveType() string {
	s := c.span()
	switch {
	case c.typ == typeInt && max(math.Abs(s.low), s.high) < maxExact:
		return typeDouble
	case c.typ != typeBool, c.namesFlag():
		return c.typ
	case c.notNumber == 0:
		return typeDouble
	case c.mayBeLetterCode():
		return typeString
	}
	return typeBool
}

// namesFlag takes has_discount and email_verified, but neither amount_refunded nor items_returned.
func (c *column) namesFlag() bool {
	if len(c.words) == 0 {
		return false
	}
	last := c.words[len(c.words)-1]
	isParticiple := strings.HasSuffix(last, "ed") && !strings.HasSuffix(last, "eed")
	isPlural := func(word string) bool {
		return len(word) > 3 && strings.HasSuffix(word, "s") && !strings.HasSuffix(word, "ss")
	}
	switch {
	case slices.Contains(flagPrefixes, c.words[0]), last == "flag":
		return true
	case c.namesQuantity(), c.hasWord(moneyWords), c.hasWord(countWords), slices.ContainsFunc(c.words, isPlural):
		return false
	}
	return isParticiple || c.endsWith(flagWords)
}

// mayBeLetterCode reports whether values that read as yes or no may be codes, such as the AVS result N, the gender F
// or the country NO.
func (c *column) mayBeLetterCode() bool {
	isWord := func(text string) bool { return len(text) > len("NO") }
	if slices.ContainsFunc(c.examples, isWord) {
		return false
	}
	return !c.varies() || c.endsWith(groupingWords) || c.hasWord(checkWords)
}
