package limits

import (
	"fmt"
	"regexp"
	"slices"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/internal/monetary"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// moneyName tells an amount from another number of the same event, such as a quantity.
var moneyName = regexp.MustCompile(`(?i)amount|amt|cents|price|total|value|minor|money|cost|fee|gross|net|sum`)

// checkCurrencies finds a rule that reads a sum over several currencies, or that sets a sum of one currency against an
// amount in any.
func (d *rules) checkCurrencies(v *plan.Version, t *plan.Target) error {
	for n, f := range t.Features {
		rules, event := d.LiveRulesOn(t.FirstColumn+n), v.Event(f.Event)
		currency := spec.Find(event.Fields, spec.CurrencyField(event.EventSpec))
		if rules == nil || currency == nil || !d.sumsUnconverted(f, event, currency) ||
			slices.Contains(spec.WithInputs(event.EventSpec, keyOf(t, f)...), currency) {
			continue
		}
		if !slices.Contains(spec.WithInputs(event.EventSpec, spec.FieldsIn(f.Where, event.EventSpec)...), currency) {
			return fmt.Errorf("the rule %s reads %s.%s, which would add amounts of different currencies; add %s to the key "+
				"of %s, sum a value that converts them, or select one with where: %[4]s == 'EUR'", d.Rules[rules[0]].Name,
				t.Role, f.Name, currency.Name, t.Name)
		}
		for _, i := range rules {
			if f.Event == d.Name && d.reads(i, f.Field.GetName()) && !d.reads(i, currency.Name) {
				return fmt.Errorf("the rule %s sets %s in any currency against %s.%s, which selects one; add the same test "+
					"of %s to the rule", d.Rules[i].Name, f.Field.Name, t.Role, f.Name, currency.Name)
			}
		}
	}
	return nil
}

// sumsUnconverted reports whether a feature sums money in the currency of each event.
func (d *rules) sumsUnconverted(f *appv1.Feature, event *plan.Event, currency *appv1.Field) bool {
	if f.AmountOf != "" {
		label := spec.Find(d.file.Labels, f.AmountOf)
		fixed, _ := spec.LabelCurrency(d.file, label)
		return fixed == ""
	}
	name := f.Field.GetName() + f.Member
	isMoney := moneyName.MatchString(name) || name == spec.AmountField(d.file, event.EventSpec)
	if f.Aggregate != appv1.Aggregate_AGGREGATE_SUM || !isMoney || monetary.CurrencyInName(name) != "" {
		return false
	}
	converts := func(column int) bool {
		return column < len(event.Fields) && slices.Contains(spec.WithInputs(event.EventSpec, event.Fields[column]), currency)
	}
	return !f.Score && !event.DependsOn(spec.Index(event.Columns, f.Field.Name), converts)
}

// keyOf returns the key under which a feature counts its events.
func keyOf(t *plan.Target, f *appv1.Feature) []*appv1.Field {
	if f.Role != "" {
		return spec.Find(t.Roles, f.Role).Key
	}
	return spec.Find(spec.RolesOf(t.EntitySpec), t.Role).Key
}

func (d *rules) reads(rule int, name string) bool {
	column := spec.Index(d.event.Columns, name)
	return column >= 0 && slices.Contains(d.LiveRulesOn(column), rule)
}
