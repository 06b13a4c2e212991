package sqlcheck

import (
	"cmp"
	"slices"

	"github.com/sqlc-dev/meyer/ast"
)

// matchShared checks the columns that USING or NATURAL compares with those of the earlier tables.
func (c *checker) matchShared(earlier []relation, r relation) {
	for _, right := range r.columns {
		isShared := r.natural || slices.ContainsFunc(r.shared, func(id *ast.Ident) bool { return nameOf(id) == right.name })
		for i := 0; isShared && i < len(earlier) && c.work <= maxWork; i++ {
			if left, found := c.find(earlier[i].columns, right.name); found {
				c.match(left, right)
				c.compareShared(left, right)
			}
		}
	}
}

// compareShared makes the checks of ON, for the expression behind one of the columns.
func (c *checker) compareShared(a, b column) {
	origin := cmp.Or(a.origin, b.origin)
	if origin != nil {
		c.compare(origin, equality, a.value, b.value)
	}
}

// match takes two columns that are compared without an operator, to which a collation could be added.
func (c *checker) match(a, b column) {
	mayBeTime := func(v column) bool {
		_, hasCollation := unwrap(v.origin).(*ast.CollateExpr)
		return !hasCollation && (v.isTime() || v.class == unknown)
	}
	if a.class == b.class || !mayBeTime(a) || !mayBeTime(b) {
		return
	}
	for _, origin := range []ast.Expr{a.origin, b.origin} {
		if origin != nil {
			c.MixedTimes = append(c.MixedTimes, origin.End())
		}
	}
}
