package dataset

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/granary-dev/granary/dataset/tabular"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/internal/excerpt"
	"github.com/granary-dev/granary/internal/lazyregexp"
	"github.com/granary-dev/granary/internal/spelling"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// wanted lets a field take a column with another usual name, unless that is the name of a field too.
func (s *AppSchema) wanted(f *appField) tabular.Field {
	w := tabular.Field{Name: f.Name, Optional: true, Time: f.isTime, Exact: s.declared.Trims(),
		List: f.Type == appv1.Type_TYPE_LIST}
	for _, member := range f.Members {
		for _, path := range spec.Paths(member) {
			w.Members = append(w.Members, path[0])
		}
	}
	if w.Time {
		w.Aliases = append([]string{"time"}, timeAliases...)
	} else if f.isTruth {
		label := s.declared.Gives[0].Name
		w.Aliases = append(s.labelField(label).Aliases, label, "label")
	} else if f.isID {
		w.Aliases = []string{tabular.Normalize(f.Name) + "id"}
	}
	s.describeForFeeds(f, &w)
	claimed := map[string]bool{}
	for _, other := range s.declared.Fields {
		for _, path := range other.From {
			claimed[tabular.Normalize(path)] = claimed[tabular.Normalize(path)] || other != f.Field
		}
	}
	w.Aliases = slices.DeleteFunc(w.Aliases, func(alias string) bool {
		isNamed := func(f *appv1.Field) bool { return tabular.Normalize(f.Name) == alias }
		return claimed[alias] || slices.ContainsFunc(s.declared.Fields, isNamed)
	})
	if len(f.From) > 0 {
		w.Paths, w.OnlyPaths = spec.Paths(f.Field), claimed[tabular.Normalize(f.Name)]
	}
	return w
}

// bind decides which column is written to which path of the events, and which paths stay empty.
func (a *appParser) bind(t *tabular.Table, o tabular.Options) error {
	a.whole = t.IsJSON() && a.declared.Trims()
	a.removed = t.IgnoredPaths()
	for _, c := range a.labels {
		if path := t.Path(c); path != nil {
			a.removed = append(a.removed, path)
		}
	}
	var unread [][]string
	for _, declared := range a.declared.Fields {
		unread = append(unread, spec.Paths(declared)...)
	}
	for _, f := range a.fields {
		a.bindField(t, f, o)
	}
	if err := a.checkSharedPaths(); err != nil {
		return err
	}
	for _, path := range unread {
		isSource := func(s *appSource) bool { return slices.Equal(s.path, path) }
		if t.AtPath(path) != nil && !slices.ContainsFunc(a.sources, isSource) {
			a.removed = append(a.removed, path)
		}
	}
	for _, kept := range t.Kept {
		isSource := func(s *appSource) bool { return s.column.Is(kept) }
		if !t.IsJSON() && slices.ContainsFunc(a.sources, isSource) { // the column of a further path
			a.removed = append(a.removed, []string{kept.Field})
		}
	}
	a.unwraps = a.isUnwrapping(t)
	a.chooseHashed(t)
	return nil
}

// bindField gives a field a source for its column, and one for each of its other paths that the file has.
func (a *appParser) bindField(t *tabular.Table, f *appField, o tabular.Options) {
	if !f.column.Present() {
		return
	}
	paths, given := spec.Paths(f.Field), t.Given(f.Name)
	live := a.whole && !given && !f.hasOption(o)
	first := len(a.sources)
	for _, path := range paths {
		c := t.AtPath(path)
		isUsed := func(s *appSource) bool { return s.column.Is(c) }
		switch {
		case c == nil || slices.ContainsFunc(a.sources[first:], isUsed) || slices.ContainsFunc(a.labels, c.Is):
		case c.Is(f.column):
			a.sources = append(a.sources, &appSource{field: f, column: f.column, path: path, live: live})
		case !given && len(f.From) > 0 && a.isFurtherColumn(f, c, path):
			c.Field = f.Name
			a.sources = append(a.sources, &appSource{field: f, column: c, path: path, live: live})
		}
	}
	if !slices.ContainsFunc(a.sources[first:], func(s *appSource) bool { return s.column == f.column }) {
		a.sources = append(a.sources[:first], &appSource{field: f, column: f.column, path: paths[0]})
		f.moved = true
	}
}

