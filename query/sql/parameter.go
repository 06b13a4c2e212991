package sql

import (
	"slices"
	"strconv"

	"github.com/ncruces/go-sqlite3"

	"github.com/granary-dev/granary/cluster/routing/answer"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

// Parameters returns the names of the statement's named parameters, without their prefix.
func (s *Statement) Parameters() []string { return s.parameters }

// placeholder returns the name of a parameter, or else its number if it has one.
func placeholder(stmt *sqlite3.Stmt, index int) (name string, number int) {
	if name = stmt.BindName(index); name == "" {
		return "", 0
	}
	if n, err := strconv.Atoi(name[1:]); err == nil && n > 0 {
		return "", n
	}
	return name[1:], 0
}

func parameterNames(stmt *sqlite3.Stmt) (names []string) {
	for i := range stmt.BindCount() {
		if name, _ := placeholder(stmt, i+1); name != "" {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func badParameter(format string, args ...any) error {
	return answer.Invalid(InvalidSQL, "parameters", format, args...)
}

func bind(stmt *sqlite3.Stmt, parameters []*sqlv1.Parameter) error {
	return bindAs(stmt, stmt, parameters)
}

// bindAs gives the value of each parameter of a statement to the target's parameter with that index, if there is one.
func bindAs(stmt, target *sqlite3.Stmt, parameters []*sqlv1.Parameter) error {
	var positional []*sqlv1.Value
	named := map[string]*sqlv1.Value{}
	for _, p := range parameters {
		switch _, twice := named[p.GetName()]; {
		case twice:
			return badParameter(":%s has two values", p.GetName())
		case p.GetName() == "":
			positional = append(positional, p.GetValue())
		default:
			named[p.GetName()] = p.GetValue()
		}
	}
	next, highest := 0, 0
	for i := 1; i <= stmt.BindCount(); i++ {
		name, number := placeholder(stmt, i)
		v, found := named[name]
		if name == "" {
			if next++; number == 0 {
				number = next
			}
			if highest = max(highest, number); number > len(positional) {
				return badParameter("parameter %d has no value", number)
			}
			v = positional[number-1]
		} else if !found {
			return badParameter("%s has no value", stmt.BindName(i))
		}
		if i > target.BindCount() {
			continue
		}
		if err := valueOf(v).bind(target, i); err != nil {
			return err
		}
	}
	if highest > 0 && len(positional) > highest {
		return badParameter("got %d values without a name, but the statement takes %d", len(positional), highest)
	}
	return nil
}
