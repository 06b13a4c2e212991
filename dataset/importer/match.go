package importer

import (
	"cmp"
	"context"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/granary-dev/granary/dataset"
	"github.com/granary-dev/granary/dataset/tabular"
	appplan "github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// sampledRows and sampledColumns bound the search for a better column of ids.
const sampledRows, sampledColumns = 200, 256

// AppRows are the rows of a file with their type of event.
type AppRows struct {
	*dataset.Set[dataset.AppEvent]
	Event *appplan.Event
}

// Matcher compares the ids in labels with the events that an app has, or that the same import brings.
type Matcher struct {
	Service appv1.LabelServiceClient
	App     *appv1.App
	Files   []AppRows
}

// Match is the result for one field of a file.
type Match struct {
	// Field has the ids of events of the type Event.
	Field, Event string
	// Labels counts the rows that give a label, and Unmatched those of them that name no event.
	Labels, Unmatched int
	// Line and ID are those of the first unmatched row.
	Line int
	ID   string
	// Column names more events than the field does, or is empty.
	Column string
}

// reference is the labels that name their events by one field.
type reference []*appplan.LabelSource

// idIn returns "" if an event gives none of the labels.
func (r reference) idIn(json string) string {
	for _, source := range r {
		id, label := source.Read(json, 0)
		if label != nil {
			return id
		}
	}
	return ""
}

// references leaves out the labels of rankings, because past lists cannot be imported.
func (m *Matcher) references(event *appplan.Event) (all []reference) {
	newest := cmp.Or(m.App.Pending, m.App.Active).Spec
	for _, source := range event.Gives {
		isRanking := func(r *appv1.RankSpec) bool {
			return r.Name == source.Event || spec.ShownEvent(r.Name) == source.Event
		}
		isSame := func(r reference) bool { return r[0].Event == source.Event && r[0].IDField() == source.IDField() }
		if i := slices.IndexFunc(all, isSame); i >= 0 {
			all[i] = append(all[i], source)
		} else if !slices.ContainsFunc(newest.Rank, isRanking) {
			all = append(all, reference{source})
		}
	}
	return all
}

// Match returns a result for each field by which the rows of a file label other events.
func (m *Matcher) Match(ctx context.Context, rows AppRows) (matches []Match, _ error) {
	for _, r := range m.references(rows.Event) {
		match, err := m.count(ctx, rows, r)
		if err == nil && (match.Unmatched > 0 || match.Labels == 0) {
			match.Column, err = m.BetterColumn(ctx, rows.Table, rows.Event, r[0])
		}
		if err != nil {
			return nil, err
		}
		matches = append(matches, match)
	}
	return matches, nil
}

func (m *Matcher) count(ctx context.Context, rows AppRows, r reference) (Match, error) {
	match := Match{Field: r[0].IDField(), Event: r[0].Event}
	var readErr error
	missing, err := m.missing(ctx, r[0], func(yield func(string) bool) {
		for e, err := range rows.All() {
			readErr = err
			id := r.idIn(e.JSON)
			if err != nil || id != "" && !yield(id) {
				return
			}
		}
	})
	if err != nil || readErr != nil {
		return match, cmp.Or(err, readErr)
	}
	for e, err := range rows.All() {
		if err != nil {
			return match, err
		}
		id := r.idIn(e.JSON)
		if id == "" {
			continue
		}
		match.Labels++
		if !missing.has(id) {
			continue
		}
		match.Unmatched++
		if match.Line == 0 || e.Line < match.Line {
			match.Line, match.ID = e.Line, id
		}
	}
	return match, nil
}

// idSet keeps hashes, because a file may have millions of labels.
type idSet map[uint64]bool

func (s idSet) has(id string) bool { return s[xxhash.Sum64String(id)] }

// missing returns the ids that name no event, even after the import's claims of aliases.
func (m *Matcher) missing(ctx context.Context, label *appplan.LabelSource, ids iter.Seq[string]) (idSet, error) {
	missing, err := m.unknown(ctx, label, ids)
	if err != nil || len(missing) == 0 {
		return missing, err
	}
	claimed, err := m.claims(label.Event, missing)
	if err != nil {
		return nil, err
	}
	unknown, err := m.unknown(ctx, label, maps.Values(claimed))
	for alias, id := range claimed {
		if !unknown.has(id) {
			delete(missing, xxhash.Sum64String(alias))
		}
	}
	return missing, err
}

// claims returns the ids for which the import first claims some aliases of a type of event.
func (m *Matcher) claims(of string, aliases idSet) (map[string]string, error) {
	claimed := map[string]string{}
	for _, f := range m.Files {
		if len(f.Event.Claims) == 0 {
			continue
		}
		for e, err := range f.All() {
			if err != nil {
				return nil, err
			}
			row := f.Event.Read(e.JSON)
			for _, source := range f.Event.Claims {
				alias, id := source.Read(row)
				if source.Of == of && alias != "" && aliases.has(alias) {
					claimed[alias] = cmp.Or(claimed[alias], id)
				}
			}
		}
	}
	return claimed, nil
}

// unknown returns the ids that name neither a stored event nor a row of the import.
func (m *Matcher) unknown(ctx context.Context, label *appplan.LabelSource, ids iter.Seq[string]) (idSet, error) {
	missing := idSet{}
	for batch := range batches(ids, requestEvents) {
		res, err := m.Service.MatchLabels(ctx, &appv1.MatchLabelsRequest{App: m.App.Name, Label: label.Name, Ids: batch})
		if err != nil {
			return nil, err
		}
		for _, i := range res.Unmatched {
			missing[xxhash.Sum64String(batch[i])] = true
		}
	}
	for _, f := range m.Files {
		if f.Event.Name != label.Event || len(missing) == 0 {
			continue
		}
		for e, err := range f.All() {
			if err != nil {
				return nil, err
			}
			delete(missing, xxhash.Sum64String(e.CaseID))
		}
	}
	return missing, nil
}

func batches(values iter.Seq[string], size int) iter.Seq[[]string] {
	return func(yield func([]string) bool) {
		var batch []string
		for value := range values {
			batch = append(batch, value)
			if len(batch) < size {
				continue
			}
			if !yield(batch) {
				return
			}
			batch = nil
		}
		if batch != nil {
			yield(batch)
		}
	}
}

// BetterColumn returns the column whose first rows name the most different events, unless the field already reads it.
func (m *Matcher) BetterColumn(ctx context.Context, t *tabular.Table, event *appplan.Event, label *appplan.LabelSource,
) (string, error) {
	current := t.ColumnOf(label.IDField())
	if current == nil { // the field is computed
		return "", nil
	}
	columns, ownIDs := []*tabular.Column{current}, t.ColumnOf(event.Id)
	for _, name := range t.Header[:min(len(t.Header), sampledColumns)] {
		c := t.Named(name)
		if c == nil || event.Name == label.Event && ownIDs != nil && c.Is(ownIDs) { // each row would name itself
			continue
		}
		columns = append(columns, c)
	}
	samples, err := sampleIDs(t, columns)
	if err != nil {
		return "", err
	}
	missing, err := m.missing(ctx, label, slices.Values(slices.Concat(samples...)))
	if err != nil {
		return "", err
	}
	best := 0
	for i := range samples {
		samples[i] = slices.DeleteFunc(samples[i], missing.has)
		if len(samples[i]) > len(samples[best]) {
			best = i
		}
	}
	if best == 0 {
		return "", nil
	}
	return columns[best].Name, nil
}

// sampleIDs returns the different values of each column in the first rows.
func sampleIDs(t *tabular.Table, columns []*tabular.Column) ([][]string, error) {
	samples, rows := make([][]string, len(columns)), 0
	for r, err := range t.Rows() {
		if err != nil {
			return nil, err
		} else if r.Err != nil || !t.Where.Matches(r) {
			continue
		}
		for i, c := range columns {
			r.Err = nil
			id := r.ID(c, appplan.MaxIDBytes)
			if r.Err == nil && !slices.Contains(samples[i], id) {
				samples[i] = append(samples[i], strings.Clone(id))
			}
		}
		rows++
		if rows == sampledRows {
			break
		}
	}
	return samples, nil
}
