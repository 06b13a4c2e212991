package appload

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/granary-dev/granary/dataset"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// Row is a valid event of a user's file.
type Row struct {
	Event, JSON string
	// Time is zero if the file has no times.
	Time time.Time
}

// replay repeats the rows of some files. Each pass has new ids, and equal ids stay equal within it.
type replay struct {
	rows, catalogue []*replayed
	sent            int
	// numbers has every id, alias and reference of the files.
	numbers map[string]int
	// renamed has the indexes of the fields with those values.
	renamed map[*eventType][]int
	// idType is an integer if any of those fields is, because a string can hold an integer too.
	idType appv1.Type
}

type replayed struct {
	kind *eventType
	json string
	// position orders the rows of all files.
	position float64
	// names are the id and the aliases that it has or gives, and references the events that it names.
	names, references []typedName
	unmatched         uint64
}

type typedName struct {
	of *eventType
	id string
}

func (f *Feed) newReplay() (*replay, error) {
	r := &replay{numbers: map[string]int{}, renamed: f.idFields(), idType: appv1.Type_TYPE_STRING}
	for t, fields := range r.renamed {
		for _, i := range fields {
			if t.fields[i].Type == appv1.Type_TYPE_INT {
				r.idType = appv1.Type_TYPE_INT
			}
		}
	}
	untimed := slices.ContainsFunc(f.o.Replay, func(file []Row) bool {
		return len(file) > 0 && file[0].Time.IsZero() && !spec.Find(f.spec.Events, file[0].Event).GetReplaces()
	})
	for _, file := range f.o.Replay {
		for i, row := range file {
			next, err := r.read(spec.Find(f.types, row.Event), row)
			if err != nil {
				return nil, err
			}
			next.position = float64(row.Time.UnixMicro())
			if untimed {
				next.position = (float64(i) + 0.5) / float64(len(file))
			}
			if next.kind.Replaces {
				r.catalogue = append(r.catalogue, next)
			} else {
				r.rows = append(r.rows, next)
			}
		}
	}
	if len(r.rows) == 0 {
		r.rows, r.catalogue = r.catalogue, nil
	}
	if len(r.rows) == 0 {
		return nil, errors.New("--from: there is no event to replay")
	}
	r.order()
	return r, nil
}

// idFields returns the ids, aliases and references of each type of event, and the fields that are the same part of an
// entity's key as one of those.
func (f *Feed) idFields() map[*eventType][]int {
	type keyPart struct {
		*entity
		index int
	}
	fields, parts := map[*eventType][]int{}, map[keyPart]bool{}
	for _, t := range f.types {
		for i, field := range t.fields {
			if i == t.id || field.isAlias || slices.ContainsFunc(t.references, func(r *reference) bool { return r.field == i }) {
				fields[t] = append(fields[t], i)
			}
		}
		for _, target := range t.targets {
			for n, i := range target.key {
				part := keyPart{target.entity, n}
				parts[part] = parts[part] || slices.Contains(fields[t], i)
			}
		}
	}
	for _, t := range f.types {
		for _, target := range t.targets {
			for n, i := range target.key {
				if parts[keyPart{target.entity, n}] && !slices.Contains(fields[t], i) {
					fields[t] = append(fields[t], i)
				}
			}
		}
	}
	return fields
}

func (r *replay) read(t *eventType, from Row) (*replayed, error) {
	if t == nil {
		return nil, fmt.Errorf("--from: the app's active version takes no %s events", from.Event)
	}
	next, row := &replayed{kind: t, json: from.JSON}, t.reader.Read(from.JSON)
	if t.time >= 0 && t.fields[t.time].Value != "" {
		return nil, fmt.Errorf("--from: %s.%s is computed, so it cannot get a new time", t.Name, t.Time)
	}
	for _, i := range r.renamed[t] {
		if t.fields[i].Value != "" {
			return nil, fmt.Errorf("--from: %s.%s is computed, so it cannot get a new id", t.Name, t.fields[i].Name)
		}
		if row[i] != nil && r.numbers[plan.KeyText(row[i])] == 0 {
			r.numbers[plan.KeyText(row[i])] = len(r.numbers) + 1
		}
	}
	add := func(to *[]typedName, of *eventType, field int) {
		if field >= 0 && row[field] != nil {
			*to = append(*to, typedName{of, plan.KeyText(row[field])})
		}
	}
	add(&next.names, t, t.id)
	if t.ranker != nil {
		add(&next.names, t.ranker.shown, t.id)
	}
	for _, c := range t.claims {
		add(&next.names, c.of, c.field)
	}
	for _, reference := range t.references {
		add(&next.references, reference.of, reference.field)
	}
	return next, nil
}

// order merges the files, and moves a row after those that it names.
func (r *replay) order() {
	named := map[typedName]*replayed{}
	for _, row := range slices.Backward(r.rows) {
		for _, n := range row.names {
			named[n] = row
		}
	}
	for range 2 { // a label may name an alias, whose claim names an id
		for _, row := range r.rows {
			row.unmatched = 0
			for _, n := range row.references {
				if other := named[n]; other != nil {
					row.position = max(row.position, math.Nextafter(other.position, math.Inf(1)))
				} else {
					row.unmatched++
				}
			}
		}
	}
	slices.SortStableFunc(r.rows, func(a, b *replayed) int { return cmp.Compare(a.position, b.position) })
}

// passes counts the times that one run went through the files, rounded up.
func (r *replay) passes(t *Traffic) int {
	sent := 0
	for _, n := range t.Events {
		sent += int(n)
	}
	return (sent + len(r.rows) - 1) / len(r.rows)
}

func (f *Feed) completeReplayed(e *Event) {
	r := f.replay
	row := r.rows[r.sent%len(r.rows)]
	f.renew(e, row, r.sent/len(r.rows))
	r.sent++
	f.traffic.References += uint64(len(row.references))
	f.traffic.Unmatched += row.unmatched
}

// renew makes an event of a row, with the ids of a pass. All its times move as far as the event time does.
func (f *Feed) renew(e *Event, from *replayed, pass int) {
	r, t := f.replay, from.kind
	e.kind, e.text, e.row = t, from.json, t.reader.Read(from.json)
	set := func(i int, text string) {
		e.text = dataset.WithValue(e.text, spec.Paths(t.Fields[i])[0], text)
	}
	for _, i := range r.renamed[t] {
		if e.row[i] == nil {
			continue
		}
		id := fmt.Sprint(f.unique(r.idType, int64(pass*len(r.numbers)+r.numbers[plan.KeyText(e.row[i])])))
		e.setKey(i, id)
		if t.Fields[i].Type == appv1.Type_TYPE_STRING {
			id = strconv.Quote(id)
		}
		set(i, id)
	}
	if t.time < 0 || e.row[t.time] == nil { // it takes the time of its arrival
		return
	}
	shift := max(f.clock, time.Now().UnixMicro()) - e.row[t.time].(time.Time).UnixMicro()
	for i, value := range e.row {
		old, isTime := value.(time.Time)
		if moved := time.UnixMicro(old.UnixMicro() + shift).UTC(); isTime && t.Fields[i].Value == "" && moved.Year() <= 9999 {
			set(i, strconv.Quote(moved.Format(time.RFC3339Nano)))
		}
	}
}
