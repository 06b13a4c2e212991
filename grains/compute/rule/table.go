package rule

import (
	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
)

// Table is the value of a [TableVariable].
type Table interface {
	// Lookup returns the row that matches a key. An absent column is null.
	Lookup(key string) (columns map[string]any, found bool)
	// Accepts reports whether a text has the form of a key. If not, a lookup finds nothing and sets [Budget.BadKey].
	Accepts(key string) bool
	// Keys must have the same order on every node.
	Keys() []string
	// Len returns the number of keys in constant time, so that they are charged for before they are built.
	Len() int
}

// TableVariable declares a table. Its value is a [Table], or nil if it is unavailable, which acts like [Unusable].
func TableVariable(name string, columns []Variable) Variable {
	return Variable{Name: name, Type: tableType, Members: columns}
}

var tableType = cel.OpaqueType("table")

// A table is too large to be a value, so these functions take the index of its variable.
const rowFunction, listedFunction, keysFunction = "@row", "@listed", "@keys"

const lookupSteps, keySteps = 100, 16

func (t *typer) isTable(e ast.Expr) bool {
	s, found := t.bound.slots[e.AsIdent()]
	return found && !s.local && !s.presence && t.bound.variables[s.index].Type == tableType
}

// lookup turns e into a call on a table, and returns the type of the rows.
func (t *typer) lookup(e ast.Expr, function string, table ast.Expr, key ...ast.Expr) *cel.Type {
	index := t.bound.slots[table.AsIdent()].index
	v := t.bound.variables[index]
	for _, given := range t.visitAll(key) {
		if !given.IsAssignableType(cel.StringType) {
			t.fail(e.ID(), "the keys of %s are strings, not %s; convert the value with string()", v.Name, given)
		}
	}
	setCall(e, function, append([]ast.Expr{t.literal(types.Int(index))}, key...)...)
	return v.objectType()
}

func onTable(function string) operator {
	return func(run *evaluation, args []ref.Val) ref.Val {
		switch table := run.values[args[0].(types.Int)].(type) {
		case Unknown:
			return unknown
		case Table:
			if function == keysFunction {
				return run.keysOf(table)
			}
			return run.lookUp(function, table, args[1])
		}
		return run.exceed()
	}
}

func (run *evaluation) keysOf(table Table) ref.Val {
	if !run.spend(keySteps * int64(table.Len())) {
		return run.exceed()
	}
	return types.NewStringList(types.DefaultTypeAdapter, table.Keys())
}

func (run *evaluation) lookUp(function string, table Table, key ref.Val) ref.Val {
	text, isText := key.(types.String)
	if !isText || !run.spend(lookupSteps+int64(len(text))) {
		return run.exceed()
	}
	columns, found := table.Lookup(string(text))
	if !found && !table.Accepts(string(text)) {
		run.BadKey = true
	}
	switch {
	case function == listedFunction:
		return types.Bool(found)
	case !found:
		return errNull
	}
	return types.NewStringInterfaceMap(types.DefaultTypeAdapter, columns)
}
