package table

import (
	"cmp"
	"iter"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// BuiltIn is the block and allow lists. Each key has a scope, which is the name of an entity or field. They are never
// compacted, so a block depends on one grain, and a turn can move a key between them.
type BuiltIn struct{ Block, Allow Table }

// Entry is a row of a built-in list. Until is the journal time at which it ends, or 0.
type Entry struct {
	Scope, Key string
	Blocked    bool
	Until      int64
}

// IsBuiltIn reports whether every app has a list of this name.
func IsBuiltIn(name string) bool { return name == spec.BlockList || name == spec.AllowList }

// BuiltInSpec returns the declaration of a built-in list.
func BuiltInSpec(name string) *appv1.ListSpec {
	return &appv1.ListSpec{Name: name, Columns: []*appv1.Field{{Name: "until", Type: appv1.Type_TYPE_TIME}}}
}

// BuiltInAt returns the built-in lists at a journal time.
func BuiltInAt(s *pb.Lists, now int64) BuiltIn {
	if len(s.GetLists()) > 0 {
		s = migrated(s.Lists)
	}
	return BuiltIn{Table{List: Named(s, spec.BlockList), Now: now}, Table{List: Named(s, spec.AllowList), Now: now}}
}

// Change returns the lists after a change, without the rows that have expired, and the number of changed keys.
func (b BuiltIn) Change(e *pb.ChangeLists) (_ BuiltIn, changed int) {
	block, inBlock := b.Block.withRows(spec.BlockList, rowsOf(e, true))
	allow, inAllow := b.Allow.withRows(spec.AllowList, rowsOf(e, false))
	switch { // a key is on at most one list
	case e.Remove:
		changed = inBlock + inAllow
	case e.Blocked:
		changed = inBlock
	default:
		changed = inAllow
	}
	return BuiltIn{block, allow}, changed
}

// Unexpired returns one of the lists without the rows that have expired.
func (b BuiltIn) Unexpired(name string) *pb.NamedList {
	t := b.Block
	if name == spec.AllowList {
		t = b.Allow
	}
	for row := range merge(nil, t.edits(), "") {
		if !t.live(row) {
			l, _ := t.Edit(nil)
			return l
		}
	}
	return t.List
}

// StoreIn puts the result of [BuiltIn.Change] into a state.
func (b BuiltIn) StoreIn(s *pb.Lists) {
	s.Lists = nil
	Put(s, b.Block.List)
	Put(s, b.Allow.List)
}

// Entries yields the rows of both lists.
func (b BuiltIn) Entries() iter.Seq[Entry] {
	return func(yield func(Entry) bool) {
		for _, t := range []Table{b.Block, b.Allow} {
			for row := range t.After("") {
				scope, key, _ := strings.Cut(FormatKey(row.Key), "/")
				if !yield(Entry{scope, key, t.List == b.Block.List, untilOf(row)}) {
					return
				}
			}
		}
	}
}

// Get returns the entry of exactly this key, or else the zero entry.
func (b BuiltIn) Get(scope, key string) (_ Entry, found bool) {
	for _, t := range []Table{b.Block, b.Allow} {
		if row, found := t.get(scopedKey(scope, key)); found {
			return Entry{scope, key, t.List == b.Block.List, untilOf(row)}, true
		}
	}
	return Entry{}, false
}

// CompareEnds orders two values of [Entry.Until].
func CompareEnds(a, b int64) int {
	return cmp.Compare(cmp.Or(a, math.MaxInt64), cmp.Or(b, math.MaxInt64))
}

// Has reports whether an entity or field has rows, which may have expired.
func (b BuiltIn) Has(scope string) bool {
	return slices.Contains(b.Block.List.GetScopes(), scope) || slices.Contains(b.Allow.List.GetScopes(), scope)
}

func (t Table) withRows(name string, rows []Row) (_ Table, changed int) {
	t.List = cmp.Or(t.List, &pb.NamedList{Spec: BuiltInSpec(name)})
	t.List, changed = t.Edit(t.Edits(Sorted(rows)))
	return t, changed
}

// rowsOf returns what a change sets or removes in the block list, or else in the allow list.
func rowsOf(e *pb.ChangeLists, blockList bool) []Row {
	values := ""
	if !e.Remove && e.Blocked == blockList {
		values = valuesUntil(e.Until)
	}
	rows := make([]Row, len(e.Keys))
	for i, key := range e.Keys {
		rows[i] = Row{scopedKey(e.Name, key), values}
	}
	return rows
}

func valuesUntil(until int64) string {
	if until == 0 {
		return "[]"
	}
	return "[" + strconv.FormatInt(until, 10) + "]"
}

func untilOf(row Row) int64 {
	until, _ := strconv.ParseInt(cmp.Or(row.Values[1:len(row.Values)-1], "0"), 10, 64) // valuesUntil wrote it
	return until
}

// scopesOf relies on both separators sorting before every character of a name.
func scopesOf(rows []Row) (scopes []string) {
	for _, row := range rows {
		scope := row.Key[:strings.IndexAny(row.Key, "/"+rangeMark)]
		if len(scopes) == 0 || scopes[len(scopes)-1] != scope {
			scopes = append(scopes, strings.Clone(scope))
		}
	}
	return scopes
}
