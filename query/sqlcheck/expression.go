package sqlcheck

import (
	"regexp"
	"slices"
	"strings"

	"github.com/sqlc-dev/meyer/ast"
)

// value checks an expression, which may be nil, and infers its type.
func (c *checker) value(s *scope, expr ast.Expr) value {
	switch e := expr.(type) {
	case nil:
		return value{class: null}
	case *ast.Literal:
		return literalValue(e)
	case *ast.BindParam:
		return c.parameter(e)
	case *ast.Ident:
		return c.reference(s, "", nameOf(e))
	case *ast.QualifiedRef:
		return c.reference(s, nameOf(e.Parts[len(e.Parts)-2]), nameOf(e.Parts[len(e.Parts)-1]))
	case *ast.ParenExpr:
		return c.value(s, e.X)
	case *ast.UnaryExpr:
		return c.unary(e, c.operand(s, e.X))
	case *ast.BinaryExpr:
		return c.binary(s, e)
	case *ast.CastExpr:
		return c.cast(s, e)
	case *ast.CaseExpr:
		return c.choice(s, e)
	case *ast.FuncCall:
		return c.call(s, e)
	case *ast.SubqueryExpr:
		return c.scalar(s, e.Select)
	case *ast.CollateExpr, *ast.VectorExpr:
		c.visit(s, e)
		return value{}
	}
	c.condition(s, expr)
	return value{class: boolean}
}

func (c *checker) reference(s *scope, table, name string) value {
	v := c.resolve(s, table, name)
	if v.mature != "" {
		c.matureColumns = append(c.matureColumns, v.mature)
	}
	return v
}

func (c *checker) values(s *scope, list []ast.Expr) (values []value) {
	for _, e := range list {
		values = append(values, c.value(s, e))
	}
	return values
}

// operand is [checker.value] for an expression that is read as a number or a truth value.
func (c *checker) operand(s *scope, expr ast.Expr) value {
	v := c.value(s, expr)
	if v.json {
		return c.refuse(expr, "%s", jsonAsNumber(v))
	}
	return v
}

func jsonAsNumber(v value) string {
	const problem = "the column is JSON, and a list or an object counts as 0 or false; "
	if v.label != "" {
		return problem + "the label of that name is " + v.label
	}
	return problem + "take a member with ->>, or use json_array_length"
}

// visit checks the children of a node that has no rule of its own.
func (c *checker) visit(s *scope, n ast.Node) {
	for _, child := range n.Children() {
		switch child := child.(type) {
		case *ast.SelectStmt:
			c.query(s, child, nil)
		case ast.Expr:
			c.value(s, child)
		}
	}
}

func (c *checker) scalar(s *scope, q *ast.SelectStmt) value {
	results := c.query(s, q, nil)
	if len(results) != 1 {
		return value{}
	}
	return results[0].value
}

func (c *checker) choice(s *scope, e *ast.CaseExpr) value {
	operand := c.value(s, e.Operand)
	var results []value
	for _, when := range e.Whens {
		if e.Operand == nil {
			c.operand(s, when.When)
		} else {
			c.compare(e, equality, operand, c.value(s, when.When))
		}
		results = append(results, c.value(s, when.Then))
	}
	return computed(append(results, c.value(s, e.Else))...)
}

// computed is [either] for a function or an operator, whose result has no affinity.
func computed(values ...value) value {
	v := either(values...)
	v.affinity = false
	return v
}

func (c *checker) unary(e *ast.UnaryExpr, x value) value {
	switch {
	case e.Op == ast.OpNot:
		return value{class: boolean}
	case e.Op == ast.OpMinus && x.isTime():
		return c.refuse(e, yearOnly+"write -unixepoch(%v), or sort with DESC", e.X)
	case e.Op == ast.OpPlus, x.isNumber():
		return value{class: x.class, constant: x.constant, fractional: x.fractional}
	}
	return value{}
}

func (c *checker) binary(s *scope, e *ast.BinaryExpr) value {
	inner, _ := unwrap(e.X).(*ast.BinaryExpr)
	if e.Op == ast.OpMul && inner != nil && c.text(inner.Y) == c.text(e.Y) { // n / 10 * 10 is a bucket
		c.wantsFraction[inner] = false
	}
	switch e.Op {
	case ast.OpAdd, ast.OpSub, ast.OpMul, ast.OpDiv, ast.OpMod:
		labels := len(c.matureColumns)
		x, y := c.operand(s, e.X), c.operand(s, e.Y)
		if e.Op == ast.OpDiv && y.total {
			c.youngRate(e, labels)
		}
		return c.arithmetic(e, x, y)
	case ast.OpEq, ast.OpNe:
		c.compare(e, equality, c.value(s, e.X), c.value(s, e.Y))
	case ast.OpLt, ast.OpLe, ast.OpGt, ast.OpGe:
		c.compare(e, order, c.value(s, e.X), c.value(s, e.Y))
	case ast.OpAnd, ast.OpOr:
		c.operand(s, e.X)
		c.operand(s, e.Y)
	default:
		c.visit(s, e)
		return value{}
	}
	return value{class: boolean}
}

func unwrap(e ast.Expr) ast.Expr {
	if parentheses, ok := e.(*ast.ParenExpr); ok {
		return unwrap(parentheses.X)
	}
	return e
}

const yearOnly = "a time is text, and as a number it is only its year; "

