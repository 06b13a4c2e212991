package starter

import (
	"cmp"
	"maps"
	"math"
	"net/netip"
	"slices"

	"github.com/granary-dev/granary/internal/lazyregexp"
)

const (
	// From minNumericKeys values on, their spread is more than chance. Hardly a quantity fills manyNumericKeys evenly.
	minNumericKeys  = 100
	manyNumericKeys = 1000
	// minCode is the smallest number whose constant length suggests an account number.
	minCode = 1e6
)

// mayBeNumericKey reports whether a column has many repeated whole numbers, and is not named like a quantity.
func (c *column) mayBeNumericKey() bool {
	return c.typ == typeInt && c.span().low >= 0 && c.distinct() >= minKeys && 4*c.present.rows >= 5*c.distinct() &&
		!c.decimals && !c.namesQuantity() && !c.namesTime()
}

// isNumericCode reports whether whole numbers are named like categories, or look like 5411, 5812 and 7995: few, of one
// length, far apart and not round.
func (c *column) isNumericCode() bool {
	switch {
	case c.typ != typeInt, c.decimals, c.hasWord(countWords):
		return false
	case c.endsWith(groupingWords) && (c.distinct() < minKeys || !c.namesQuantity()):
		return true
	case c.namesQuantity(), c.namesTime():
		return false
	case slices.ContainsFunc(c.words, codeWord.MatchString):
		return true
	}
	s, n, round := c.span(), c.distinct(), 0
	for _, x := range c.integers {
		if math.Mod(x, 5) == 0 || math.Mod(x, 100) == 99 {
			round++
		}
	}
	few := n >= 3 && n < minKeys && n*minEvidence <= c.present.rows
	return few && s.low >= 100 && s.hasOneLength() && s.high-s.low >= float64(5*n) && 2*round <= n
}

// isQuantity reports whether there is evidence that a mean makes sense. Whole numbers may be codes.
func (c *column) isQuantity() bool {
	return c.typ == typeDouble || c.typ == typeInt && (c.namesQuantity() || c.span().low < -1)
}

func (s *span) hasOneLength() bool { return int(math.Log10(s.low)) == int(math.Log10(s.high)) }

// isNumericKey tells a key from a quantity, whose values thin out towards an end, and whose neighboring values are
// about equally frequent.
func (c *column) isNumericKey() bool {
	switch s := c.span(); {
	case !c.mayBeNumericKey():
		return false
	case c.endsWith(fromWords), c.endsWith(toWords):
		return true
	case s.low >= minCode && s.hasOneLength() && !c.fits(c.notTime):
		return true
	}
	return c.distinct() >= minNumericKeys && c.fillsRange() && (c.distinct() >= manyNumericKeys || c.isJagged())
}

// fillsRange reports whether each tenth of the range has at least half its share of the different values.
func (c *column) fillsRange() bool {
	var tenths [10]int
	s := c.span()
	for _, x := range c.integers {
		tenths[min(9, int(10*(x-s.low)/(s.high-s.low+1)))]++
	}
	return 20*slices.Min(tenths[:]) >= len(c.integers)
}

// isJagged reports whether the frequencies of neighboring values differ twice as much as by chance, which gives each
// term a mean of 1. The cap keeps a few special values, such as 0, from deciding.
func (c *column) isJagged() bool {
	byValue := func(a, b uint64) int { return cmp.Or(cmp.Compare(c.integers[a], c.integers[b]), cmp.Compare(a, b)) }
	hashes := slices.SortedFunc(maps.Keys(c.integers), byValue)
	sum := 0.0
	for i := 1; i < len(hashes); i++ {
		a, b := float64(c.sampled[hashes[i-1]]), float64(c.sampled[hashes[i]])
		sum += min(10, (a-b)*(a-b)/(a+b))
	}
	return sum > 2*float64(len(hashes))
}

// format is a form of text from which a coarser key can be computed.
type format struct {
	plural, group string
	// value is the expression of that key, with a verb for the field.
	value   string
	matches func(string) bool
}

var formats = [...]format{
	{"email addresses", "domain", "%s.lowerAscii().split('@')[1]",
		lazyregexp.MustCompile(`^[^@\s]+@[^@\s]+\.[^@\s]+$`).MatchString},
	{"IP addresses", "net", "subnet(%s, 24, 48)", isAddress},
}

func isAddress(text string) bool {
	_, err := netip.ParseAddr(text)
	return err == nil
}

// format returns the form of nine in ten values, or nil.
func (c *column) format() *format {
	for i, misses := range c.notFormat {
		if c.typ == typeString && c.prose == 0 && 10*misses < c.present.rows {
			return &formats[i]
		}
	}
	return nil
}

// group is an entity whose key is computed from a column.
type group struct {
	*format
	of          *column
	name, field string
}

// detectGroups takes one column of each format, because each entity adds a read to a decision.
func (d *Draft) detectGroups() {
	for _, c := range d.declared() {
		f := c.format()
		if f != nil && !slices.ContainsFunc(d.groups, func(g *group) bool { return g.format == f }) {
			d.groups = append(d.groups, &group{format: f, of: c})
		}
	}
}
