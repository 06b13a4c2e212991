package export

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/granary-dev/granary/apps/revise/erase/scrub"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/plan"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	entityv1 "github.com/granary-dev/granary/proto/granary/entity/v1"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

// maxLostKeys bounds the manifest. So many rows lose a shop's key, not a person's.
const maxLostKeys = 100_000

// erasures finds the erased keys and texts in what only the copy has: expired rows, and values that the table has lost.
// The cluster has only hashes of them, so it is asked about the ids that the rows would have with those as owners.
type erasures struct {
	app  string
	keys []copiedKey
	// features has the columns that may repeat other events' texts, and fields the other texts of an event.
	features, fields []int
}

// copiedKey is the key of an entity in a row.
type copiedKey struct {
	*plan.Target
	fields []*appv1.Field
	// columns has the index in the copy of each key field.
	columns []int
}

// loadErasures leaves r.erasures empty if the app has had none.
func (r *syncRun) loadErasures(ctx context.Context, table *sqlv1.DescribeSyncResponse) error {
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
	r.erasures.app = name
	for _, t := range event.Targets {
		r.erasures.addKeys(event, t, r.manifest.Columns)
	}
	for i, c := range r.manifest.Columns {
		switch {
		case c.Definition == 0 || c.Type != sqlv1.ColumnType_COLUMN_TYPE_TEXT && c.Type != sqlv1.ColumnType_COLUMN_TYPE_JSON:
		case c.Role == sqlv1.SyncRole_SYNC_ROLE_FIELD && !c.retired():
			r.erasures.fields = append(r.erasures.fields, i)
		default:
			r.erasures.features = append(r.erasures.features, i)
		}
	}
	return nil
}

// addKeys adds the key of a target, and for a simple one the columns that its field had before an edit.
func (x *erasures) addKeys(event *plan.Event, t *plan.Target, columns []syncColumn) {
	key := copiedKey{Target: t, fields: event.Fields}
	for _, field := range t.KeyFields {
		key.columns = append(key.columns, slices.IndexFunc(columns, func(c syncColumn) bool {
			return c.Definition != 0 && !c.retired() && event.ColumnByID(c.Definition) == field
		}))
	}
	if !slices.Contains(key.columns, -1) {
		x.keys = append(x.keys, key)
	}
	for i, c := range columns {
		earlier := fmt.Sprint(event.Fields[t.KeyFields[0]].Name, "_v", c.LastVersion)
		if len(t.KeyFields) == 1 && c.retired() && c.Name == earlier {
			x.keys = append(x.keys, copiedKey{t, event.Fields, []int{i}})
		}
	}
}

