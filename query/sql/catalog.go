package sql

import (
	"cmp"
	"context"
	"iter"
	"maps"
	"regexp"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
	"github.com/granary-dev/granary/query/pushdown"
)

// Table is a table of a [Catalog]. It must not be changed.
type Table struct {
	Name        string
	Description string
	Type        sqlv1.TableType
	// Source tells tables of the same Type apart. App is set for the tables of an app.
	Source, App string
	// Scan selects at least the rows of the table; see [Table.Has]. It is zero for a system table.
	Scan scan.Request
	// NeedsHistory is set if a row depends on earlier ones, so that the table cannot be followed.
	NeedsHistory bool

	columns []column
	source  source               // nil means scanned
	has     func(*scan.Row) bool // may be nil
	// groupable is nil unless leaders can group the rows. grouped and uses are set by [Table.groupedBy].
	groupable *groupable
	grouped   bool
	uses      []*pushdown.Use
	// top is set if a statement needs only the first rows.
	top *pushdown.Scan
	// derive, if set, rewrites a record of the scan into the row that it stands for, and reports whether it did.
	derive func(*scan.Row) bool
	// narrow, if set, applies the conditions of a read that only the table can translate into its scan.
	narrow func(*read)
	// eventTime, if set, replaces that of the records.
	eventTime func(*scan.Row) int64
	// unlisted keeps a table that is usually empty out of [Catalog.Tables].
	unlisted bool
	// names are the names that the table wants, in order of preference. The last is the qualified one.
	names []string
	// streams are those that the kind of a state table publishes to.
	streams []string
	// synced is nil if the table cannot be synced.
	synced *Synced
}

// Lister yields the rows of a system table. It gets the context of [Statement.Run].
type Lister func(context.Context) iter.Seq2[proto.Message, error]

// SystemTable returns a table with a column for each field of row. The fields of the inline fields become columns too.
func SystemTable(name, description string, row proto.Message, list Lister, inline ...protoreflect.Name) *Table {
	t := &Table{Name: name, Description: description, Type: sqlv1.TableType_TABLE_TYPE_SYSTEM, source: listed(list)}
	t.addFields(row.ProtoReflect().Type(), inline...)
	return t
}

// Describe returns the table as the API lists it, without its hidden columns.
func (t *Table) Describe() *sqlv1.Table {
	out := &sqlv1.Table{Name: t.Name, Type: t.Type, Source: t.Source, Description: t.Description}
	for _, c := range t.columns {
		if !c.hidden {
			out.Columns = append(out.Columns, &sqlv1.Column{Name: c.name, Type: declaredTypes[c.declared]})
		}
	}
	return out
}

// Is reports whether the table has the type and source of a description.
func (t *Table) Is(o *sqlv1.Table) bool { return o.Type == t.Type && o.Source == t.Source }

// Has reports whether a row of Scan is in the table. A table with Types omits rejected and dead-lettered events.
func (t *Table) Has(row *scan.Row) bool {
	if types := t.Scan.Types; types != nil &&
		(row.Outcome == scan.Rejected || row.Outcome == scan.DeadLettered || !slices.Contains(types, row.Type)) {
		return false
	}
	return t.has == nil || t.has(row)
}

// Admits is [Table.Has] for a caller that owns the row. It also rewrites a record that stands for a row of the table.
func (t *Table) Admits(row *scan.Row) bool {
	return t.Has(row) || t.derive != nil && t.derive(row) && t.Has(row)
}

// EventTime returns the event time of one of the table's rows, in Unix nanoseconds.
func (t *Table) EventTime(row *scan.Row) int64 {
	if t.eventTime != nil {
		return t.eventTime(row)
	}
	return row.EventTime
}

func (t *Table) declaration() string {
	columns := make([]string, len(t.columns))
	for i, c := range t.columns {
		if columns[i] = `"` + c.name + `" ` + c.declared; c.hidden {
			columns[i] += " HIDDEN"
		}
		if c.declared == typeTimestamp {
			columns[i] += " COLLATE " + timeCollation
		}
	}
	return "CREATE TABLE x(" + strings.Join(columns, ", ") + ")"
}

// Catalog is an immutable set of tables.
type Catalog struct {
	tables []*Table
	byName map[string]*Table
	types  *messageTypes
	// late holds the tables of addedLate until WithTopics registers them.
	late []Table
}

// addedLate lists the built-in tables that are newer than the first release. They get their short names last, so that
// an upgrade does not point a name at other rows.
var addedLate = []string{
	"stream:fraud.decisions", "event:user/granary.user.v1.Purchased", "event:merchant/granary.merchant.v1.Attempted",
	"event:granary.scorer/granary.fraud.v1.Sampler", "event:granary.scorer/granary.fraud.v1.PolicySpread",
	"event:granary.policy/granary.fraud.v1.ReplacePolicy", "system:cases",
}

