// Package starter writes a first app for the rows of a user's file.
//
// Invariant: the app parses, imports the file with the reported mappings, and has no input that reveals the label.
package starter

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/granary-dev/granary/dataset"
	"github.com/granary-dev/granary/dataset/tabular"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// maxDepth is the number of levels of nested JSON objects whose members can become fields.
const maxDepth = 8

// Choices override what is otherwise detected. They name columns as tabular.Options.Map does.
type Choices struct {
	// App and Event are names for the file to use.
	App, Event string
	// Label is the column that a model learns.
	Label string
	// ID, Time and Amount are nil to detect the column, and empty if there is none.
	ID, Time, Amount *string
	// Entities has the keys. The first one decides.
	Entities []string
	// Roles has no keys, or two that hold the same accounts. They precede Entities.
	Roles []string
	// Types declares columns with a type of the app file, even those that would be left out.
	Types map[string]string
}

// Omission is a column that the app does not declare.
type Omission struct {
	Column string `json:"column"`
	Reason string `json:"reason"`
}

// Draft is an app that fits a file.
type Draft struct {
	// App and Event are their names.
	App, Event string
	// Map has the columns of the fields that an import would not find by name.
	Map map[string]string
	// Ignore has the columns that an import must not send.
	Ignore []string
	// Null has the words for a missing value that an import needs, if the user has named none.
	Null []string
	// Where has the conditions that an import needs.
	Where []string
	// Member names the JSON array with the rows, if the user has not.
	Member string
	// Omitted has the columns that are left out.
	Omitted []Omission
	// Warnings say what the file lacks.
	Warnings []string
	// Guesses say what was detected.
	Guesses []string

	choices                 Choices
	columns                 []*column
	id, time, label, amount *column
	entities                []*entity
	sides                   *sides
	groups                  []*group
	// keyless is the constant key of a file without one, and otherwise nil. It is not among the columns.
	keyless *column
	// currency is nil unless the amounts are in several.
	currency *column
	scale    scale
	// names has those of the fields.
	names names
	// Few events exceed the amount large, or follow burst others of their key within an hour.
	burst int
	large float64
}

// New returns a draft for [Draft.Read] to complete.
func New(c Choices) *Draft { return &Draft{choices: c, Map: map[string]string{}} }

// Read examines all rows to design the app. It then reads them as an import of that app would, and returns its events.
func (d *Draft) Read(ctx context.Context, in io.ReaderAt, o dataset.Options) (*dataset.Set[dataset.AppEvent], error) {
	deep := o.Options
	deep.Depth = maxDepth
	t, err := tabular.Open(ctx, in, nil, deep)
	if err != nil {
		return nil, err
	}
	if err := cmp.Or(checkHeader(t), d.listColumns(t)); err != nil {
		return nil, err
	}
	if err := profile(t, d.columns, d.label); err != nil {
		return nil, err
	}
	if err := d.assignRoles(t); err != nil {
		return nil, err
	}
	d.widenTypes()
	d.listGuesses()
	d.assumeNulls(&o, func(c *column) bool {
		return c == d.id || slices.ContainsFunc(d.entities, func(e *entity) bool { return e.column == c }) ||
			slices.ContainsFunc(d.groups, func(g *group) bool { return g.of == c })
	})
	d.checkRiskThresholds()
	d.assignNames()
	d.assignPaths(t)
	schema, err := d.schema(d.Source(""), d.Event)
	if err != nil {
		return nil, err
	}
	d.mapColumns(t, schema)
	if o.Member == "" && t.List != "" && t.List == t.Part {
		d.Member, o.Member = t.List, t.List
	}
	o.Map, o.Ignore = maps.Clone(d.Map), slices.Concat(o.Ignore, d.Ignore)
	schema.UseDraft(schema.Event()) // with one version, each row is parsed once
	events, err := schema.Read(ctx, in, o)
	if err != nil {
		return nil, err
	}
	if err := d.measure(ctx, schema.Event(), events); err != nil {
		events.Close()
		return nil, err
	}
	return events, nil
}

func (d *Draft) warn(format string, args ...any) {
	d.Warnings = append(d.Warnings, fmt.Sprintf(format, args...))
}

func (d *Draft) schema(source, event string) (*dataset.AppSchema, error) {
	parsed, err := spec.Parse(source)
	if err != nil {
		return nil, fmt.Errorf("the generated app is invalid: %w", err)
	}
	warn := func(text string) { d.Warnings = append(d.Warnings, text) }
	schema := &dataset.AppSchema{Warn: warn}
	if d.label != nil {
		schema.Labels = spec.Names(parsed.Labels)
	}
	return schema, schema.Use(&appv1.App{Active: &appv1.AppVersion{Spec: parsed}}, event)
}

func (d *Draft) mapColumns(t *tabular.Table, schema *dataset.AppSchema) {
	for _, c := range d.declared() {
		nestedLabel := c == d.label && len(t.Path(c.Column)) > 1 // an import does not search as deep
		exact := c.chosen && c.rounded > 0                       // an import trusts the zeros of a mapped column
		if found := schema.Column(t, c.Field); found == nil || !found.Is(c.Column) || nestedLabel || exact {
			d.Map[c.Field] = c.Name
		}
	}
}

// declared returns the columns that are fields or the label.
func (d *Draft) declared() (fields []*column) {
	for _, c := range d.columns {
		if c.omitted == "" {
			fields = append(fields, c)
		}
	}
	return fields
}