// isFurtherColumn is stricter than the search for a field's first column, because the summary does not show it.
func (a *appParser) isFurtherColumn(f *appField, c *tabular.Column, path []string) bool {
	name, loose := strings.Join(path, "."), tabular.Normalize(c.Name)
	isTaken := slices.ContainsFunc(a.fields, func(other *appField) bool { return other.column.Is(c) })
	return c.Name == name || loose == tabular.Normalize(name) && loose != tabular.Normalize(f.column.Name) && !isTaken
}

// checkSharedPaths refuses two values for one member.
func (a *appParser) checkSharedPaths() error {
	for i, s := range a.sources {
		for _, other := range a.sources[:i] {
			same := s.column.Is(other.column) && s.column.Constant == other.column.Constant &&
				a.Multiply[s.field.Name] == a.Multiply[other.field.Name]
			if !same && slices.Equal(s.path, other.path) {
				return fmt.Errorf("the fields %s and %s are both read from %s, so they cannot have different values; "+
					"give both the same --map, --set or --multiply", other.field.Name, s.field.Name, spec.JoinPath(s.path))
			}
		}
	}
	return nil
}

// checkEnvelope refuses a file of Debezium change records unless some field reads their rows.
func (s *AppSchema) checkEnvelope(t *tabular.Table, fields []*appField) error {
	row := tabular.EnvelopeRow(t.Header)
	inRow := func(name string) bool {
		return strings.HasPrefix(name, row+".") || strings.HasPrefix(name, strings.TrimSuffix(row, "after")+"before.")
	}
	readsRow := func(f *appField) bool { return inRow(f.column.Name + ".") }
	if row == "" || !t.IsJSON() || !slices.ContainsFunc(t.Header, inRow) || slices.ContainsFunc(fields, readsRow) {
		return nil
	}
	f := s.declared.Fields[0]
	return fmt.Errorf("the rows are Debezium change records; read their values with from, as in %s: {type: %s, from: "+
		"%s.%[1]s}, or unwrap them with jq -c .%[3]s", f.Name, spec.TypeName(f.Type), row)
}

// isUnwrapping reports whether the import takes the fields out of change records, for an app without from.
func (a *appParser) isUnwrapping(t *tabular.Table) bool {
	inRow := func(s *appSource) bool { return s.path[0] == "after" || s.path[0] == "before" }
	return t.IsJSON() && tabular.EnvelopeRow(t.Header) == "after" && !slices.ContainsFunc(a.sources, inRow)
}

// warnOfMovedMembers names each field that the import fills, but the same object would not fill when it is sent live.
func (a *appParser) warnOfMovedMembers(t *tabular.Table) {
	for _, f := range a.fields {
		if !f.moved || !t.IsJSON() || a.declared.Implicit || f.column.Constant != "" || f.factor != nil {
			continue
		}
		remedy := "send it as one member"
		if path := t.Path(f.column); path != nil {
			remedy = fmt.Sprintf("declare it as %s: {type: %s, from: %s}", f.Name, spec.TypeName(f.Type),
				FromText(a.suggestPaths(f, path)))
		}
		a.Warn(fmt.Sprintf("the field %s is imported from %q, but a live event of this form would lack it; %s",
			f.Name, excerpt.Of(f.column.Name), remedy))
	}
}

// warnOfUnits names the unit of each duration that becomes a number, because the file's writer chose it.
func (a *appParser) warnOfUnits(t *tabular.Table) {
	for _, f := range a.fields {
		if unit := t.Unit(f.column); unit != 0 && f.Type != appv1.Type_TYPE_STRING && f.factor == nil {
			a.Warn(fmt.Sprintf("the field %s gets the durations in %q as multiples of %s; for another unit, or to accept "+
				"this one, pass --multiply %[1]s=FACTOR", f.Name, excerpt.Of(f.column.Name), unit))
		}
	}
}

// suggestPaths also lists the paths of the events that are stored already, so that a backfill finds their values.
func (a *appParser) suggestPaths(f *appField, member []string) []string {
	paths := []string{spec.JoinPath(member)}
	if len(f.From) > 0 {
		return append(paths, f.From...)
	} else if len(member) == 1 && !a.whole {
		return append(paths, f.Name)
	}
	return paths
}

// plainPath needs no quotes in YAML.
var plainPath = lazyregexp.MustCompile(`^[A-Za-z_][\w.]*$`)

