package script

import (
	"slices"

	"go.starlark.net/syntax"

	"github.com/granary-dev/granary/internal/spelling"
)

const (
	// maxNesting bounds the depth of the syntax tree, which is walked recursively.
	maxNesting = 500
	// dictSteps is the cost of an empty dict, which takes about 500 bytes.
	dictSteps = 16
)

// Names of the functions that a rewritten script calls. A script cannot spell them.
const (
	stepsName    = "$steps"
	keyName      = "$key"
	builtName    = "$built"
	spreadName   = "$spread"
	memberName   = "$member"
	targetName   = "$target"
	dictName     = "$dict"
	keywordsName = "$keywords"
)

func operatorName(op syntax.Token) string { return "$" + op.String() }

// rewriter charges the code of a function or of a loop's body when that starts, and routes each operation whose cost
// depends on its operands through a function that charges it.
type rewriter struct {
	// steps is the cost of the present function or loop so far.
	steps int64
	depth int
	// mentions are those of the present statement of the top level.
	*mentions
	err error
}

// rewrite changes a file in place. It returns the mentions of each function by its name, and those of the rest of the
// top level under "".
func rewrite(file *syntax.File) (map[string]*mentions, error) {
	w, all := &rewriter{}, map[string]*mentions{"": newMentions()}
	for _, s := range file.Stmts {
		w.mentions = all[""]
		if def, ok := s.(*syntax.DefStmt); ok {
			w.mentions = newMentions()
			all[def.Name.Name] = w.mentions
		}
		w.statement(s)
	}
	return all, w.err
}

func (w *rewriter) fail(at syntax.Position, format string, args ...any) {
	if w.err == nil {
		w.err = errorAt(at, format, args...)
	}
}

func callAt(at syntax.Position, name string, args ...syntax.Expr) syntax.Expr {
	return &syntax.CallExpr{Fn: &syntax.Ident{NamePos: at, Name: name}, Lparen: at, Args: args, Rparen: at}
}

// charge returns an expression that charges for what visit rewrites, and is true.
func (w *rewriter) charge(at syntax.Position, visit func()) syntax.Expr {
	outer := w.steps
	w.steps = 2
	visit()
	cost := &syntax.Literal{Token: syntax.INT, TokenPos: at, Value: w.steps}
	w.steps = outer
	return callAt(at, stepsName, cost)
}

func (w *rewriter) chargedBody(at syntax.Position, body []syntax.Stmt, header func()) []syntax.Stmt {
	cost := w.charge(at, func() {
		header()
		w.statements(body)
	})
	return append([]syntax.Stmt{&syntax.ExprStmt{X: cost}}, body...)
}

func (w *rewriter) statements(list []syntax.Stmt) {
	for _, s := range list {
		w.statement(s)
	}
}

func (w *rewriter) statement(s syntax.Stmt) {
	w.steps++
	switch s := s.(type) {
	case *syntax.AssignStmt:
		w.expression(&s.LHS, true)
		w.values(&s.RHS)
		if s.Op != syntax.EQ { // the target must be evaluated once, so the right side carries the operator
			s.RHS, s.Op = callAt(s.OpPos, operatorName(s.Op), s.RHS), syntax.PLUS_EQ
		}
	case *syntax.DefStmt:
		w.defaults(s.Params)
		s.Body = w.chargedBody(s.Def, s.Body, func() { w.steps += int64(len(s.Params)) })
		if name, converted := keywordsOf(s.Params); name != nil {
			s.Body = slices.Insert(s.Body, 0, syntax.Stmt(&syntax.AssignStmt{LHS: name, Op: syntax.EQ, RHS: converted}))
		}
	case *syntax.ExprStmt:
		w.values(&s.X)
	case *syntax.ForStmt:
		w.values(&s.X)
		s.Body = w.chargedBody(s.For, s.Body, func() { w.expression(&s.Vars, true) })
	case *syntax.WhileStmt:
		s.Body = w.chargedBody(s.While, s.Body, func() { w.values(&s.Cond) })
	case *syntax.IfStmt:
		w.values(&s.Cond)
		w.statements(s.True)
		w.statements(s.False)
	case *syntax.ReturnStmt:
		w.values(&s.Result)
	case *syntax.LoadStmt:
		w.fail(s.Load, "load must be at the top level of the file")
	}
}