// NewCatalog returns the system tables and those of the kinds and their streams, except the ones whose names depend on
// the topics. If two tables want the same short name, the one added first gets it.
func NewCatalog(kinds *grains.Catalog, system ...*Table) *Catalog {
	c := &Catalog{byName: map[string]*Table{}, types: &messageTypes{kinds: kinds}}
	for _, t := range system {
		name := t.Name
		t.Name = "" // a topic may have it
		c.add(t, strings.Replace(name, "_", ":", 1), name)
	}
	// The records of all apps share their kinds. WithApps adds tables that show one app each.
	public := slices.DeleteFunc(slices.Clone(kinds.Kinds()), func(k *grains.Definition) bool {
		return app.HoldsUserData(k.Name)
	})
	var streams []string
	for _, k := range public {
		streams = append(streams, k.Streams()...)
		if !k.Stateless() {
			c.add(stateTable(k), "state:"+k.Name, k.Name)
		}
	}
	slices.Sort(streams)
	for _, name := range slices.Compact(streams) {
		c.add(c.streamTable(name), "stream:"+name, name)
	}
	for _, k := range public {
		c.addEvents(k)
		c.add(c.journalTable(k), "events:"+k.Name, k.Name+"_events")
		c.add(c.replyTable(k), "replies:"+k.Name, k.Name+"_replies")
	}
	return c
}

// Topic has the Name and Topic of a [scan.Request].
type Topic struct{ Name, Prefix string }

// WithTopics returns a catalog that also has a table for each topic. Pass the oldest first, so that a new topic takes
// no name from another.
func (c *Catalog) WithTopics(topics ...Topic) *Catalog {
	out := c.clone()
	for _, t := range topics {
		out.add(c.topicTable(t), "topic:"+t.Name, t.Name)
	}
	for _, t := range c.late {
		out.register(&t)
	}
	return out
}

// Pinned returns a catalog for a stored statement that read the given tables. They keep the short names that other
// tables have taken since.
func (c *Catalog) Pinned(tables []*sqlv1.Table) *Catalog {
	pinned := func(t *Table) bool { return slices.ContainsFunc(tables, t.Is) }
	out := c.clone()
	for _, t := range c.tables {
		for _, name := range t.names {
			if pinned(t) && !pinned(out.Table(name)) {
				out.byName[strings.ToLower(name)] = t
			}
		}
	}
	return out
}

func (c *Catalog) clone() *Catalog {
	return &Catalog{tables: slices.Clone(c.tables), byName: maps.Clone(c.byName), types: c.types}
}

// addEvents includes the events that only earlier versions handle, because the journal may hold them.
func (c *Catalog) addEvents(k *grains.Definition) {
	seen := map[string]bool{}
	for _, version := range append([]*grains.Definition{k}, k.Earlier()...) {
		for _, e := range version.Events() {
			if seen[e.Name] {
				continue
			}
			seen[e.Name] = true
			var names []string
			for _, name := range e.Names() {
				short := string(protoreflect.FullName(name).Name())
				names = append(names, k.Name+"_"+wordBoundary.ReplaceAllString(short, "${1}${3}_${2}${4}"))
			}
			c.add(c.eventTable(k, e), "event:"+k.Name+"/"+e.Name, names...)
		}
	}
}

var (
	wordBoundary = regexp.MustCompile(`([a-z0-9])([A-Z])|([A-Z])([A-Z][a-z])`)
	// builtIn matches the names that SQLite uses.
	builtIn = regexp.MustCompile(`^(sqlite_|pragma_|jsonb?_(each|tree)$|generate_series$)`)

	identifier = strings.NewReplacer(".", "_", "-", "_")
)

// add adds a table with its qualified name and its short names.
func (c *Catalog) add(t *Table, qualified string, short ...string) {
	t.Source = cmp.Or(t.Source, t.Scan.Name)
	for _, name := range short {
		name = strings.ToLower(name)
		t.names = append(t.names, identifier.Replace(name), name)
	}
	t.names = append(slices.DeleteFunc(t.names, builtIn.MatchString), qualified)
	if slices.Contains(addedLate, qualified) {
		c.late = append(c.late, *t)
		return
	}
	c.register(t)
}

// register gives a table its qualified name, and those of its short names that are free.
func (c *Catalog) register(t *Table) {
	for i, name := range t.names {
		if c.Table(name) == nil || i == len(t.names)-1 {
			c.byName[strings.ToLower(name)], t.Name = t, cmp.Or(t.Name, name)
		}
	}
	c.tables = append(c.tables, t)
}

// Tables returns the tables ordered by name.
func (c *Catalog) Tables() []*Table {
	all := slices.SortedFunc(slices.Values(c.tables), func(a, b *Table) int { return cmp.Compare(a.Name, b.Name) })
	return slices.DeleteFunc(all, func(t *Table) bool { return t.unlisted })
}

// Table returns the table with any of its names, or nil.
func (c *Catalog) Table(name string) *Table { return c.byName[strings.ToLower(name)] }
