package rule

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/checker"
	"cel.dev/cel-go/common"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/decls"
	"cel.dev/cel-go/common/functions"
	"cel.dev/cel-go/common/overloads"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/ext"

	"github.com/granary-dev/granary/internal/excerpt"
	"github.com/granary-dev/granary/internal/spelling"
)

// dialect is a set of functions.
type dialect struct {
	*cel.Env
	declarations *checker.Env
}

// basic is what every release can run.
var basic = sync.OnceValue(func() dialect { return newDialect() })

// extended pins the versions of its libraries, because stored expressions must keep their results.
var extended = sync.OnceValue(func() dialect {
	text, whole, double := cel.StringType, cel.IntType, cel.DoubleType
	options := []cel.EnvOption{
		ext.Strings(ext.StringsVersion(4), ext.StringsMaxPrecision(maxPrecision)), ext.Math(ext.MathVersion(2)),
		ext.Lists(ext.ListsVersion(2)), ext.Sets(ext.SetsVersion(0)), ext.Network(ext.NetworkVersion(1)),
		declare("subnet", subnet, text, text, whole), declare("subnet", subnet, text, text, whole, whole),
		declare("similarity", similarity, double, text, text), declare(foldFunction, fold, text, text),
		declare("distance_km", distanceKm, double, double, double, double, double),
	}
	for _, t := range numberTypes {
		list := []*cel.Type{cel.ListType(t)}
		options = append(options, cel.Function("sum", cel.MemberOverload("sum_"+t.String(), list, t)),
			cel.Function(least, cel.Overload("least_"+t.String(), list, t)),
			cel.Function(greatest, cel.Overload("greatest_"+t.String(), list, t)))
	}
	return newDialect(options...)
})

func declare(name string, compute functions.FunctionOp, result *cel.Type, args ...*cel.Type) cel.EnvOption {
	return cel.Function(name, cel.Overload(fmt.Sprint(name, args), args, result, cel.FunctionBinding(compute)))
}

// newDialect has no macros. Loops are parsed as ordinary calls, so [Canonical] prints them as they were written.
func newDialect(options ...cel.EnvOption) dialect {
	env := must(cel.NewEnv(append(options, cel.ClearMacros(), cel.ParserRecursionLimit(maxStoredDepth),
		DeclareMixedArithmetic(cel.DoubleType), declareQuotient())...))
	d := dialect{env, must(checker.NewEnv(env.Container, env.CELTypeProvider()))}
	for _, function := range env.Functions() {
		if !function.IsDeclarationDisabled() {
			must(function, d.declarations.AddFunctions(function))
		}
	}
	return d
}

// must is for declarations, whose errors do not depend on the input.
func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// check runs CEL's type checker.
func (d dialect) check(tree *ast.AST, variables []*decls.VariableDecl) (*ast.AST, []*common.Error) {
	env := must(checker.NewEnv(d.Container, d.CELTypeProvider(), checker.CrossTypeNumericComparisons(true),
		checker.ValidatedDeclarations(d.declarations)))
	checked, problems := checker.Check(tree, noSource, must(env, env.AddIdents(variables...)))
	return checked, problems.GetErrors()
}

var noSource = common.NewTextSource("")

// extension returns the operator of a function that is not basic, with its share of [Expression.Weight].
func extension(name, overload string, compute builtin) (_ operator, weight int64) {
	const linear = 2 * elementSteps
	switch name {
	case memberFunction:
		return member, 0
	case rowFunction, listedFunction, keysFunction:
		return onTable(name), 1
	case doubleFunction:
		return func(run *evaluation, args []ref.Val) ref.Val { return run.toDoubles(args[0]) }, linear
	case wholeFunction:
		return metered(readingPrice, toWhole), 0
	case "sum":
		return priced(lengthPrice, summing(overload)), linear
	case least, greatest:
		return priced(lengthPrice, extreme(name)), linear
	case "math.abs", "math.sign", "math.ceil", "math.floor", "math.round", "math.trunc", "math.sqrt":
		return onDoubles(overload, onBounds(name, compute)), 0
	case "slice", "reverse":
		return metered(lengthPrice, compute), linear
	case "sort":
		return sortByKeys, UnknownWeight
	case "distinct", "sets.contains", "sets.intersects", "sets.equivalent":
		return metered(pairingPrice, compute), UnknownWeight
	case "lists.range":
		return metered(rangePrice, compute), UnknownWeight
	case "indexOf", "lastIndexOf", "similarity":
		return metered(aligningPrice, compute), UnknownWeight
	case foldFunction:
		return priced(copyingPrice, metered(foldingPrice, compute)), linear
	case "split":
		return priced(countingPrice, metered(splittingPrice, compute)), linear
	case "replace":
		return priced(countingPrice, metered(replacingPrice, compute)), UnknownWeight
	case "join":
		return priced(copyingPrice, metered(separatingPrice, compute)), UnknownWeight
	case "format", "strings.quote":
		return priced(copyingPrice, metered(formattingPrice, compute)), linear
	}
	return onDoubles(overload, metered(copyingPrice, compute)), 2
}

func describeUnknownFunction(name string) string {
	known := slices.AppendSeq(slices.Clone(loopNames), maps.Keys(extended().Functions()))
	known = slices.DeleteFunc(known, func(f string) bool { return strings.Contains(f, "@") || f[0] < 'a' })
	slices.Sort(known)
	message := fmt.Sprintf("unknown function '%s'", excerpt.Of(name))
	synonym := map[string]string{"min": least, "max": greatest, "len": overloads.Size, "length": overloads.Size}
	closest := cmp.Or(synonym[strings.TrimPrefix(name, "math.")], spelling.Closest(name, known))
	if closest == "" {
		return message
	}
	return fmt.Sprintf("%s; did you mean %q?", message, closest)
}
