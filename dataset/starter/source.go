package starter

import (
	"cmp"
	_ "embed"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"text/template"

	"github.com/granary-dev/granary/dataset"
	"github.com/granary-dev/granary/dataset/tabular"
	"github.com/granary-dev/granary/internal/monetary"
)

//go:embed app.tmpl
var appTemplate string

const (
	lineWidth   = 120
	fieldIndent = "      "
)

// page is the data of the template. The name of an absent field is empty.
type page struct {
	Import, App, Event, Fields string
	ID, Time, Label, Amount    string
	Omitted                    []Omission
	Guesses                    []string
	// Keys has the detected or chosen keys in order, and Entities arranges them with the computed ones.
	Keys     []pageKey
	Entities []pageEntity
	// Scaled is the amount in one currency. Averaged is that, or else another number.
	Scaled          string
	Averaged        string
	Bursting, Large string
	Burst           int
	// Review and Decline are probabilities.
	Review, Decline float64
	Costs           string
}

type pageEntity struct {
	Name  string
	Stale bool
	// Roles has one element for an entity without roles.
	Roles []pageKey
}

type pageKey struct {
	Name, Key string
	// Features selects a set of them in the template.
	Features string
	// Prefix starts the name of each feature, and As ends its definition.
	Prefix, As string
}

// Source returns the app file. Its first comment shows the command, which must be one line of printable text.
func (d *Draft) Source(command string) string {
	p := page{Import: command, App: d.App, Event: d.Event, Fields: d.fieldList(), Omitted: d.omittedByReason(),
		ID: d.id.field(), Time: d.time.field(), Label: d.label.field(), Amount: d.amount.field(),
		Burst: d.burst, Guesses: d.Guesses, Averaged: d.averaged().field(), Entities: d.pageEntities()}
	p.Scaled, p.Costs = p.Amount, d.exampleCosts()
	if d.scale.factors != nil {
		p.Scaled, p.Averaged = d.scale.field, d.scale.field
	}
	if d.label != nil {
		p.Review, p.Decline = riskThresholds(d.label.present.positives, d.label.present.rows+d.label.missing.rows)
	}
	bursting := d.pageKey(d.bursting())
	p.Bursting = bursting.Name + "." + bursting.Prefix
	if p.ID == "" && p.Label != "" { // labels need an id, which an import derives
		p.ID = maps.Clone(d.names).add("id")
		p.Fields = d.fieldList(p.ID + ": string")
	}
	if d.large > 0 {
		p.Large = strconv.FormatFloat(d.large, 'f', -1, 64)
		if d.large > 1e18 { // not an integer in CEL
			p.Large = strconv.FormatFloat(d.large, 'e', -1, 64)
		}
	}
	for _, e := range d.entities {
		p.Keys = append(p.Keys, d.pageKey(e))
	}
	return render(template.New("app").Funcs(template.FuncMap{"free": maps.Clone(d.names).add}), appTemplate, p)
}

// exampleCosts returns the costs for labelled payments in one currency, or else "".
func (d *Draft) exampleCosts() string {
	switch {
	case d.Event != "payment" || d.label == nil || d.amount == nil || d.currency != nil:
		return ""
	case monetary.InMinorUnits(d.amount.Field):
		return "{fee: 1500, margin: 0.3, review: 200}"
	}
	return "{fee: 15, margin: 0.3, review: 2}"
}

func render(t *template.Template, text string, data any) string {
	var b strings.Builder
	err := template.Must(t.Parse(text)).Execute(&b, data)
	if err != nil {
		panic(err) // the template is a constant
	}
	return b.String()
}

func (d *Draft) pageKey(e *entity) pageKey {
	key := pageKey{Name: e.name, Key: e.key, Features: "other"}
	switch {
	case e == d.entities[0]:
		key.Features = "owner"
	case e.category:
		key.Features = "category"
	case e == d.entities[1]:
		key.Features = "counterpart"
	}
	if s := d.sides; s != nil && e == s.first {
		key.Prefix, key.As = "out_", ", as: "+e.name
	} else if s != nil && e == s.second {
		key.Prefix, key.As = "in_", ", as: "+e.name
	}
	return key
}

