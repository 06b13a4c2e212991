package spec

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/granary-dev/granary/internal/spelling"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// MaxShow bounds the values that the review queue shows for one type of event.
const MaxShow = 8

var (
	amountTypes = []appv1.Type{appv1.Type_TYPE_INT, appv1.Type_TYPE_DOUBLE}

	// The usual names of fields, in lower case and without underscores.
	amountNames   = strings.Fields("amount txamount transactionamount amt amountcents amountminor cents price total")
	currencyNames = strings.Fields("currency currencycode txcurrency transactioncurrency ccy")
)

// AmountField returns the name of an event's field or derived value that is money, or "". It guesses by name unless
// the file names one.
func AmountField(s *appv1.Spec, event *appv1.EventSpec) string {
	if named := Find(s.GetDecide(), event.Name).GetAmount(); named != "" {
		return named
	}
	return usualField(event, amountNames, amountTypes...)
}

// CurrencyField guesses the name of the field with the currency of an event's amount. It returns "" if there is none.
func CurrencyField(event *appv1.EventSpec) string {
	return usualField(event, currencyNames, typeString)
}

func usualField(event *appv1.EventSpec, names []string, types ...appv1.Type) string {
	for _, f := range event.Fields {
		plain := strings.ToLower(strings.ReplaceAll(f.Name, "_", ""))
		if slices.Contains(names, plain) && slices.Contains(types, f.Type) {
			return f.Name
		}
	}
	return ""
}

// display reads amount, costs and show.
func (p *parser) display(d *appv1.DecideSpec, event *appv1.EventSpec, o map[string]*yaml.Node) {
	d.Amount = p.amount(o["amount"], event)
	d.Costs = p.costs(o["costs"], d, event)
	var known []string
	for _, v := range p.variables[event.Name] {
		known = append(known, v.Name)
	}
	for _, n := range p.list(o["show"], "show", MaxShow) {
		name := p.text(n, "an entry of show")
		switch {
		case !slices.Contains(known, name):
			p.fail(n, "%s", spelling.Unknown("field or feature", name, known))
		case slices.Contains(d.Show, name):
			p.fail(n, "show lists %s twice; remove one", name)
		}
		d.Show = append(d.Show, name)
	}
}