func (c *checker) arithmetic(e *ast.BinaryExpr, x, y value) value {
	switch {
	case x.isTime() || y.isTime():
		return c.timeArithmetic(e, x, y)
	case x.class == clock || y.class == clock:
		return c.refuse(e, "a time of day is text, and as a number it is only its hour; use unixepoch(TIME) for seconds")
	case x.isWord() || y.isWord():
		return c.refuse(e, "the text is read as a number; join texts with ||, and move a time with datetime(TIME, '-7 days')")
	case e.Op == ast.OpDiv && x.isInteger() && y.isInteger() && c.losesFraction(e, x, y):
		return c.refuse(e, "dividing integers drops the fraction; write 1.0 * %v, or CAST(%[1]v AS INTEGER) to drop it", e)
	case e.Op == ast.OpMod && (x.fractional || y.fractional):
		return c.refuse(e, "%% drops the fractions of both numbers; write mod(%v, %v), or CAST them AS INTEGER", e.X, e.Y)
	}
	result := value{class: float, constant: x.constant && y.constant}
	result.fractional = x.fractional || y.fractional || e.Op == ast.OpDiv && (x.class == float || y.class == float)
	isInstant := func(v value) bool { return v.class == unixTime || v.class == julianDay }
	switch {
	case x.isInteger() && y.isInteger():
		result.class = integer
		result.total = e.Op == ast.OpMul && (x.total || y.total)
	case isInstant(x) && !isInstant(y) && y.class != float: // a real may convert between the two scales
		result.class = x.class
	}
	return result
}

// wantFraction records whether the divisions that an expression can yield should keep their fractions.
func (c *checker) wantFraction(expr ast.Expr, wanted bool) {
	var branches []ast.Expr
	switch e := unwrap(expr).(type) {
	case *ast.BinaryExpr:
		c.wantsFraction[e] = wanted
	case *ast.CaseExpr:
		branches = append(branches, e.Else)
		for _, when := range e.Whens {
			branches = append(branches, when.Then)
		}
	case *ast.FuncCall:
		if slices.Contains([]string{"iif", "if", "coalesce", "ifnull", "abs"}, nameOf(e.Name)) {
			branches = e.Args
		}
	}
	for _, branch := range branches {
		c.wantFraction(branch, wanted)
	}
}

// losesFraction tells ratios from buckets, such as cents / 1000, which divide a row's value by a constant.
func (c *checker) losesFraction(e ast.Expr, dividend, divisor value) bool {
	if wanted, known := c.wantsFraction[e]; known {
		return wanted
	}
	return dividend.total || dividend.decimal || divisor.decimal || !divisor.constant
}

func (c *checker) timeArithmetic(e *ast.BinaryExpr, x, y value) value {
	switch {
	case e.Op == ast.OpSub && y.isTime():
		return c.refuse(e, yearOnly+"write unixepoch(%v) - unixepoch(%v) for seconds, or date_diff('day', %[2]v, %[1]v)",
			e.X, e.Y)
	case !x.isTime() || e.Op != ast.OpAdd && e.Op != ast.OpSub:
		return c.refuse(e, yearOnly+"use unixepoch(TIME) for seconds, or date_trunc('hour', TIME) for buckets")
	}
	amount := "N"
	if _, isLiteral := e.Y.(*ast.Literal); isLiteral && y.isNumber() {
		amount = c.text(e.Y)
	}
	if x.class == date {
		return c.refuse(e, yearOnly+"write date(%v, '%v%s days')", e.X, e.Op, amount)
	}
	return c.refuse(e, yearOnly+"write datetime(%v, '%v%s days'), or hours, minutes or seconds", e.X, e.Op, amount)
}

// These follow https://sqlite.org/datatype3.html#determination_of_column_affinity.
var (
	integerType = regexp.MustCompile(`(?i)int`)
	textType    = regexp.MustCompile(`(?i)char|clob|text`)
	blobType    = regexp.MustCompile(`(?i)blob`)
	floatType   = regexp.MustCompile(`(?i)real|floa|doub`)
)

// timeCasts replace a CAST by the first word of its type.
var timeCasts = map[string]string{
	"date": "date", "time": "time", "timetz": "time",
	"datetime": "datetime", "datetime2": "datetime", "timestamp": "datetime", "timestamptz": "datetime",
	"timestamp_ntz": "datetime", "timestamp_tz": "datetime",
}

func (c *checker) cast(s *scope, e *ast.CastExpr) value {
	name := ""
	if e.Type != nil {
		name = strings.ToLower(e.Type.Name)
	}
	if integerType.MatchString(name) || floatType.MatchString(name) {
		c.wantFraction(e.X, floatType.MatchString(name))
	}
	x := c.value(s, e.X)
	result := value{class: float, affinity: true, constant: x.constant, total: x.total}
	word, _, _ := strings.Cut(name, " ")
	const noSuchType = "SQLite lacks this type, and converts the value to a number; "
	switch {
	case timeCasts[word] != "":
		return c.refuse(e, noSuchType+"write %s(%v)", timeCasts[word], e.X)
	case word == "interval":
		return c.refuse(e, noSuchType+"move a time with datetime(TIME, '-7 days')")
	case slices.Contains([]string{"string", "uuid", "json", "jsonb"}, word):
		return c.refuse(e, noSuchType+"write CAST(%v AS TEXT)", e.X)
	case strings.HasPrefix(word, "bool") && x.isText():
		return c.refuse(e, noSuchType+"write %v = 'true'", e.X)
	case textType.MatchString(name), blobType.MatchString(name):
		return value{}
	case x.json:
		return c.refuse(e, "%s", jsonAsNumber(x))
	case x.isTime():
		return c.refuse(e, yearOnly+"write unixepoch(%v) for seconds, or date_part('year', %[1]v)", e.X)
	case x.class == unixTime || x.class == julianDay:
		result.class = x.class
	case integerType.MatchString(name), x.isInteger() && !floatType.MatchString(name): // NUMERIC keeps an integer
		result.class, result.decimal = integer, !integerType.MatchString(name)
	default:
		result.fractional = x.fractional
	}
	return result
}
