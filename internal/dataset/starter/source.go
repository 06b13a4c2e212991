package starter

import (
	_ "embed"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"text/template"

	"github.com/granary-dev/granary/internal/dataset"
	"github.com/granary-dev/granary/internal/dataset/tabular"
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
	Entities                   []pageEntity
	Bursting, Large            string
	Burst                      int
}

type pageEntity struct {
	Name, Key       string
	Stale, Category bool
}

// Source returns the app file. Its first comment shows the command, which must be one line of printable text.
func (d *Draft) Source(command string) string {
	p := page{Import: command, App: d.App, Event: d.Event, Fields: d.fieldList(), Omitted: d.omittedByReason(),
		ID: d.id.field(), Time: d.time.field(), Label: d.label.field(), Amount: d.amount.field(),
		Bursting: d.bursting().name, Burst: d.burst}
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
	for i, e := range d.entities {
		p.Entities = append(p.Entities, pageEntity{e.name, e.Field, i > 0 && e.busy(), e.category})
	}
	t := template.Must(template.New("app").Funcs(template.FuncMap{"free": maps.Clone(d.names).add}).Parse(appTemplate))
	var b strings.Builder
	if err := t.Execute(&b, p); err != nil {
		panic(err) // the template is a constant
	}
	return b.String()
}

func (c *column) field() string {
	if c == nil {
		return ""
	}
	return c.Field
}

// fieldList returns what follows "fields:". That is a line for each field if any has a from.
func (d *Draft) fieldList(items ...string) string {
	hasFrom := false
	for _, c := range d.declared() {
		switch {
		case c == d.label: // a field would be empty, and shadow the label in SQL
		case c.from == nil:
			items = append(items, c.Field+": "+c.typ)
		default:
			hasFrom = true
			items = append(items, fmt.Sprintf("%s: {type: %s, from: %s}", c.Field, c.typ, dataset.FromText(c.from)))
		}
	}
	if hasFrom {
		return "\n" + fieldIndent + strings.Join(items, "\n"+fieldIndent)
	}
	return flowMapping(items)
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
