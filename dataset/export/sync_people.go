package export

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/plan"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	entityv1 "github.com/granary-dev/granary/proto/granary/entity/v1"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

// people finds the erased keys that expired rows name. The cluster has only hashes of those keys, so it is asked about
// the ids that the rows would have if those keys owned them.
type people struct {
	// targets are the entities that may be people, and columns has the index in the copy of each of their key fields.
	targets []*plan.Target
	columns map[int]int
	fields  []*appv1.Field
	// since is the time from which the copy does not yet reflect erasures.
	since int64
}

// loadPeople leaves r.people empty if the app has had no erasure.
func (r *syncRun) loadPeople(ctx context.Context, table *sqlv1.DescribeSyncResponse) error {
	if table.LastErasure == 0 {
		return nil
	}
	_, source, _ := strings.Cut(table.Table, ":")
	name, eventName, _ := strings.Cut(source, "/")
	declared, err := r.ActiveSpec(ctx, name)
	if err != nil {
		return err
	}
	version, err := plan.Compile(plan.Resolve(&entityv1.App{}, declared, 1).Version)
	if err != nil {
		return err
	}
	event := version.Event(eventName)
	if event == nil {
		return errAppChanged
	}
	r.people = people{columns: map[int]int{}, fields: event.Fields, since: r.manifest.LastErasure + 1}
	for i, c := range table.Columns {
		if c.Definition != 0 {
			r.people.columns[event.ColumnByID(c.Definition)] = i
		}
	}
	for _, t := range event.Targets {
		if t.StaleMicros == 0 && !version.IsItem(t.Entity) {
			r.people.targets = append(r.people.targets, t)
		}
	}
	return nil
}

// keysOf returns a row's grain key for each target, without the app, or "".
func (p *people) keysOf(row *sqlv1.Row) (keys []string) {
	fields := make(plan.Row, len(p.fields))
	for _, t := range p.targets {
		for _, i := range t.KeyFields {
			if column, found := p.columns[i]; found {
				fields[i] = keyValue(row.Values[column], p.fields[i].Type)
			}
		}
		_, key, _ := strings.Cut(t.GrainKey(fields), "/")
		keys = append(keys, key)
	}
	return keys
}

func keyValue(v *sqlv1.Value, t appv1.Type) any {
	switch {
	case v.GetKind() == nil:
		return nil
	case t == appv1.Type_TYPE_BOOL:
		return v.GetInteger() != 0
	case t == appv1.Type_TYPE_INT:
		return v.GetInteger()
	}
	return v.GetText()
}

// idsOf returns two ids for each target. The first is removed if the row's key was erased as a person's, and the second
// if it was deleted in any way since the last run.
func (p *people) idsOf(id string, row *sqlv1.Row) (ids []string) {
	arrived := journalTime(id)
	for _, key := range p.keysOf(row) {
		ids = append(ids, rowID(arrived, app.PersonKey(key)), rowID(max(arrived, p.since), key))
	}
	return ids
}

func rowID(arrived int64, owner string) string {
	return fmt.Sprintf("%d/0/%s", arrived, (&url.URL{Path: owner}).EscapedPath())
}

// erasableIDs returns [people.idsOf], and then any id that is removed if the event that the row labels was erased.
func (r *syncRun) erasableIDs(id string, row *sqlv1.Row) []string {
	ids, column := r.people.idsOf(id, row), r.layout.labelledOwner
	if column < 0 || row.Values[column].GetKind() == nil {
		return ids
	}
	return append(ids, fmt.Sprintf("%d/0/%s", journalTime(id), row.Values[column].GetText()))
}

// addExpired keeps a row unless it names an erased person, or labels an erased event.
func (m *merger) addExpired(ctx context.Context, old *copiedRow) error {
	ids := m.erasableIDs(m.idOf(old.Row), old.Row)
	return m.keyChecker.add(ctx, ids, rowBytes(old.Row), func(removed []bool) error {
		if slices.Contains(removed[2*len(m.people.targets):], true) {
			m.report.RemovedRows++
			return nil
		}
		kept := m.report.KeptKeysOf
		for i, t := range m.people.targets {
			if removed[2*i] {
				m.report.RemovedRows++
				return nil
			} else if removed[2*i+1] && !slices.Contains(kept, t.Name) {
				kept = append(kept, t.Name)
			}
		}
		m.report.KeptKeysOf = kept
		return m.emit(old.Row, old.moved)
	})
}

// selectErased marks a day if it has a row of a deleted owner, or one that names a deleted key.
func (r *syncRun) selectErased(ctx context.Context, d *syncDay, c *removalChecker) error {
	f, err := openStored(ctx, r.store, d.file.object)
	if err != nil {
		return err
	}
	read := []int{r.layout.id}
	if r.layout.labelledOwner >= 0 {
		read = append(read, r.layout.labelledOwner)
	}
	for _, t := range r.people.targets {
		for _, field := range t.KeyFields {
			if column, found := r.people.columns[field]; found && !slices.Contains(read, column) {
				read = append(read, column)
			}
		}
	}
	var names []string
	for _, column := range read {
		names = append(names, r.layout.columns[column].name)
	}
	whole := &sqlv1.Row{Values: make([]*sqlv1.Value, len(r.layout.columns))}
	return f.each(names, func(row *sqlv1.Row) error {
		for i, column := range read {
			whole.Values[column] = row.Values[i]
		}
		id := row.Values[0].GetText()
		return c.add(ctx, append(r.erasableIDs(id, whole), id), 0, func(removed []bool) error {
			if slices.Contains(removed, true) {
				d.merged = &mergedDay{}
			}
			return nil
		})
	})
}
