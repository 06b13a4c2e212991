package spec

import (
	"slices"
	"strconv"
	"strings"

	"cel.dev/cel-go/cel"
	"go.yaml.in/yaml/v3"

	"github.com/granary-dev/granary/grains/compute/rule"
	"github.com/granary-dev/granary/internal/excerpt"
	"github.com/granary-dev/granary/internal/lazyregexp"
	"github.com/granary-dev/granary/internal/monetary"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// The bounds of costs. A margin above 100% stands for a customer who does not come back.
const (
	MaxFee           = 1e12
	maxMarginPercent = 10_000
)

// amount reads the name of a numeric field or derived value.
func (p *parser) amount(n *yaml.Node, event *appv1.EventSpec) string {
	if n == nil || !isDerivedFor(p.spec, n.Value, event.Name) {
		return p.field(n, event, "the amount", amountTypes...).GetName()
	}
	isNumber := func(v rule.Variable) bool {
		return v.Name == n.Value && (v.Type.IsExactType(cel.IntType) || v.Type.IsExactType(cel.DoubleType))
	}
	if !slices.ContainsFunc(p.variables[event.Name], isNumber) {
		p.fail(n, "%s is not a number, but the amount needs int or double", n.Value)
	}
	return n.Value
}

func isDerivedFor(s *appv1.Spec, name, event string) bool {
	return slices.Contains(Find(s.Derived, name).GetEvents(), event)
}

func (p *parser) costs(n *yaml.Node, d *appv1.DecideSpec, event *appv1.EventSpec) *appv1.Costs {
	if n == nil {
		return nil
	}
	o := p.options(n, "costs", "fee", "margin", "review")
	switch {
	case len(p.problems) > 0:
	case o["margin"] == nil:
		p.fail(n, "costs needs margin, the share of a genuine amount that refusing it loses; for example margin: 0.3")
	case d.Amount == "" && AmountField(nil, event) == "":
		p.fail(n, "costs needs the amount of %s; name its field with amount", event.Name)
	case !slices.ContainsFunc(p.spec.Labels, func(l *appv1.LabelSpec) bool { return l.Event == event.Name }):
		p.fail(n, "costs needs a label that says which decisions were wrong, such as labels: {fraud: {of: %s}}", event.Name)
	}
	return &appv1.Costs{Fee: p.number(o["fee"], "fee", 0, MaxFee, false),
		Margin: p.margin(o["margin"]),
		Review: p.number(o["review"], "review", 0, MaxFee, false)}
}

// margin reads a share or a percentage. A share above 1 is refused, because its author usually means a percentage.
func (p *parser) margin(n *yaml.Node) float64 {
	if n == nil {
		return 0
	}
	text, isPercentage := strings.CutSuffix(p.text(n, "margin"), "%")
	x, err := strconv.ParseFloat(text, 64)
	switch {
	case err == nil && isPercentage && x >= 0 && x <= maxMarginPercent:
		return x / 100
	case err == nil && !isPercentage && x >= 0 && x <= 1:
		return x
	}
	p.fail(n, "margin must be a share from 0 to 1; got %q; write 0.3 or 30%%, or a percentage up to %d%%",
		excerpt.Of(n.Value), maxMarginPercent)
	return 0
}

// requiredText matches a term of a condition such as currency == "EUR".
var requiredText = lazyregexp.MustCompile(`^(\w+) == ["'](\w+)["']$`)

// LabelCurrency returns the currency of a label's amounts, if the file fixes it. It reports whether they may instead
// be in several.
func LabelCurrency(s *appv1.Spec, label *appv1.LabelSpec) (currency string, mixed bool) {
	for _, source := range label.Sources {
		if source.Amount == "" {
			continue
		}
		field := CurrencyField(Find(s.Events, source.Event))
		own := sourceCurrency(source, field)
		switch {
		case own == "" && field != "", own != "" && currency != "" && own != currency:
			return "", true
		case own != "":
			currency = own
		}
	}
	return currency, false
}

func sourceCurrency(source *appv1.LabelSource, field string) string {
	named := monetary.CurrencyInName(source.Amount)
	if named != "" || strings.ContainsAny(source.Where, "|?") {
		return named
	}
	for term := range strings.SplitSeq(source.Where, " && ") {
		if m := requiredText.FindStringSubmatch(term); m != nil && m[1] == field {
			return strings.ToUpper(m[2])
		}
	}
	return ""
}
