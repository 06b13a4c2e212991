package starter

import (
	"math"
	"slices"
	"strings"
)

// minOverlap is the share of one column's keys that the other must have. Most accounts are seen on one side only.
const minOverlap = 0.2

// sides are two keys with the same accounts, which become the roles of one entity. first precedes second among the
// entities.
type sides struct {
	first, second *entity
	// These name that entity, the entity of both keys together, and the latter's two roles.
	name, link, pair, reverse string
}

// detectSides joins the first entity that shares its accounts with another key.
func (d *Draft) detectSides() {
	var candidates []*column
	for _, e := range d.entities {
		if !e.category {
			candidates = append(candidates, e.column)
		}
	}
	keys := len(candidates)
	for _, c := range d.free() {
		if keyRank(c) > 0 || c.mayBeNumericKey() {
			candidates = append(candidates, c)
		}
	}
	for i, a := range candidates[:keys] {
		for _, b := range candidates[i+1:] {
			if sameAccounts(a, b) {
				d.joinSides(i, b)
				return
			}
		}
	}
}

// joinSides puts the side that acts at an entity's position, and the other after it, but not before a named
// counterpart.
func (d *Draft) joinSides(position int, other *column) {
	other.typ = typeString
	first, second := d.entities[position], &entity{column: other}
	d.entities = slices.DeleteFunc(d.entities, func(e *entity) bool { return e.column == other })
	precedes := slices.Index(d.columns, other) < slices.Index(d.columns, first.column)
	if namesSides(other, first.column) || !namesSides(first.column, other) && first.kind() == other.kind() && precedes {
		first.column, second.column = other, first.column
	}
	position++
	if position < len(d.entities) && d.entities[position].kind() == counterpart {
		position++
	}
	d.entities = slices.Insert(d.entities, position, second)
	d.sides = &sides{first: first, second: second}
}

func sameAccounts(a, b *column) bool {
	if a.distinct() > b.distinct() {
		a, b = b, a
	}
	shared, share := overlap(a, b)
	named := namesSides(a, b) || namesSides(b, a)
	switch {
	case shared < minEvidence:
		return false
	case named:
		return true
	case share < minOverlap:
		return false
	case !a.fits(a.notNumber) || !b.fits(b.notNumber):
		return true
	}
	// Two tables that each number their rows overlap too, but only by chance, and they end at different numbers.
	x, y := a.span(), b.span()
	chance := float64(b.distinct()) / (y.high - y.low + 1)
	sameEnd := math.Abs(x.high-y.high) <= (y.high-y.low)/50
	return sameEnd && (share > 2*chance || a.kind() == b.kind())
}

// overlap returns the number and the share of a's sampled values that b has.
func overlap(a, b *column) (shared int, share float64) {
	compared := 0
	for hash := range a.sampled {
		if hash <= math.MaxUint64>>b.level {
			compared++
			shared += min(1, b.sampled[hash])
		}
	}
	return shared, float64(shared) / float64(max(1, compared))
}

// namesSides reports whether two columns are named like source and target, or like payer and payee.
func namesSides(from, to *column) bool {
	hasPassive := func(word string) bool {
		stem, ok := strings.CutSuffix(word, "er")
		return ok && slices.Contains(to.words, stem+"ee")
	}
	return from.hasWord(fromWords) && to.hasWord(toWords) || slices.ContainsFunc(from.words, hasPassive)
}
