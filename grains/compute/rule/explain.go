package rule

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
)

// A longer text or list is abbreviated in an explanation.
const maxShownRunes, maxShownElements = 80, 8

// relations has the symbols of each comparison, for the results true and false.
var relations = map[string]map[bool]string{
	operators.Less:          {true: "<", false: ">="},
	operators.LessEquals:    {true: "<=", false: ">"},
	operators.Greater:       {true: ">", false: "<="},
	operators.GreaterEquals: {true: ">=", false: "<"},
	operators.Equals:        {true: "==", false: "!="},
	operators.NotEquals:     {true: "!=", false: "=="},
	operators.In:            {true: "in", false: "not in"},
}

// Explainer says why conditions are not true. It compiles their parts on demand, and is not safe for concurrent use.
type Explainer struct {
	Variables []Variable
	// Definitions has the expressions of the variables that are derived from others.
	Definitions map[string]string

	compiled map[string]*Expression
}

// Failure is one of the [Conjuncts] of a condition that is not true.
type Failure struct {
	Term string
	// Uses is as in [Expression].
	Uses []int
	// Detail has the values that decide the term, as in "price 900 > 100".
	Detail string
}

// Failures takes values as [Expression.Evaluate] does.
func (x *Explainer) Failures(condition string, values []any) (failures []Failure) {
	for _, term := range Conjuncts(condition) {
		e := x.compile(term)
		if e == nil || e.Evaluate(values) == true {
			continue
		}
		facts := explanation{Explainer: x, values: values, seen: map[string]bool{}}.ofSource(term)
		failures = append(failures, Failure{Term: term, Uses: e.Uses, Detail: strings.Join(facts, " and ")})
	}
	return failures
}

// compile returns nil for a part that is no expression by itself, such as a table.
func (x *Explainer) compile(source string) *Expression {
	e, known := x.compiled[source]
	if known {
		return e
	}
	if x.compiled == nil {
		x.compiled = map[string]*Expression{}
	}
	x.compiled[source], _ = NewExpression(source, x.Variables)
	return x.compiled[source]
}

// explanation collects the facts that give one term its result.
type explanation struct {
	*Explainer
	values []any
	info   *ast.SourceInfo
	// seen has the facts that were stated, and the derived values that were expanded.
	seen map[string]bool
}

func (x explanation) ofSource(source string) []string {
	tree, fault := parse(newSyntax(), source)
	if fault != nil {
		return nil
	}
	x.info = tree.SourceInfo()
	return x.of(tree.Expr())
}

func (x explanation) of(e ast.Expr) []string {
	source, result := x.evaluate(e)
	definition, isDerived := x.Definitions[source]
	if isDerived {
		if !x.isNew(source) {
			return nil
		}
		return x.ofSource(definition)
	}
	call := e.AsCall() // it is empty for other kinds of expression
	truth, isKnown := result.(bool)
	switch name := call.FunctionName(); {
	case name == operators.LogicalNot:
		return x.of(call.Args()[0])
	case name == operators.LogicalAnd, name == operators.LogicalOr:
		return x.ofOperands(call.Args(), result)
	case relations[name] != nil && isKnown:
		return x.state(x.comparison(call.Args()[0], relations[name][truth], call.Args()[1]))
	}
	return x.ofVariables(source, result == nil)
}

// ofOperands explains the operands that have the result of their && or ||. It omits a test such as has(limit) if the
// value is present, because the other operand shows that value.
func (x explanation) ofOperands(operands []ast.Expr, result any) (facts []string) {
	operands = slices.DeleteFunc(slices.Clone(operands), func(e ast.Expr) bool {
		_, own := x.evaluate(e)
		return own != result
	})
	if others := slices.DeleteFunc(slices.Clone(operands), x.testsPresentValue); len(others) > 0 {
		operands = others
	}
	for _, e := range operands {
		facts = append(facts, x.of(e)...)
	}
	return facts
}

func (x explanation) testsPresentValue(e ast.Expr) bool {
	if e.AsCall().FunctionName() == operators.LogicalNot {
		e = e.AsCall().Args()[0]
	}
	_, result := x.evaluate(e)
	return e.AsCall().FunctionName() == operators.Has && result == true
}

// ofVariables states the values that a part uses. If it has failed for lack of some, it names only those.
func (x explanation) ofVariables(source string, failed bool) (facts []string) {
	e := x.compile(source)
	if e == nil {
		return nil
	}
	lacksValue := failed && slices.ContainsFunc(e.Uses, func(i int) bool { return x.values[i] == nil })
	for _, i := range e.Uses {
		name := x.Variables[i].Name
		switch text := formatValue(x.valueOf(name)); {
		case x.values[i] == nil:
			facts = append(facts, x.state(name+" has no value")...)
		case text != "" && !lacksValue:
			facts = append(facts, x.state(name+" is "+text)...)
		}
	}
	if failed && !lacksValue {
		facts = append(facts, x.state(source+" has no value")...)
	}
	return facts
}

// comparison returns a text such as "price 900 > 100 (max_price)".
func (x explanation) comparison(left ast.Expr, relation string, right ast.Expr) string {
	side := func(e ast.Expr) string {
		source, value := x.evaluate(e)
		switch text := formatValue(value); {
		case text == "", len(x.compile(source).Uses) == 0:
			return source
		case e == left && indexOf(x.Variables, source) >= 0:
			return source + " " + text
		default:
			return text + " (" + source + ")"
		}
	}
	return side(left) + " " + relation + " " + side(right)
}

func (x explanation) evaluate(e ast.Expr) (source string, value any) {
	source, _ = cel.ExprToString(e, x.info) // without a text, it has no value
	return source, x.valueOf(source)
}

func (x explanation) valueOf(source string) any {
	e := x.compile(source)
	if e == nil {
		return nil
	}
	return e.Evaluate(x.values)
}

func (x explanation) isNew(text string) bool {
	seen := x.seen[text]
	x.seen[text] = true
	return !seen
}

func (x explanation) state(fact string) []string {
	if !x.isNew(fact) {
		return nil
	}
	return []string{fact}
}

// formatValue returns "" for a value that has no short text, such as a table.
func formatValue(value any) string {
	switch v := value.(type) {
	case string:
		if runes := []rune(v); len(runes) > maxShownRunes {
			v = string(runes[:maxShownRunes]) + "…"
		}
		return strconv.Quote(v)
	case float64:
		return strconv.FormatFloat(v, 'f', -1, 64)
	case int64, uint64, bool, time.Duration:
		return fmt.Sprint(v)
	case time.Time:
		return v.UTC().Format(time.RFC3339Nano)
	case []any:
		return formatList(v)
	}
	return ""
}

func formatList(list []any) string {
	var texts []string
	for _, element := range list[:min(len(list), maxShownElements)] {
		texts = append(texts, formatValue(element))
	}
	if slices.Contains(texts, "") {
		return ""
	}
	if len(list) > maxShownElements {
		texts = append(texts, "…")
	}
	return "[" + strings.Join(texts, ", ") + "]"
}
