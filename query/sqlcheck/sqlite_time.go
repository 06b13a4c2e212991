package sqlcheck

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/sqlc-dev/meyer/ast"

	"github.com/granary-dev/granary/internal/calendar"
)

const (
	wantTime  = "write a time such as '2024-03-01', '2024-03-01 09:30:00' or date('now', '-1 day')"
	wantLocal = "for local dates write date_trunc(UNIT, timezone(ZONE, TIME))"
	dayBefore = "date_trunc returns the local midnight in UTC, where it is still the day before; " + wantLocal

	clockPattern = `([01]\d|2[0-4]):[0-5]\d(:[0-5]\d(\.\d+)?)?\s*(z|[-+]\d\d:\d\d)?\s*`
	maxJulianDay = 5373484
)

// SQLite's date functions return NULL for any other text: https://sqlite.org/lang_datefunc.html.
var (
	validTime = regexp.MustCompile(`(?i)^(now|subsec(ond)?|` + clockPattern +
		`|-?\d{4}-(0[1-9]|1[0-2])-(0[1-9]|[12]\d|3[01])[\st]*(` + clockPattern + `)?)$`)
	validModifier = regexp.MustCompile(`(?i)^([-+\d][-+\d.e]*\s+(second|minute|hour|day|month|year)s?` +
		`|[-+]?` + clockPattern + `|[-+]\d{4,5}-\d\d-\d\d(\s` + clockPattern + `)?` +
		`|(start|end) of (day|month|year)|weekday \s*[-+]?0*[0-6](\.0*)?\s*` +
		`|ceiling|floor|unixepoch|julianday|auto|subsec(ond)?)$`)
	validFormat = regexp.MustCompile(`^([^%]|%[defFGgHIjJklmMpPRsSTUuVwWY%])*$`)
)

var timeClasses = map[string]class{
	"date": date, "time": clock, "datetime": dateTime, "unixepoch": unixTime, "julianday": julianDay,
}

// sqliteTime checks a call whose argument at the index first is a time, and whose later ones are modifiers.
func (c *checker) sqliteTime(e *ast.FuncCall, first int, args []value, result class) value {
	at, scale := argument(args, first), argument(args, first+1)
	for i := first + 1; i < len(args); i++ {
		problem := modifierProblem(e.Args[i], args[i], c.text(e.Args[first]))
		if problem != "" {
			return c.refuse(e, "%s", problem)
		}
	}
	modifier := strings.ToLower(scale.literal)
	unscaled := scale.class == null || !slices.Contains([]string{"", "unixepoch", "auto", "julianday"}, modifier)
	n, _ := strconv.ParseFloat(at.literal, 64)
	switch {
	case at.isWord() && !validTime.MatchString(at.literal):
		return c.refuse(e, "the result is NULL, because SQLite cannot read this time; "+wantTime)
	case at.isTime() && modifier == "unixepoch":
		return c.refuse(e, "the result is NULL, because %v is already a time; remove 'unixepoch'", e.Args[first])
	case unscaled && (at.class == unixTime || at.class == integer && at.literal == "" || n > maxJulianDay):
		return c.refuse(e, "a number is read as a Julian day; add the modifier 'unixepoch' for seconds or 'julianday' for "+
			"days, or quote a date, as in '2024-03-01'")
	case scale.class == null && isEast(at.midnightIn) && result == date:
		return c.refuse(e, dayBefore)
	case months.MatchString(modifier) && mayEndMonth(at) && !rounding.MatchString(argument(args, first+2).literal):
		return c.refuse(e, "a day that the other month lacks, such as the 31st, moves into the following month; "+
			"after '%s', add the modifier 'floor' for the month's last day, or 'ceiling' to accept that", scale.literal)
	}
	return value{class: result}
}

// mayEndMonth reports whether a time can be the 29th to 31st of a month. Computed times are often the 1st.
func mayEndMonth(at value) bool {
	return at.current || at.isTime() && at.affinity || lateDay.MatchString(at.literal)
}

