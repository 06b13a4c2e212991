package lives_test

import (
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"time"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	model "github.com/granary-dev/granary/test/lives"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// readings has the values of a row by name.
type readings map[string]model.Reading

func (r readings) get(name string) model.Reading {
	reading, ok := r[name]
	if !ok {
		diverge("row", "%s is missing", name)
	}
	return reading
}

func readingsOf(names []string, row *appv1.FeatureRow) readings {
	all := readings{}
	for i, name := range names {
		reading := model.Reading{Approximate: slices.Contains(row.Approximate, uint32(i)),
			Incomplete: slices.Contains(row.Incomplete, uint32(i))}
		switch v := row.Values[i].Kind.(type) {
		case *appv1.Value_IntValue:
			reading.Value = float64(v.IntValue)
		case *appv1.Value_DoubleValue:
			reading.Value = v.DoubleValue
		case *appv1.Value_StringValue:
			reading.Value = v.StringValue
		}
		all[name] = reading
	}
	return all
}

func decisionOf(a *model.App, outcome string, row readings) model.Decision {
	d := model.Decision{Outcome: outcome, Saw: map[model.Column]model.Reading{}}
	for name, column := range sorted(a.Columns()) {
		d.Saw[column] = row.get(name)
	}
	return d
}

func (r *run) checkDecision(reader string, a *model.App, p model.Event, route model.Route, d model.Decision) {
	for name, column := range sorted(a.Columns()) {
		if d.Saw[column].Incomplete && r.model.TooLate(column, p, route) {
			r.counts["left out as incomplete in a late decision: "+string(route)]++
			continue
		}
		r.compareFeature(reader, name+" of "+p.ID, column.Definition, p.Keys[column.KeyField], d.Saw[column],
			r.model.Decision(column, p, route))
	}
	spent := d.Saw[a.Column(a.Spent())].Value
	r.compare(reader, "the outcome of "+p.ID, d.Outcome, model.Exactly(r.model.Decide(a, p, spent)))
}

func (r *run) checkPreview(p model.Event) {
	p.At = min(p.At, r.clock().Truncate(time.Second))
	res := must(r.apps().PreviewEvent(r.ctx, &appv1.PreviewEventRequest{App: "a", Event: "pay", Json: p.JSON()}))
	a := r.version(res.Version)
	r.checkDecision("preview", a, p, model.Live, decisionOf(a, res.Decision.Outcome, readingsOf(res.Features, res.Row)))
	if a.Stops {
		r.checkRefused(p, `"Cents":`)
	}
	if a.Stops && a.Budget > 0 {
		r.checkRefused(p, `"cents":-`)
	}
}

// checkRefused sends a payment whose amount starts differently, which a stopping rule must not let through.
func (r *run) checkRefused(p model.Event, start string) {
	req := newRequest(p)
	req.Events[0] = strings.Replace(req.Events[0], `"cents":`, start, 1)
	_, err := r.apps().SendEvents(r.ctx, req)
	r.compare("refusal", "the code for "+start, status.Code(err), model.Exactly(codes.InvalidArgument))
}

func (r *run) checkReads(past time.Duration) {
	for _, entity := range model.Entities {
		if len(r.app().FeaturesOf(entity)) > 0 {
			r.checkRead("read", entity, r.model.Latest()+grid)
			r.checkRead("past read", entity, past)
		}
	}
}

func (r *run) checkRead(reader, entity string, at time.Duration) {
	req := &appv1.GetFeaturesRequest{App: "a", Entity: r.app().Name(entity), Keys: r.keys(entity), At: timestamp(at)}
	res := must(r.apps().GetFeatures(r.ctx, req))
	for i := range req.Keys {
		r.checkKey(reader, entity, i+1, at, readingsOf(res.Features, res.Rows[i]))
	}
}

func (r *run) keys(entity string) (keys []string) {
	for i := range keyCounts[entity] {
		keys = append(keys, model.KeyText(i+1, r.app().Rekeyed[entity]))
	}
	return keys
}

func (r *run) checkKey(reader, entity string, key int, at time.Duration, row readings) {
	a := r.app()
	for _, name := range a.FeaturesOf(entity) {
		d := a.Define(a.Features[name])
		what := fmt.Sprintf("%s of %s %d at %s", name, entity, key, at)
		r.compareFeature(reader, what, d, key, row.get(name), r.model.Read(d, key, at))
	}
}

// sorted yields a map in order, so that a life always ends at the same divergence.
func sorted[V any](m map[string]V) iter.Seq2[string, V] {
	return func(yield func(string, V) bool) {
		for _, key := range slices.Sorted(maps.Keys(m)) {
			if !yield(key, m[key]) {
				return
			}
		}
	}
}