func (d *Draft) pageEntities() (all []pageEntity) {
	s := d.sides
	for i, e := range d.entities {
		entity := pageEntity{Name: e.name, Stale: i > 0 && e.busy(), Roles: []pageKey{d.pageKey(e)}}
		if s != nil && e == s.second {
			continue
		} else if s != nil && e == s.first {
			entity.Name = s.name
			entity.Roles = append(entity.Roles, d.pageKey(s.second))
		}
		all = append(all, entity)
	}
	if s != nil {
		from, to := s.first.key, s.second.key
		all = append(all, pageEntity{Name: s.link, Roles: []pageKey{
			{Name: s.pair, Key: "[" + from + ", " + to + "]", Features: "pair", As: ", as: " + s.pair},
			{Name: s.reverse, Key: "[" + to + ", " + from + "]"},
		}})
	}
	for _, g := range d.groups {
		all = append(all, pageEntity{Name: g.name, Stale: true, Roles: []pageKey{{Key: g.field, Features: "other"}}})
	}
	return all
}

func (d *Draft) averaged() *column {
	free := d.free()
	if i := slices.IndexFunc(free, (*column).isQuantity); i >= 0 && d.amount == nil {
		return free[i]
	}
	return d.amount
}

func (c *column) field() string {
	if c == nil {
		return ""
	}
	return c.Field
}

// fieldList returns what follows "fields:". That is a line for each field if any has the long form.
func (d *Draft) fieldList(items ...string) string {
	long := slices.ContainsFunc(items, func(item string) bool { return strings.Contains(item, "value: ") })
	compute := func(field, typ, value, comment string) {
		long = true
		items = append(items, fmt.Sprintf("%s: {type: %s, value: %q}%s", field, typ, value, comment))
	}
	for _, c := range d.declared() {
		typ := cmp.Or(c.widened, c.typ)
		switch options := d.fieldOptions(c); {
		case c == d.label: // a field would be empty, and shadow the label in SQL
		case options == "":
			items = append(items, c.Field+": "+typ)
		default:
			long = true
			items = append(items, fmt.Sprintf("%s: {type: %s%s}", c.Field, typ, options))
		}
		if c.placeholders != nil {
			compute(c.key, typeString, c.keyValue(), "  # these stand for no key")
		}
	}
	if d.keyless != nil {
		compute(d.keyless.Field, typeString, "'all'", "  # one key for all events; replace it with a user or a card")
	}
	for _, g := range d.groups {
		compute(g.field, typeString, fmt.Sprintf(g.value, g.of.key), "")
	}
	if d.scale.factors != nil {
		items = append(items, "# These factors only equate the file's median amounts. Replace them with exchange rates.")
		compute(d.scale.field, typeDouble, d.scaledValue(), "")
	}
	if long {
		return "\n" + fieldIndent + strings.Join(items, "\n"+fieldIndent)
	}
	return flowMapping(items)
}

// fieldOptions returns what follows the type in the long form of a field.
func (d *Draft) fieldOptions(c *column) (options string) {
	if c.from != nil {
		options = ", from: " + dataset.FromText(c.from)
	}
	// An event without one of these would pass the rules. Those only review or read a model, so they imply nothing.
	essential := c == d.amount || c == d.currency || len(d.entities) > 0 && c == d.entities[0].column
	if essential && c.missing.rows == 0 {
		options += ", required: true"
	}
	return options
}

// flowMapping wraps the fields at the line width.
func flowMapping(items []string) string {
	const prefix = "    fields:"
	lines := []string{prefix + " {"}
	for i, item := range items {
		item += ","
		switch last := &lines[len(lines)-1]; {
		case i == 0:
			*last += item
		case len(*last)+1+len(item) <= lineWidth:
			*last += " " + item
		default:
			lines = append(lines, fieldIndent+item)
		}
	}
	return strings.TrimSuffix(strings.Join(lines, "\n")[len(prefix):], ",") + "}"
}

// omittedByReason has one entry for each reason. Quoting keeps a column's name inside its comment.
func (d *Draft) omittedByReason() (groups []Omission) {
	columns := map[string][]string{}
	for _, o := range d.Omitted {
		columns[o.Reason] = append(columns[o.Reason], strconv.Quote(o.Column))
	}
	for _, reason := range slices.Sorted(maps.Keys(columns)) {
		groups = append(groups, Omission{tabular.List(columns[reason]), reason})
	}
	return groups
}