var (
	weeks       = regexp.MustCompile(`^([-+]?\d{1,6})\s*weeks?$`)
	months      = regexp.MustCompile(`^[-+]?\d+\s+months?$`)
	rounding    = regexp.MustCompile(`(?i)^(floor|ceiling)$`)
	lateDay     = regexp.MustCompile(`(?i)^(now$|\d{4}-\d\d-(29|3))`)
	foreignUnit = regexp.MustCompile(`(?i)(week|quarter|ago)s?$`)
)

// modifierProblem describes what is wrong with a modifier of the time at, or returns "".
func modifierProblem(e ast.Expr, v value, at string) string {
	const unknownModifier = "the result is NULL, because SQLite lacks this modifier; "
	const wantModifier = "write one such as '-7 days', with seconds, minutes, hours, days, months or years"
	modifier := strings.ToLower(v.literal)
	unit, isUnit := calendar.ParseUnit(strings.TrimPrefix(modifier, "start of "))
	switch {
	case v.isNumber(), foreignUnit.MatchString(suffixOf(e)):
		return unknownModifier + wantModifier
	case modifier == "", validModifier.MatchString(modifier):
		return ""
	case modifier == "localtime", modifier == "utc":
		return fmt.Sprintf("the result depends on the node's time zone; times are in UTC, and "+
			"timezone('Europe/Paris', %s) converts one", at)
	case isUnit:
		return unknownModifier + fmt.Sprintf("write date_trunc('%s', %s)", unit, at)
	case weeks.MatchString(modifier):
		n, _ := strconv.Atoi(weeks.FindStringSubmatch(modifier)[1])
		return unknownModifier + fmt.Sprintf("write '%+d days'", 7*n)
	case calendar.FindZone(v.literal) != nil:
		return unknownModifier + fmt.Sprintf("pass timezone('%s', %s) as the time", v.literal, at)
	}
	return unknownModifier + wantModifier
}

// suffixOf returns the literal at the end of a concatenation, such as n || ' weeks'.
func suffixOf(e ast.Expr) string {
	if joined, ok := unwrap(e).(*ast.BinaryExpr); ok && joined.Op == ast.OpConcat {
		if suffix, ok := joined.Y.(*ast.Literal); ok {
			return suffix.Value
		}
	}
	return ""
}

var formatClasses = map[string]class{
	"%d": twoDigits, "%m": twoDigits, "%H": twoDigits, "%M": twoDigits, "%S": twoDigits, "%V": twoDigits, "%W": twoDigits,
	"%H:%M": clock, "%H:%M:%S": clock, "%R": clock, "%T": clock,
	"%Y-%m-%d": date, "%F": date, "%Y-%m-01": date, "%Y-%m-%d %H:%M:%S": dateTime, "%F %T": dateTime,
}

func (c *checker) strftime(e *ast.FuncCall, args []value) value {
	format, at := argument(args, 0), argument(args, 1)
	switch {
	case strings.Contains(at.literal, "%"):
		return c.refuse(e, "the result is NULL, because the format comes first; write strftime(%v, %v)", e.Args[1], e.Args[0])
	case format.literal != "" && (!strings.Contains(format.literal, "%") || !validFormat.MatchString(format.literal)):
		return c.refuse(e, "SQLite lacks this format; use %s", "%Y, %m, %d, %H, %M, %S, %w (weekday) or %V (week)")
	case len(args) == 2 && isEast(at.midnightIn) && dateFormat.MatchString(format.literal):
		return c.refuse(e, dayBefore)
	}
	return c.sqliteTime(e, 1, args, cmp.Or(formatClasses[format.literal], text))
}

// dateFormat matches the formats without a time of day.
var dateFormat = regexp.MustCompile(`^([^%]|%[deFGgjmUuVwWY])+$`)