// keywordsOf returns the name of the parameter **kwargs, if there is one, and its conversion into a [dict].
func keywordsOf(parameters []syntax.Expr) (*syntax.Ident, syntax.Expr) {
	for _, parameter := range parameters {
		if spread, ok := parameter.(*syntax.UnaryExpr); ok && spread.Op == syntax.STARSTAR {
			name, argument := *spread.X.(*syntax.Ident), *spread.X.(*syntax.Ident)
			return &name, callAt(spread.OpPos, keywordsName, &argument)
		}
	}
	return nil, nil
}

func (w *rewriter) defaults(parameters []syntax.Expr) {
	for _, parameter := range parameters {
		if named, ok := parameter.(*syntax.BinaryExpr); ok {
			w.values(&named.Y)
		}
	}
}

func (w *rewriter) values(places ...*syntax.Expr) {
	for _, place := range places {
		w.expression(place, false)
	}
}

func (w *rewriter) elements(list []syntax.Expr, assigned bool) {
	for i := range list {
		w.expression(&list[i], assigned)
	}
}

// key charges for hashing a value.
func (w *rewriter) key(place *syntax.Expr, at syntax.Position) {
	w.values(place)
	if !isLiteral(*place) {
		*place = callAt(at, keyName, *place)
	}
}

func isLiteral(e syntax.Expr) bool {
	_, ok := e.(*syntax.Literal)
	return ok
}

func (w *rewriter) expression(place *syntax.Expr, assigned bool) {
	if *place == nil || w.err != nil {
		return
	}
	w.steps++
	w.depth++
	defer func() { w.depth-- }()
	if w.depth > maxNesting {
		w.fail(syntax.Start(*place), "the expression has more than %d levels; split it", maxNesting)
		return
	}
	switch e := (*place).(type) {
	case *syntax.Ident:
		w.names[e.Name] = true
	case *syntax.Literal:
		w.literal(e)
	case *syntax.ParenExpr:
		w.expression(&e.X, assigned)
	case *syntax.ListExpr:
		w.elements(e.List, assigned)
	case *syntax.TupleExpr:
		w.elements(e.List, assigned)
	case *syntax.DictExpr:
		w.steps += dictSteps
		w.elements(e.List, false)
		*place = callAt(e.Lbrace, dictName, &syntax.TupleExpr{Lparen: e.Lbrace, List: e.List, Rparen: e.Rbrace})
	case *syntax.DictEntry:
		w.values(&e.Key, &e.Value)
		*place = &syntax.TupleExpr{List: []syntax.Expr{e.Key, e.Value}}
	case *syntax.IndexExpr:
		w.values(&e.X)
		w.key(&e.Y, e.Lbrack)
		if assigned {
			e.X = callAt(e.Lbrack, targetName, e.X)
		}
	case *syntax.SliceExpr:
		w.values(&e.X, &e.Lo, &e.Hi, &e.Step)
		if !assigned {
			*place = callAt(e.Lbrack, builtName, e)
		}
	case *syntax.DotExpr:
		*place = w.member(e, assigned)
	case *syntax.CondExpr:
		w.values(&e.Cond, &e.True, &e.False)
	case *syntax.UnaryExpr:
		w.values(&e.X)
	case *syntax.BinaryExpr:
		*place = w.binary(e)
	case *syntax.CallExpr:
		w.noteCall(e)
		w.values(&e.Fn)
		w.arguments(e.Args)
	case *syntax.LambdaExpr:
		w.lambda(e)
	case *syntax.Comprehension:
		w.steps += dictSteps
		e.Clauses = w.clauses(e, e.Clauses)
		if e.Curly {
			e.Curly, *place = false, callAt(e.Lbrack, dictName, e)
		}
	}
}

