package itemcheck

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/internal/problem"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// Period is the interval of [Recent.Check].
const Period = 5 * time.Second

const (
	unknownCondition = "app_items_unknown"
	// A field is judged by its latest maxKeys, once it has minKeys.
	minKeys, maxKeys = 20, 100
	// maxKeyBytes exceeds the length of any valid key.
	maxKeyBytes = 1024
	// After these numbers of checks without an event, a field's problem ends, and its keys are dropped.
	reportedChecks = int(time.Hour / Period)
	keptChecks     = 24 * reportedChecks
)

// Recent has the items of the latest events that one node has received. Its zero value is ready, and it is safe for
// concurrent use.
type Recent struct {
	mu     sync.Mutex
	fields map[fieldName]*recentKeys
}

type fieldName struct{ app, event, field string }

func (n fieldName) String() string { return n.app + "/" + n.event + "/" + n.field }

type recentKeys struct {
	// ring has copies, because a key would keep its whole request in memory.
	ring [maxKeys][]byte
	// imports has the id of each key's import, or "".
	imports [maxKeys]string
	// added counts all keys, and quiet the checks since the latest.
	added, quiet int
	// passed says that the last check has found no problem. Only Check uses it.
	passed bool
}

// Add takes any valid event.
func (r *Recent) Add(app, importID string, e *plan.Event, row plan.Row) {
	if len(e.ItemFields) == 0 {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.fields == nil {
		r.fields = map[fieldName]*recentKeys{}
	}
	for _, f := range e.ItemFields {
		name := fieldName{app, e.Name, f.Name}
		keys := r.fields[name]
		if keys == nil {
			keys = &recentKeys{}
			r.fields[name] = keys
		}
		keys.add(f.Key(row, keys.added), importID)
	}
}

func (k *recentKeys) add(key, importID string) {
	if key == "" {
		return
	}
	slot := &k.ring[k.added%maxKeys]
	*slot = append((*slot)[:0], key[:min(len(key), maxKeyBytes)]...)
	k.imports[k.added%maxKeys] = strings.Clone(importID)
	k.added++
	k.quiet = 0
}

// dueField is a field to check, with a copy of its keys.
type dueField struct {
	fieldName
	state   *recentKeys
	keys    []string
	imports [maxKeys]string
}

// advance starts a period. A field with a problem is due without new events, because a feed may bring its items.
func (r *Recent) advance(board *problem.Board) (due []dueField) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for name, k := range r.fields {
		k.quiet++
		switch {
		case k.quiet > keptChecks:
			delete(r.fields, name)
		case k.quiet > reportedChecks:
			board.Clear(unknownCondition, name.String())
		case k.added >= minKeys && (k.quiet == 1 || !k.passed):
			f := dueField{fieldName: name, state: k, imports: k.imports}
			for _, key := range k.ring[:min(k.added, maxKeys)] {
				f.keys = append(f.keys, string(key))
			}
			due = append(due, f)
		}
	}
	return due
}

// Check reports each field with a large share of unknown items. A field that cannot be checked keeps its last result.
// The version of a checker is nil if its app does not exist. Calls must not overlap.
func (r *Recent) Check(ctx context.Context, board *problem.Board, open func(app string) (Checker, error)) {
	for _, f := range r.advance(board) {
		f.state.passed = false
		checker, err := open(f.app)
		if err != nil {
			continue
		}
		m, err := f.match(ctx, checker)
		switch {
		case err != nil:
		case IsLarge(m):
			board.Set(problem.Problem{Condition: unknownCondition, Subject: f.String(),
				Message: fmt.Sprintf("app %s: in %d of the last %d %s events on this node, %s names an item that is not in "+
					"the catalogue", f.app, m.Unknown, m.Events, f.event, f.field),
				Remedy: "import the catalogue by the keys that the events have, choosing its column with --map; " +
					"or import the events with --skus, which maps SKUs to products"})
		default:
			f.state.passed = true
			board.Clear(unknownCondition, f.String())
		}
	}
}

// match counts nothing for a field that an edit has removed, or that an undo has left with few keys.
func (f dueField) match(ctx context.Context, checker Checker) (*appv1.ItemMatch, error) {
	e := checker.Version.Event(f.event)
	if e == nil || spec.Index(e.ItemFields, f.field) < 0 {
		return &appv1.ItemMatch{}, nil
	}
	var keys []string
	undone := map[string]bool{"": false}
	for i, key := range f.keys {
		id := f.imports[i]
		if _, known := undone[id]; !known {
			undone[id] = checker.IsUndone(ctx, id)
		}
		if !undone[id] {
			keys = append(keys, key)
		}
	}
	if len(keys) < minKeys {
		return &appv1.ItemMatch{}, nil
	}
	return checker.match(ctx, spec.Find(e.ItemFields, f.field), keys)
}
