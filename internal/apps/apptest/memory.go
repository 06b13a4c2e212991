package apptest

import (
	"fmt"
	"time"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/kinds/app/eval"
	"github.com/granary-dev/granary/internal/kinds/app/plan"
	"github.com/granary-dev/granary/internal/kinds/app/table"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	treesv1 "github.com/granary-dev/granary/proto/granary/trees/v1"
)

// memory has what the grains of an app would hold. Its times are Unix microseconds.
type memory struct {
	*eval.Memory
	app    *plan.App
	models map[string]*treesv1.Ensemble
	sent   map[eventID]*record
	// cases has the first event of each case key, and verdicts its labels, which may come earlier.
	cases    map[string]*record
	verdicts map[verdictID][]*pb.Label
	// names has the case for which each id or alias stands, and given the labels that were sent for it.
	names map[string]string
	given map[string][]*pb.Label
	lists *plan.Lists
	// listed has the blocked and allowed keys.
	listed pb.Lists
	timers timers
}

type eventID struct{ owner, event, id string }

// record is a stored event.
type record struct {
	response
	event   *pb.Event
	owner   string
	arrived int64
	// adjusted has what its labels have sent.
	adjusted map[adjustmentID][]*pb.Adjustment
}

func newMemory(app *plan.App, models map[string]*treesv1.Ensemble) *memory {
	return &memory{Memory: eval.NewMemory(app), app: app, models: models, sent: map[eventID]*record{},
		cases: map[string]*record{}, verdicts: map[verdictID][]*pb.Label{}, lists: plan.NewLists(), timers: newTimers(),
		names: map[string]string{}, given: map[string][]*pb.Label{}}
}

func (m *memory) get(declared *plan.Entity, key string) (r response) {
	grainKey, err := declared.ParseKey(key)
	if err != nil {
		return response{refusal: err}
	}
	for i, q := range declared.Queries {
		value, _ := plan.Evaluate(m.State(grainKey), q, m.Now)
		r.columns = append(r.columns, plan.Column{Name: declared.Features[i].Name})
		r.row = append(r.row, value)
	}
	return r
}

func (m *memory) send(event *plan.Event, json string, scores map[string]float64) response {
	return m.store(event, json, func(_ *pb.Event, stored *plan.Stored) response { return m.decide(stored, scores) })
}

// store calls respond before a new event counts. A retry gets the first response.
func (m *memory) store(event *plan.Event, json string, respond func(*pb.Event, *plan.Stored) response) response {
	fields, fault := event.Check(json, time.UnixMicro(m.Now))
	if fault != nil {
		return response{refusal: fault}
	}
	if event.StoreDeclared {
		json = plan.OnlyDeclared(json, event)
	}
	id := eventID{event.OwnerKey(fields, 0), event.Name, event.ID(fields)}
	switch earlier := m.sent[id]; {
	case id.id == "" || earlier == nil || m.Now-earlier.arrived > grains.LongIDWindow.Microseconds():
	case event.Equal(earlier.event.Json, json):
		return earlier.response
	default:
		return response{refusal: fmt.Errorf("conflict: an earlier event has the id %q and other values", id.id)}
	}

	r := &record{event: &pb.Event{Type: event.Name, Json: json}, owner: id.owner, arrived: m.Now}
	m.add(r, respond)
	if r.refusal == nil {
		m.sent[id] = r
	}
	return r.response
}

// add runs the turns of a new event and of its lines.
func (m *memory) add(r *record, respond func(*pb.Event, *plan.Stored) response) {
	stored := m.app.Read(r.event, m.Now)
	r.response = respond(r.event, &stored)
	if r.refusal != nil {
		return
	}
	stored.Decision, stored.Values = r.decision, r.values
	m.Update(r.owner, nil)
	for _, d := range stored.Deliveries(0) {
		m.Update(d.Key, d.Update)
	}
	m.joinLabels(r, &stored)
	decide := func(_ *pb.Event, line *plan.Stored) response { return m.decide(line, nil) }
	for _, line := range plan.ExpandLines(stored.LineGroups(0)...) {
		m.add(&record{event: line, owner: r.owner, arrived: m.Now}, decide)
	}
	m.signalTimers(r, &stored)
}

// decide returns only the features for an event that is not decided.
func (m *memory) decide(stored *plan.Stored, scores map[string]float64) response {
	event := stored.Event
	var row eval.Row
	row.Reset(event, stored.Row)
	in := plan.Input{ID: event.ID(stored.Row), Row: row.Values, Precisions: row.Precisions, Lists: m.lists.Fresh()}
	row.Assemble(event, stored.GrainKeys, m.At(stored.Time, nil), in.Lists)
	r := response{columns: event.Columns, row: in.Row}
	if event.Decider == nil {
		return r
	}
	for _, model := range event.Decider.Models {
		in.Models = append(in.Models, m.trained(model, scores))
	}
	r.decision = event.Decider.Decide(in)
	r.values = event.Supply(event.Aggregated, nil, row.Values, row.Precisions)
	return r
}

// trained returns a model without trees for a given score. Otherwise a learnt model is untrained.
func (m *memory) trained(model *plan.Model, scores map[string]float64) *pb.Model {
	imported := m.models[model.Digest]
	if score, given := scores[model.Name]; given {
		return &pb.Model{Trees: &treesv1.Ensemble{Bias: score, Inputs: imported.GetInputs()}}
	} else if imported != nil {
		return &pb.Model{Trees: imported}
	}
	return nil
}

// setListed blocks or allows a key.
func (m *memory) setListed(name, key string, blocked bool) error {
	parse, err := m.app.Active.ListKeyParser(name)
	if err == nil {
		key, err = parse(key)
	}
	if err != nil {
		return err
	}
	key = table.CanonicalKey(key)
	both, _ := table.BuiltInAt(&m.listed, 0).Change(&pb.ChangeLists{Name: name, Keys: []string{key}, Blocked: blocked})
	both.StoreIn(&m.listed)
	m.lists.SetListed(&m.listed)
	return nil
}