// FromText returns paths as the value of from in an app file.
func FromText(paths []string) string {
	var quoted []string
	for _, path := range paths {
		if !plainPath.MatchString(path) || strings.EqualFold(path, "null") {
			path = strconv.Quote(path)
		}
		quoted = append(quoted, path)
	}
	if len(quoted) == 1 {
		return quoted[0]
	}
	return "[" + strings.Join(quoted, ", ") + "]"
}

// checkMatched refuses a file that has no declared field, and warns about each that it lacks.
func (a *appParser) checkMatched(t *tabular.Table) error {
	s := a.AppSchema
	if a.labelled && s.declared.Id == "" {
		return fmt.Errorf("labels name their events by id, but %s has none; add a string field and \"id: FIELD\" to the "+
			"event, even if the file has no such column, or pass --label ''", s.declared.Name)
	} else if s.declared.Implicit && !spec.Find(a.fields, spec.LabelIDField).column.Present() {
		return &NoLabelIDError{t}
	} else if !slices.ContainsFunc(a.fields, func(f *appField) bool { return f.column.Present() }) {
		return fmt.Errorf("no column matches a field of %s; found: %s; wanted: %s; pass --map FIELD=COLUMN, "+
			"or --columns if the file has no header", s.declared.Name, tabular.List(t.Header),
			tabular.List(spec.Names(a.fields)))
	}
	var spare []string
	for _, c := range t.Kept {
		spare = append(spare, c.Name)
	}
	if f := spec.Find(a.fields, spec.LabelValueField); f != nil && f.isTruth && !f.column.Present() && spare != nil {
		return fmt.Errorf("no column for the label's value; found: %s; pass --map value=COLUMN, or --set value=true if "+
			"every row is true", tabular.List(t.Header))
	}
	t.Columns = slices.DeleteFunc(t.Columns, func(c *tabular.Column) bool { // a file need not have these
		isGroup := t.Feed != nil && t.Feed.Format == tabular.GoogleMerchant && tabular.Normalize(c.Field) == "parent"
		return !c.Present() && (isGroup || s.declared.Replaces && c.Field == spec.Delisted)
	})
	for _, c := range t.Columns {
		if c.Present() || t.Given(c.Field) || a.labelled && c.Field == s.declared.Id || slices.Contains(a.labels, c) {
			continue
		}
		field := spec.Index(s.declared.Fields, c.Field)
		effect, clears := "the events lack it", s.declared.Clears(field)
		if c.Field == s.declared.EventSpec.Time {
			effect = "the events get the current time"
		} else if s.declared.Implicit && c.Field == spec.LabelValueField {
			effect = "every label is true"
		} else if clears {
			effect = "every row would clear it"
		}
		problem := fmt.Errorf("no column for the field %s, so %s; pass --map %[1]s=%[3]s, or --map %[1]s= if the file "+
			"has none", c.Field, effect, tabular.Quote(suggestColumn(c.Field, spare)))
		refused := clears && !t.OmitsEmpty()
		report := func(r *tabular.Row) {
			if refused {
				r.NeedOption(nil, "the row is no stock update, as when its stock is blank, and there is %v", problem)
			} else {
				s.Warn(problem.Error())
			}
		}
		switch {
		case clears && a.catalog.deferClearing(field, report):
		case refused:
			return problem
		case c.Field == s.declared.EventSpec.Time && !s.declared.Replaces && slices.ContainsFunc(spare, mayBeTime):
			return problem // old rows would pass for new ones
		default:
			s.Warn(problem.Error())
		}
	}
	return nil
}

var timeWord = lazyregexp.MustCompile(`^(?:at|on|ts|dt|day|when|created)$|time|^date|date$`)

// mayBeTime reports whether a column is named like a time.
func mayBeTime(column string) bool {
	return slices.ContainsFunc(tabular.Words(column), timeWord.MatchString)
}

// suggestColumn returns a column with a similar name, or a placeholder.
func suggestColumn(field string, columns []string) string {
	hasWord := func(column string) bool { return slices.Contains(tabular.Words(column), strings.ToLower(field)) }
	if i := slices.IndexFunc(columns, hasWord); i >= 0 {
		return columns[i]
	}
	return cmp.Or(spelling.Closest(field, columns), "COLUMN")
}
