package sql

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/gateway/answer"
	"github.com/granary-dev/granary/internal/apps"
	"github.com/granary-dev/granary/internal/kinds/app/aggregate"
	"github.com/granary-dev/granary/internal/query/scan"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// App is an app, with the services that its tables need.
type App struct {
	*apps.App
	Service *apps.Service
	Scanner *scan.Cluster
}

func (a App) name() string { return a.Active.Spec.App }

// WithApps returns a catalog that also has the tables of apps. Call it after [Catalog.WithTopics] and pass the oldest
// app first, so that no table loses its name to a new app.
func (c *Catalog) WithApps(all ...App) *Catalog {
	out := c.clone()
	for _, a := range all {
		add := func(t *Table, qualifier, name, suffix string) {
			t.App, t.Source = a.name(), qualifier+":"+a.name()+"/"+name
			out.add(t, t.Source, a.name()+"_"+name+suffix)
		}
		for _, e := range a.Active.Entities {
			add(a.entityTable(e), "entity", e.Name, "")
		}
		for _, e := range a.Active.Events {
			add(a.eventTable(e), "app", e.Name, "")
		}
		for _, e := range a.Active.Events {
			add(a.trainingTable(e), "features", e.Name, "_features")
		}
	}
	return out
}

// MayName reports whether a statement may name a table of an app, or one that competes with it for a name.
func MayName(statement, app string) bool {
	return strings.Contains(identifier.Replace(strings.ToLower(statement)), identifier.Replace(app))
}

var appTypes = map[appv1.Type]string{
	appv1.Type_TYPE_STRING: typeText, appv1.Type_TYPE_INT: typeInteger, appv1.Type_TYPE_DOUBLE: typeReal,
	appv1.Type_TYPE_BOOL: typeBoolean, appv1.Type_TYPE_TIME: typeTimestamp,
}

// Where two columns want a name, the lower rank gets it.
const (
	fileRank   = iota - 2 // a name from the app's file
	joinedRank            // ENTITY_FEATURE
)

// appColumn is a computed column that an app declares.
func appColumn(name string, t appv1.Type, list bool, slot int) column {
	c := column{name: strings.ReplaceAll(name, ".", "_"), declared: appTypes[t], slot: slot, rank: fileRank}
	if list {
		c.declared = typeJSON
	}
	if c.name != name {
		c.rank = joinedRank
	}
	return c
}

// resolveNames adds a suffix to each column whose name another has a better right to.
func resolveNames(columns []column) []column {
	ranked := make([]*column, len(columns))
	for i := range columns {
		ranked[i] = &columns[i]
	}
	slices.SortStableFunc(ranked, func(a, b *column) int { return a.rank - b.rank })
	taken := map[string]bool{}
	take := func(name string) bool {
		name = strings.ToLower(name)
		free := !taken[name]
		taken[name] = true
		return free
	}
	for _, c := range slices.DeleteFunc(ranked, func(c *column) bool { return take(c.name) }) {
		n := 2
		for !take(c.name + "_" + strconv.Itoa(n)) {
			n++
		}
		c.name += "_" + strconv.Itoa(n)
	}
	return columns
}

// The values of a table with features start with these. Their columns come first too, because SQLite reports the use
// of only the first 63 columns singly.
const (
	approximateSlot = iota
	incompleteSlot
	flagSlots
)

var flagColumns = []column{
	column{name: "approximate", declared: typeJSON, slot: approximateSlot}.hide(),
	column{name: "incomplete", declared: typeJSON, slot: incompleteSlot}.hide(),
}

// flagger reports the precision of the values of one read.
type flagger struct {
	table string
	names map[int]string // by slot
	// all is set if the statement reads the flags, which then cover every feature.
	all, allowIncomplete bool
}

func newFlagger(r *read) flagger {
	f := flagger{table: r.table.Name, names: map[int]string{}, allowIncomplete: r.uses(incompleteSlot)}
	f.all = f.allowIncomplete || r.uses(approximateSlot)
	for _, c := range r.table.columns {
		if c.get == nil {
			f.names[c.slot] = c.name
		}
	}
	return f
}

// flag lists a value that is not exact. An incomplete one fails a statement that could not tell it from the others.
func (f flagger) flag(values []any, slot int, precision aggregate.Precision) {
	list := approximateSlot
	switch {
	case precision == aggregate.Exact:
		return
	case precision == aggregate.Incomplete && !f.allowIncomplete:
		values[slot] = &answer.Refusal{Code: codes.OutOfRange, Reason: answer.HistoryExpired, Message: fmt.Sprintf(
			"a value of %s.%s is incomplete, because its window reaches events that are not available; add "+
				"WHERE %s IS NULL to omit such rows, or select that column to accept them",
			f.table, f.names[slot], f.names[incompleteSlot])}
		return
	case precision == aggregate.Incomplete:
		list = incompleteSlot
	}
	names, _ := values[list].([]any)
	values[list] = append(names, f.names[slot])
}