// of returns a row's grain key without the app, or "".
func (k copiedKey) of(row *sqlv1.Row) string {
	values := make(plan.Row, len(k.fields))
	for i, field := range k.KeyFields {
		values[field] = keyValue(row.Values[k.columns[i]], k.fields[field].Type)
	}
	_, key, _ := strings.Cut(k.GrainKey(values), "/")
	return key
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

// editTexts passes the texts of some columns to erases, and removes those for which it returns true.
func (r *syncRun) editTexts(row *sqlv1.Row, columns []int, erases func(string) bool) {
	for _, i := range columns {
		switch text := row.Values[i].GetText(); {
		case text == "":
		case r.manifest.Columns[i].Type == sqlv1.ColumnType_COLUMN_TYPE_JSON:
			row.Values[i] = textValue(scrub.WithoutTexts(text, erases))
		case erases(text):
			row.Values[i] = &sqlv1.Value{}
		}
	}
}

// question is some ids for one row, of which the cluster says whether they are removed.
type question struct {
	arrived int64
	ids     []string
}

func (q *question) ofKey(key string) string {
	return fmt.Sprintf("%d/0/%s", q.arrived, (&url.URL{Path: key}).EscapedPath())
}

func (q *question) ofText(text string) string {
	return fmt.Sprintf("%d/0/#%016x", q.arrived, app.ErasedTextHash(text))
}

// ask returns the question about some keys and columns of a row.
func (r *syncRun) ask(row *sqlv1.Row, keys []copiedKey, columns []int) *question {
	q := &question{arrived: journalTime(row.Values[r.layout.id].GetText())}
	for _, k := range keys {
		if key := k.of(row); key != "" {
			q.ids = append(q.ids, q.ofKey(key))
		}
	}
	r.editTexts(row, columns, func(text string) bool {
		q.ids = append(q.ids, q.ofText(text))
		return false
	})
	return q
}

// fatalIDs returns those that are removed if an expired row names an erased person, or labels an erased event.
func (r *syncRun) fatalIDs(q *question, row *sqlv1.Row) (ids []string) {
	for _, k := range r.erasures.keys {
		if key := k.of(row); key != "" && !r.namesAnother(k, row) {
			ids = append(ids, q.ofKey(app.PersonKey(key)))
		}
	}
	for _, hash := range r.manifest.LostKeys[row.Values[r.layout.id].GetText()] {
		ids = append(ids, fmt.Sprintf("%d/0/#%s", q.arrived, hash))
	}
	if column := r.layout.labelledOwner; column >= 0 && row.Values[column].GetKind() != nil {
		ids = append(ids, fmt.Sprintf("%d/0/%s", q.arrived, row.Values[column].GetText()))
	}
	return ids
}

// noteLostKeys lets a later erasure of a person find a row that has lost the key.
func (m *merger) noteLostKeys(row, old *sqlv1.Row) {
	for _, k := range m.erasures.keys {
		key, id := k.of(old), m.idOf(row)
		if key == "" || k.of(row) != "" || m.namesAnother(k, old) || len(m.manifest.LostKeys) >= maxLostKeys {
			continue
		}
		if m.manifest.LostKeys == nil {
			m.manifest.LostKeys = map[string][]string{}
		}
		hash := fmt.Sprintf("%016x", app.KeyHash(app.PersonKey(m.erasures.app+"/"+key)))
		if !slices.Contains(m.manifest.LostKeys[id], hash) {
			m.manifest.LostKeys[id] = append(m.manifest.LostKeys[id], hash)
		}
	}
}

// namesAnother reports whether a row is also that of another key of the entity, as a transfer is.
func (r *syncRun) namesAnother(k copiedKey, row *sqlv1.Row) bool {
	return slices.ContainsFunc(r.erasures.keys, func(other copiedKey) bool {
		return other.Entity == k.Entity && other.of(row) != "" && other.of(row) != k.of(row)
	})
}

// addExpired keeps what no erasure has removed of a row that only the copy has.
func (m *merger) addExpired(ctx context.Context, old *copiedRow) error {
	x := &m.erasures
	q := m.ask(old.Row, x.keys, slices.Concat(x.features, x.fields))
	fatal := m.fatalIDs(q, old.Row)
	return m.keyChecker.add(ctx, append(q.ids, fatal...), rowBytes(old.Row), func(removed map[string]bool) error {
		if slices.ContainsFunc(fatal, func(id string) bool { return removed[id] }) {
			m.report.RemovedRows++
			return nil
		}
		columns, before := x.features, &sqlv1.Row{Values: slices.Clone(old.Values)}
		if removeKeys(old.Row, x.keys, func(key string) bool { return removed[q.ofKey(key)] }) {
			columns = slices.Concat(columns, x.fields) // in other rows, a field has that event's own text
			m.noteLostKeys(old.Row, before)
		}
		m.editTexts(old.Row, columns, func(text string) bool { return removed[q.ofText(text)] })
		return m.emit(old.Row, old.moved)
	})
}

// addRestored adds a row of the table, without the erased ones among the values that it has taken from its copy.
func (m *merger) addRestored(ctx context.Context, row *copiedRow, old *sqlv1.Row) error {
	m.noteLostKeys(row.Row, old)
	isNew := func(column int) bool { return row.Values[column] != old.Values[column] }
	columns := slices.DeleteFunc(slices.Clone(m.erasures.features), isNew)
	keys := slices.DeleteFunc(slices.Clone(m.erasures.keys), func(k copiedKey) bool { return isNew(k.columns[0]) })
	q := m.ask(row.Row, keys, columns)
	return m.keyChecker.add(ctx, q.ids, rowBytes(row.Row), func(removed map[string]bool) error {
		removeKeys(row.Row, keys, func(key string) bool { return removed[q.ofKey(key)] })
		m.editTexts(row.Row, columns, func(text string) bool { return removed[q.ofText(text)] })
		return m.emit(row.Row, row.moved)
	})
}

// removeKeys reports whether a row had a deleted key. A key that contains a shorter one loses only that if it is
// deleted too, and keeps it otherwise.
func removeKeys(row *sqlv1.Row, keys []copiedKey, isDeleted func(string) bool) bool {
	var lost []int
	for _, k := range keys {
		if k.of(row) == "" || !isDeleted(k.of(row)) {
			continue
		}
		columns := slices.Clone(k.columns)
		for _, part := range keys {
			isOutside := func(column int) bool { return !slices.Contains(k.columns, column) }
			if len(part.columns) < len(k.columns) && !slices.ContainsFunc(part.columns, isOutside) {
				columns = slices.DeleteFunc(columns, func(column int) bool {
					return slices.Contains(part.columns, column) || isDeleted(part.of(row))
				})
			}
		}
		lost = append(lost, columns...)
	}
	for _, column := range lost {
		row.Values[column] = &sqlv1.Value{}
	}
	return len(lost) > 0
}

// selectErased marks a day if it has an erased row, or one with an erased key or text.
func (r *syncRun) selectErased(ctx context.Context, d *syncDay, c *removalChecker) error {
	f, err := openStored(ctx, r.store, d.file.object)
	if err != nil {
		return err
	}
	read := append([]int{r.layout.id}, r.erasures.features...)
	if r.layout.labelledOwner >= 0 {
		read = append(read, r.layout.labelledOwner)
	}
	for _, k := range r.erasures.keys {
		read = append(read, k.columns...)
	}
	slices.Sort(read)
	read = slices.Compact(read)
	var names []string
	for _, column := range read {
		names = append(names, r.layout.columns[column].name)
	}
	whole := &sqlv1.Row{Values: make([]*sqlv1.Value, len(r.layout.columns))}
	return f.each(names, func(row *sqlv1.Row) error {
		for i, column := range read {
			whole.Values[column] = row.Values[i]
		}
		q := r.ask(whole, r.erasures.keys, r.erasures.features)
		ids := slices.Concat(q.ids, r.fatalIDs(q, whole), []string{whole.Values[r.layout.id].GetText()})
		return c.add(ctx, ids, 0, func(removed map[string]bool) error {
			if slices.ContainsFunc(ids, func(id string) bool { return removed[id] }) {
				d.merged = &mergedDay{}
			}
			return nil
		})
	})
}
