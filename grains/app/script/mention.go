package script

import (
	"strings"

	"go.starlark.net/syntax"
)

// mentions has what a part of a script names. It serves the checks that precede a run.
type mentions struct {
	// literals has the strings, and names the variables.
	literals, names map[string]bool
	effects         []effectCall
}

func newMentions() *mentions {
	return &mentions{literals: map[string]bool{}, names: map[string]bool{}}
}

// effectParameters has those of the methods of ctx whose calls are checked. No other value has such methods, so a
// helper may have any name for ctx.
var effectParameters = map[string][]string{
	"after":  {"name", "seconds", "method", "args"},
	"answer": {"token", "value", "error"},
	"call":   {"actor", "method", "args", "then", "keep", "timeout"},
	"every":  {"name", "schedule", "method", "args", "zone"},
	"http":   {"endpoint", "id", "body", "then", "keep", "method", "path", "query", "headers", "form"},
	"send":   {"event", "fields", "then", "keep"},
}

// effectCall is a call of a method of ctx.
type effectCall struct {
	name      string
	arguments map[string]argument
	// spread means that it has further arguments in *args or **kwargs.
	spread bool
}

// argument is what the text of an argument shows of its value.
type argument struct {
	at syntax.Position
	// prefix is how a string starts, and whole says that nothing follows.
	prefix string
	whole  bool
	// keys are those of a dict, if hasKeys is set. None counts as an empty dict.
	keys    []string
	hasKeys bool
}

// noteCall must precede the rewriting of the call.
func (m *mentions) noteCall(call *syntax.CallExpr) {
	method, ok := call.Fn.(*syntax.DotExpr)
	if !ok || effectParameters[method.Name.Name] == nil {
		return
	}
	e := effectCall{name: method.Name.Name, arguments: map[string]argument{}}
	for i, arg := range call.Args {
		named, _ := arg.(*syntax.BinaryExpr)
		spread, _ := arg.(*syntax.UnaryExpr)
		switch parameters := effectParameters[e.name]; {
		case named != nil && named.Op == syntax.EQ:
			e.arguments[nameOf(named.X)] = argumentOf(named.Y, method.Dot)
		case spread != nil && (spread.Op == syntax.STAR || spread.Op == syntax.STARSTAR):
			e.spread = true
		case i < len(parameters):
			e.arguments[parameters[i]] = argumentOf(arg, method.Dot)
		}
	}
	m.effects = append(m.effects, e)
}

func argumentOf(e syntax.Expr, call syntax.Position) argument {
	a := argument{at: call, hasKeys: nameOf(e) == "None"}
	a.prefix, a.whole = prefixOf(e, 0)
	switch e := e.(type) {
	case *syntax.Literal:
		a.at = e.TokenPos
	case *syntax.DictExpr:
		a.hasKeys = true
		for _, entry := range e.List {
			key, whole := prefixOf(entry.(*syntax.DictEntry).Key, 0)
			a.keys, a.hasKeys = append(a.keys, key), a.hasKeys && whole
		}
	}
	return a
}

// prefixOf returns how a string evidently starts, and whether that is all of it.
func prefixOf(e syntax.Expr, depth int) (prefix string, whole bool) {
	if depth > maxNesting {
		return "", false
	}
	switch e := e.(type) {
	case *syntax.Literal:
		if e.Token == syntax.STRING {
			return e.Value.(string), true
		}
	case *syntax.ParenExpr:
		return prefixOf(e.X, depth+1)
	case *syntax.BinaryExpr:
		return prefixOfOperation(e, depth+1)
	case *syntax.CallExpr:
		if method, ok := e.Fn.(*syntax.DotExpr); ok && method.Name.Name == "format" {
			prefix, _ = prefixOf(method.X, depth+1)
			prefix, _, _ = strings.Cut(prefix, "{")
		}
	}
	return prefix, false
}

func prefixOfOperation(e *syntax.BinaryExpr, depth int) (string, bool) {
	left, whole := prefixOf(e.X, depth)
	switch {
	case e.Op == syntax.PERCENT:
		left, _, _ = strings.Cut(left, "%")
		return left, false
	case e.Op != syntax.PLUS:
		return "", false
	case !whole:
		return left, false
	}
	right, whole := prefixOf(e.Y, depth)
	return left + right, whole
}

// effects returns the calls of ctx's methods that the script can reach.
func (p *Program) effects() (all []effectCall) {
	for _, m := range p.reachable {
		all = append(all, m.effects...)
	}
	return all
}
