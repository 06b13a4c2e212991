package plan

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/app/table"
	"github.com/granary-dev/granary/grains/compute/rule"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// A decision journals its first lookups, up to these limits. Those that found a row displace the others.
const maxLookups, maxLookupBytes = 32, 8 << 10

// Lists is an app's lists as one decision sees them. It records the lookups. Nil stands for empty lists.
type Lists struct {
	builtIn table.BuiltIn
	// tables has nil for a list that could not be read. An empty list needs no entry.
	tables map[string]*table.Table
	// served has the lookups of an earlier decision, which override the tables.
	served []*appv1.ListLookup
	// decided is an earlier decision that stands for the block and allow lists, or nil.
	decided *appv1.Decision

	lookups []*appv1.ListLookup
	bytes   int
}

// NewLists returns empty lists.
func NewLists() *Lists { return ListsAt(nil, 0) }

// ListsAt returns the blocked and allowed keys that last at a journal time. The named lists are empty at first.
func ListsAt(state *pb.Lists, now int64) *Lists { return &Lists{builtIn: table.BuiltInAt(state, now)} }

// SetTable replaces a named list. Nil makes it unavailable.
func (l *Lists) SetTable(name string, t *table.Table) {
	if l.tables == nil {
		l.tables = map[string]*table.Table{}
	}
	l.tables[name] = t
}

// Table returns what [Lists.SetTable] has set. A list that is not set is empty.
func (l *Lists) Table(name string) (_ *table.Table, isSet bool) {
	t, isSet := l.tables[name]
	return t, isSet
}

// Set replaces the rows of a named list. Its error is a [*RowError].
func (l *Lists) Set(s *appv1.ListSpec, rows []*appv1.ListRow) error {
	parsed, err := ListFormat{s, s}.ParseAll(rows)
	if err != nil {
		return err
	}
	parsed = table.Sorted(parsed)
	list := &pb.NamedList{Spec: s, Rows: uint32(len(parsed))}
	l.SetTable(s.Name, &table.Table{List: list, Parts: table.Pack(parsed)})
	return nil
}

// Fresh returns the same lists for another decision.
func (l *Lists) Fresh() *Lists {
	if l == nil {
		return nil
	}
	return &Lists{builtIn: l.builtIn, tables: l.tables}
}

// AsServed returns the lists with the rows that a decision has looked up, and without the keys that it did not find.
func (l *Lists) AsServed(d *appv1.Decision) *Lists {
	lists := cmp.Or(l.Fresh(), NewLists())
	lists.served = d.GetLookups()
	return lists
}

// AsOf returns the lists at the time of a stored event, whose decision may be nil. The block and allow lists decide
// only as they did then. They do not apply to history, which is older than the entries that its import saw.
func (l *Lists) AsOf(d *appv1.Decision, history bool) *Lists {
	lists := l.AsServed(d)
	lists.builtIn = table.BuiltIn{}
	if !history {
		lists.decided = d
	}
	return lists
}

// Blocks reports whether the block list has a key of a ranked entity.
func (l *Lists) Blocks(r *Ranker, key string) bool {
	if l == nil || l.builtIn.Block.List == nil {
		return false
	}
	_, found := l.builtIn.Block.FindIn(r.Shown.listNames[0].scope, key, false)
	return found
}

// Lookups returns what has been looked up, each key once.
func (l *Lists) Lookups() []*appv1.ListLookup {
	if l == nil {
		return nil
	}
	return l.lookups
}

func (l *Lists) record(lookup *appv1.ListLookup) {
	if len(lookup.Key) > table.MaxKeyBytes {
		lookup.Key = lookup.Key[:table.MaxKeyBytes]
	}
	lookup.Key = strings.ToValidUTF8(lookup.Key, "")
	same := func(other *appv1.ListLookup) bool { return other.Key == lookup.Key && other.List == lookup.List }
	if slices.ContainsFunc(l.lookups, same) {
		return
	}
	size := lookup.SizeVT()
	for len(l.lookups) == maxLookups || l.bytes+size > maxLookupBytes {
		miss := slices.IndexFunc(l.lookups, func(other *appv1.ListLookup) bool { return other.Entry == "" })
		if miss < 0 || lookup.Entry == "" {
			return
		}
		l.bytes -= l.lookups[miss].SizeVT()
		l.lookups = slices.Delete(l.lookups, miss, miss+1)
	}
	l.lookups = append(l.lookups, lookup)
	l.bytes += size
}

// Values returns those of [spec.ListVariables].
func (l *Lists) Values(s *appv1.Spec) []any {
	if len(s.Lists) == 0 {
		return nil
	}
	if l == nil {
		l = NewLists()
	}
	values := make([]any, len(s.Lists))
	for i, declared := range s.Lists {
		switch t, ok := l.tables[declared.Name]; {
		case !ok:
			values[i] = &namedList{view: l, declared: declared}
		case t != nil:
			values[i] = &namedList{view: l, declared: declared, rows: *t}
		}
	}
	return values
}

// namedList is a list as expressions use it.
type namedList struct {
	view     *Lists
	declared *appv1.ListSpec
	rows     table.Table
}

var _ rule.Table = (*namedList)(nil)

func (n *namedList) Lookup(key string) (columns map[string]any, found bool) {
	for _, served := range n.view.served {
		if served.List == n.declared.Name && served.Key == key {
			n.view.record(proto.CloneOf(served))
			return n.columnsIn(served), served.Entry != ""
		}
	}
	lookup := &appv1.ListLookup{List: n.declared.Name, Key: key}
	row, found := n.rows.Find(key)
	if found {
		columns = ListFormat{n.declared, n.rows.List.Spec}.Values(row)
		lookup.Entry = table.FormatKey(row.Key)
		lookup.Columns = spec.Names(n.declared.Columns)
		lookup.Values = make([]*appv1.Value, len(lookup.Columns))
		for i, name := range lookup.Columns {
			lookup.Values[i] = ToProto(columns[name])
		}
	}
	n.view.record(lookup)
	return columns, found
}

// columnsIn takes the columns that were added after a lookup from the current row.
func (n *namedList) columnsIn(lookup *appv1.ListLookup) map[string]any {
	columns := map[string]any{}
	isNew := func(c *appv1.Field) bool { return !slices.Contains(lookup.Columns, c.Name) }
	if lookup.Entry != "" && slices.ContainsFunc(n.declared.Columns, isNew) {
		if row, found := n.rows.Find(lookup.Key); found {
			maps.Copy(columns, ListFormat{n.declared, n.rows.List.Spec}.Values(row))
		}
	}
	for i, name := range lookup.Columns {
		delete(columns, name)
		if value := FromProto(lookup.Values[i]); value != nil {
			columns[name] = value
		}
	}
	return columns
}

// Accepts takes an empty text, which in edition 1 stands for no address.
func (n *namedList) Accepts(key string) bool {
	return !cmp.Or(n.rows.List.GetSpec(), n.declared).Cidr || key == "" || table.IsAddress(key)
}

func (n *namedList) Len() int { return int(n.rows.List.GetRows()) }

func (n *namedList) Keys() []string {
	keys := make([]string, 0, n.Len())
	for row := range n.rows.After("") {
		keys = append(keys, table.FormatKey(row.Key))
	}
	return keys
}
