package sqlcheck

import (
	"cmp"
	"encoding/json"
	"regexp"
	"slices"
	"strings"

	"github.com/sqlc-dev/meyer/ast"
)

type comparison int

const (
	equality comparison = iota
	order
)

var (
	isoPattern  = regexp.MustCompile(`^\d{4}-\d\d-\d\d[Tt]`)
	yearOrMonth = regexp.MustCompile(`^\d{4}(-\d\d)?$`)
	namedZone   = regexp.MustCompile(`\s([A-Za-z]+/\S+|[A-Z]{1,2}[DESN]T)$`)
	unpadded    = regexp.MustCompile(`^\d($|:)`)
	truthValue  = regexp.MustCompile(`^(?i:true|false|t|f|yes|no)$`)
)

// condition checks the predicates that are not binary operators.
func (c *checker) condition(s *scope, expr ast.Expr) {
	switch e := expr.(type) {
	case *ast.IsExpr:
		c.compare(e, equality, c.value(s, e.X), c.value(s, e.Y))
	case *ast.BetweenExpr:
		x := c.value(s, e.X)
		c.compare(e, order, x, c.value(s, e.Lo))
		c.compare(e, order, x, c.value(s, e.Hi))
	case *ast.InExpr:
		x := c.value(s, e.X)
		for _, item := range e.List {
			y := c.value(s, item)
			if y.array && len(e.List) == 1 && x.class != unknown {
				c.refuse(e, "the list counts as one text; write IN (SELECT value FROM json_each(%v))", item)
			} else {
				c.compare(e, equality, x, y)
			}
		}
		if e.Select != nil {
			c.compare(e, equality, x, c.scalar(s, e.Select))
		}
	case *ast.LikeExpr:
		x, pattern := c.value(s, e.X), c.value(s, e.Y)
		if x.isTime() && !x.constant && isoPattern.MatchString(pattern.literal) {
			c.refuse(e, "the text of a time has a space in place of the T, as in '2024-03-01 09:30:00'")
		}
	default:
		c.visit(s, e)
	}
}

func (c *checker) compare(e ast.Expr, how comparison, x, y value) {
	if x.constant && y.constant { // such as :shop = 'all'
		return
	}
	problem := cmp.Or(mismatch(how, x, y), mismatch(how, y, x))
	if problem != "" {
		c.refuse(e, "%s", problem)
	}
}

// mismatch describes why comparing x with y does not do what it seems to, or returns "".
func mismatch(how comparison, x, y value) string {
	switch {
	case x.json && (y.isNumber() || truthValue.MatchString(y.literal)):
		return jsonAsNumber(x)
	case x.json && how == equality && y.isWord() && !json.Valid([]byte(y.literal)):
		return "the column is JSON, and never equals plain text; for an element of a list, write " +
			"TEXT IN (SELECT value FROM json_each(COLUMN)), or take a member with ->>"
	case x.isTime() && y.isNumber():
		return "this compares a time, which is text, with a number; quote a date, as in '2024-03-01', " +
			"or convert with unixepoch(TIME) or datetime(SECONDS, 'unixepoch')"
	case x.isInteger() && truthValue.MatchString(y.literal):
		return "a boolean is 1 or 0, and equals no text; write true or false without quotes"
	case x.isNumber() && y.isWord():
		return "this compares a number with text that is not one; write a number, or CAST(NUMBER AS TEXT)"
	case x.isText() && y.isNumber() && !x.affinity && !y.affinity:
		return "any text is greater than any number; use a number on both sides, such as date_part('hour', TIME), " +
			"unixepoch(TIME) or CAST(TEXT AS INTEGER)"
	case how == order && x.class == text && x.affinity && y.isNumber() && y.constant:
		return "this compares as text, so that '10' is less than 9; write CAST(TEXT AS REAL), or quote the number"
	case x.isTime() && y.class == text && y.literal != "" && (how == equality || !yearOrMonth.MatchString(y.literal)):
		return "this compares a time with text that is not one; " + wantTime
	case (x.class == twoDigits || x.class == clock) && y.isText() && unpadded.MatchString(y.literal):
		return "this compares text that has a leading zero; write two digits, as in '09'"
	case how == equality && x.choices != nil && y.isWord() && !slices.Contains(x.choices, y.literal):
		return "the column never has this value; write one of '" + strings.Join(x.choices, "', '") + "'"
	case how == equality && x.midnightIn != nil && y.isText() && y.affinity:
		return "date_trunc returns the local midnight in UTC, which differs from a day that is stored without that zone; " +
			wantLocal
	}
	return zoneMismatch(x, y)
}

func zoneMismatch(x, y value) string {
	const wantLocalComparison = "convert the stored time, as in timezone(ZONE, TIME) >= '2024-03-01'"
	switch {
	case x.isTime() && y.isTime() && namedZone.MatchString(y.literal):
		return "a time can have an offset, but not the name of a zone; " + wantLocalComparison
	case x.local && y.isTime() && (y.affinity || y.current):
		return "this compares a local time with one in UTC; " + wantLocalComparison
	case x.midnightIn != nil && y.class == date:
		return "date_trunc returns the local midnight in UTC, but a date is midnight in UTC; " + wantLocal
	}
	return ""
}