func (w *rewriter) lambda(e *syntax.LambdaExpr) {
	w.defaults(e.Params)
	cost := w.charge(e.Lambda, func() {
		w.steps += int64(len(e.Params))
		w.values(&e.Body)
	})
	e.Body = &syntax.BinaryExpr{X: cost, OpPos: e.Lambda, Op: syntax.AND, Y: e.Body}
	if name, converted := keywordsOf(e.Params); name != nil {
		inner := &syntax.LambdaExpr{Lambda: e.Lambda, Params: []syntax.Expr{name}, Body: e.Body}
		e.Body = &syntax.CallExpr{Fn: inner, Lparen: e.Lambda, Args: []syntax.Expr{converted}, Rparen: e.Lambda}
	}
}

func (w *rewriter) literal(e *syntax.Literal) {
	if text, ok := e.Value.(string); ok {
		w.steps += int64(len(text) / stepBytes)
		w.literals[text] = true
	} else if len(e.Raw) > maxDigits {
		w.fail(e.TokenPos, "%v", errTooManyDigits)
	}
}

// member charges the methods of strings, lists and so on. Those of ctx charge for themselves.
func (w *rewriter) member(e *syntax.DotExpr, assigned bool) syntax.Expr {
	w.values(&e.X)
	isContext := nameOf(e.X) == "ctx"
	switch {
	case isContext && !isContextMember(e.Name.Name):
		w.fail(e.Name.NamePos, "%s", spelling.Unknown("member of ctx", e.Name.Name, contextMembers))
	case !isContext && !assigned:
		return callAt(e.Dot, memberName, e)
	}
	return e
}

func (w *rewriter) binary(e *syntax.BinaryExpr) syntax.Expr {
	w.checkTypeTest(e)
	w.values(&e.X, &e.Y)
	bounded := false // by a literal operand
	switch e.Op {
	case syntax.AND, syntax.OR:
		return e
	case syntax.MINUS, syntax.SLASH, syntax.SLASHSLASH,
		syntax.EQL, syntax.NEQ, syntax.LT, syntax.GT, syntax.LE, syntax.GE:
		bounded = isLiteral(e.X) || isLiteral(e.Y)
	}
	if bounded {
		return e
	}
	return callAt(e.OpPos, operatorName(e.Op), e.X, e.Y)
}

func (w *rewriter) arguments(args []syntax.Expr) {
	for i, arg := range args {
		named, _ := arg.(*syntax.BinaryExpr)
		spread, _ := arg.(*syntax.UnaryExpr)
		switch {
		case named != nil && named.Op == syntax.EQ:
			w.values(&named.Y)
		case spread != nil && (spread.Op == syntax.STAR || spread.Op == syntax.STARSTAR):
			w.values(&spread.X)
			spread.X = callAt(spread.OpPos, spreadName, spread.X)
		default:
			w.values(&args[i])
		}
	}
}

// clauses adds a condition after each for, which charges one iteration.
func (w *rewriter) clauses(e *syntax.Comprehension, remaining []syntax.Node) []syntax.Node {
	if len(remaining) == 0 {
		w.values(&e.Body)
		return nil
	}
	if len(remaining) > maxNesting {
		w.fail(e.Lbrack, "the comprehension has more than %d clauses; split it", maxNesting)
		return remaining
	}
	loop, isLoop := remaining[0].(*syntax.ForClause)
	if !isLoop {
		w.values(&remaining[0].(*syntax.IfClause).Cond)
		return append(remaining[:1:1], w.clauses(e, remaining[1:])...)
	}
	w.values(&loop.X)
	var inner []syntax.Node
	cost := w.charge(loop.For, func() {
		w.expression(&loop.Vars, true)
		inner = w.clauses(e, remaining[1:])
	})
	return append([]syntax.Node{loop, &syntax.IfClause{If: loop.For, Cond: cost}}, inner...)
}
