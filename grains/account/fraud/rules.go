package fraud

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/overloads"
	"cel.dev/cel-go/common/types"

	"github.com/granary-dev/granary/grains/account/fraud/feature"
	"github.com/granary-dev/granary/grains/compute/rule"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
)

// Rules is the language of a policy's conditions.
var Rules = func() *rule.Language {
	variables := map[string]*cel.Type{
		"account": cel.StringType, "merchant": cel.StringType, "currency": cel.StringType, "probability": cel.DoubleType,
	}
	celTypes := map[feature.Type]*cel.Type{
		feature.Int: cel.IntType, feature.Double: cel.DoubleType, feature.Bool: cel.BoolType,
	}
	for _, f := range feature.All {
		variables[f.Name] = celTypes[f.Type]
	}
	return rule.NewLanguage(variables)
}()

var featureIDs = func() map[string]feature.ID {
	ids := map[string]feature.ID{}
	for id := range feature.Count {
		ids[feature.All[id].Name] = id
	}
	return ids
}()

// variables is what a condition can refer to.
type variables struct {
	tx          *fraudv1.Score
	probability float64
}

// ResolveName implements [cel.Activation].
func (v *variables) ResolveName(name string) (any, bool) {
	switch name {
	case "account":
		return types.String(v.tx.Account), true
	case "merchant":
		return types.String(v.tx.Merchant), true
	case "currency":
		return types.String(v.tx.Currency), true
	case "probability":
		return types.Double(v.probability), true
	}
	id, ok := featureIDs[name]
	var value float32
	if int(id) < len(v.tx.Features) {
		value = v.tx.Features[id]
	}
	switch {
	case !ok:
		return nil, false
	case id == feature.Amount: // the feature is exact only to 2^24
		return types.Int(v.tx.AmountCents), true
	case feature.All[id].Type == feature.Int:
		return types.Int(value), true
	case feature.All[id].Type == feature.Bool:
		return types.Bool(value != 0), true
	}
	return types.Double(value), true
}

// Parent implements [cel.Activation].
func (*variables) Parent() cel.Activation { return nil }

var (
	currencyCode = regexp.MustCompile(`^([A-Z]{3})?$`)
	currencyPart = regexp.MustCompile(`^[A-Z]{0,3}$`)
)

// checkMatches refuses a valid condition that misses the payments which it seems to describe.
func checkMatches(condition string) (err error) {
	check := func(variable, value ast.Expr, currency *regexp.Regexp) {
		text, ok := value.AsLiteral().(types.String)
		switch name := variable.AsIdent(); {
		case !ok:
		case name == "currency" && !currency.MatchString(string(text)):
			err = fmt.Errorf("currency is never %.64q; write a three-letter code in capitals, such as \"EUR\"", text)
		case (name == "account" || name == "merchant") && strings.HasPrefix(string(text), name+"/"):
			err = fmt.Errorf("%s is a key without the kind; remove %q from %.64q", name, name+"/", text)
		}
	}
	Rules.Visit(condition, func(e ast.Expr) {
		if e.AsIdent() == feature.All[feature.NewMerchant].Name {
			err = errors.New("new_merchant is false for an account's first five charges; write first_at_merchant, " +
				"and add charges_30d >= 5 if the rule should spare new accounts")
		}
		call := e.AsCall()
		switch args := call.Args(); call.FunctionName() {
		case operators.Equals, operators.NotEquals:
			check(args[0], args[1], currencyCode)
			check(args[1], args[0], currencyCode)
		case operators.In:
			for _, element := range args[1].AsList().Elements() {
				check(args[0], element, currencyCode)
			}
		case overloads.StartsWith, overloads.EndsWith, overloads.Contains:
			if call.IsMemberFunction() && len(args) == 1 {
				check(call.Target(), args[0], currencyPart)
			}
		}
	})
	return err
}
