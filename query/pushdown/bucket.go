package pushdown

import (
	"regexp"
	"slices"
	"strings"

	"github.com/sqlc-dev/meyer/ast"
)

// bucketed returns the argument of a call that is a time column of which only some buckets matter, or nil.
func (q *query) bucketed(n *ast.FuncCall) ast.Node {
	name, args := lower(n.Name), n.Args
	switch {
	case name == "date_trunc" && len(args) == 2 && isFixed(args[0]):
		return q.addLocalBuckets(args[1], []string{q.outer(args[0])})
	case name == "date_trunc" && len(args) == 3 && isFixed(args[0]) && isFixed(args[2]):
		return q.addBuckets(args[1], []string{q.outer(args[0])}, q.outer(args[2]))
	case name == "date_part" && len(args) == 2:
		return q.addLocalBuckets(args[1], partUnits[strings.ToLower(literalOf(args[0]))])
	case name == "date" && len(args) > 0:
		return q.addLocalBuckets(args[0], modifiedUnits(days, args[1:]))
	case name == "datetime" && len(args) > 0:
		return q.addLocalBuckets(args[0], modifiedUnits(nil, args[1:]))
	case name == "strftime" && len(args) > 1:
		return q.addLocalBuckets(args[1], modifiedUnits(formatUnits(literalOf(args[0])), args[2:]))
	case (name == "substr" || name == "substring") && len(args) == 3 && literalOf(args[1]) == "1":
		return q.addLocalBuckets(args[0], prefixUnits[literalOf(args[2])])
	}
	return nil
}

// addLocalBuckets is [query.addBuckets] for a column, or for its wall clock in a zone.
func (q *query) addLocalBuckets(operand ast.Node, units []string) ast.Node {
	call, ok := operand.(*ast.FuncCall)
	if !ok || lower(call.Name) != "timezone" || len(call.Args) != 2 || !isFixed(call.Args[0]) {
		return q.addBuckets(operand, units, "''")
	}
	column := q.addBuckets(call.Args[1], units, q.outer(call.Args[0]))
	if column == nil {
		return nil
	}
	return operand
}

// addBuckets takes the units and the zone as SQL. It returns the operand, or nil if it has added none.
func (q *query) addBuckets(operand ast.Node, units []string, zone string) ast.Node {
	if q.kindOf(operand) != Time || units == nil {
		return nil
	}
	u := q.use(q.columnOf(operand))
	for _, unit := range units {
		b := Bucket{q.constant(unit), q.constant(zone)}
		if !slices.Contains(u.Buckets, b) {
			u.Buckets = append(u.Buckets, b)
		}
	}
	return operand
}

func isFixed(n ast.Node) bool { return isConstant(n) && !contains(n, mayReadClock) }

// literalOf returns "" unless an expression is a string or an integer.
func literalOf(n ast.Node) string {
	if l, ok := n.(*ast.Literal); ok && (l.Kind == ast.LitString || l.Kind == ast.LitInteger) {
		return l.Value
	}
	return ""
}

var (
	minutes = []string{"'minute'"}
	hours   = []string{"'hour'"}
	days    = []string{"'day'"}
	weeks   = []string{"'week'"}
	months  = []string{"'month'"}
	years   = []string{"'year'"}

	partUnits = map[string][]string{"minute": minutes, "hour": hours, "day": days, "dow": days, "isodow": days,
		"doy": days, "week": weeks, "month": months, "quarter": months, "year": years}
	// prefixUnits is by the length of the prefix of a time's text.
	prefixUnits = map[string][]string{"4": years, "7": months, "10": days, "13": hours, "16": minutes}
	startUnits  = map[string][]string{"start of day": days, "start of month": months, "start of year": years}

	specifier = regexp.MustCompile(`(?s)%.`)
	// These match the modifiers that move all times of a day, or of an hour, into one day or hour.
	keepsDays  = regexp.MustCompile(`^(start of (day|month|year)|weekday \d|[-+]?\d+ (day|month|year)s?)$`)
	keepsHours = regexp.MustCompile(`^[-+]?\d+ hours?$`)
)

// formatUnits returns the units that decide the result of strftime, or nil.
func formatUnits(format string) (units []string) {
	for _, s := range specifier.FindAllString(format, -1) {
		switch s[1] {
		case 'Y', '%':
			units = append(units, years...)
		case 'm':
			units = append(units, months...)
		case 'W', 'V', 'G', 'g':
			units = slices.Concat(units, weeks, years)
		case 'd', 'e', 'F', 'j', 'u', 'w', 'U':
			units = append(units, days...)
		case 'H', 'I', 'k', 'l', 'p', 'P':
			units = append(units, hours...)
		case 'M', 'R':
			units = append(units, minutes...)
		default:
			return nil
		}
	}
	return units
}

// modifiedUnits returns the units of a time that decide some units of it after SQLite's modifiers. Nil stands for the
// exact time.
func modifiedUnits(units []string, modifiers []ast.Expr) []string {
	for _, m := range slices.Backward(modifiers) {
		modifier := strings.ToLower(literalOf(m))
		switch {
		case startUnits[modifier] != nil:
			units = startUnits[modifier]
		case !keepsDays.MatchString(modifier) && !keepsHours.MatchString(modifier):
			return nil
		case units == nil:
		case slices.Contains(units, minutes[0]):
			units = minutes
		case slices.Contains(units, hours[0]), keepsHours.MatchString(modifier):
			units = hours
		case modifier == "weekday 0":
			units = weeks
		default:
			units = days
		}
	}
	return units
}
