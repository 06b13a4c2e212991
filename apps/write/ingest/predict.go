package ingest

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/eval"
	"github.com/granary-dev/granary/grains/app/plan"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// A key that counts outcomes, or labels of the events that were let through, cannot prefetch on its own: its samples
// depend on decisions. For a busy one, this node decides the events in order on copies of all their keys. The owners
// still make the real decisions, from the same values.

const (
	// A prediction takes about as long as predictionWaves, and one more for each eventsPerWave.
	predictionWaves, eventsPerWave = 2, 100
	// maxStatesBytes ends a response, and maxPredictedBytes bounds the states of a prediction.
	maxStatesBytes, maxPredictedBytes = 512 << 10, 64 << 20
)

// statesMethod returns the states of the first keys.
var statesMethod = shardcall.NewPeek("granary.entity.v1/States",
	func(p actors.Peeker, req *pb.InspectRequest) (*pb.PrefetchResponse, error) {
		res := &pb.PrefetchResponse{}
		for i, size := 0, 0; i < len(req.Keys) && size < maxStatesBytes; i++ {
			state, _, _, err := p.State(app.EntityKind, req.Keys[i])
			if err != nil {
				return nil, err
			}
			encoded, _ := state.(*pb.Entity).MarshalVT() // it cannot fail
			res.Values, size = append(res.Values, encoded), size+len(encoded)
		}
		return res, nil
	})

// predictor has what the predictions of a run share.
type predictor struct {
	lists  *plan.Lists
	models map[*plan.Decider][]*pb.Model
	row    eval.Row
}

// keyCopy is a key's state after the first applied samples of its timeline.
type keyCopy struct {
	*timeline
	state   *pb.Entity
	applied int
}

func (s *schedule) isWorthPredicting(steps []*step) bool {
	cost, decided := predictionWaves+len(steps)/eventsPerWave, false
	for a := range accessesOf(steps) {
		isLine := a.event != a.step.batch.routed
		if a.reads && (isLine || a.event.Decider.NeedsID() && a.event.ID(a.row) == "") {
			return false
		}
		decided = decided || a.write == writesDecision && !a.own
	}
	if !decided {
		return false
	}
	with, without := s.options, s.options
	with.predicted, without.predicted = true, false
	n := len(inWaves(steps, without))
	return n > cost+1 && n > cost+len(inWaves(steps, with))
}

// predictWaves returns waves whose spans have their values already.
func (s *schedule) predictWaves(ctx context.Context, steps []*step, options waveOptions) (_ []wave, err error) {
	defer recoverCorruption(&err)
	copies, err := s.copyKeys(ctx, steps)
	if err == nil {
		err = s.startReplays(ctx, steps)
	}
	now := s.service.Apps.Now().UnixMicro()
	for i := 0; i < len(steps) && err == nil; i++ {
		err = s.predict(ctx, steps[i], copies, now)
	}
	if err != nil {
		return nil, err
	}
	all, needed := inWaves(steps, options), map[string]bool{}
	for i := range all {
		for _, span := range all[i].spans {
			needed[span.key] = true
		}
		all[i].spans = nil
	}
	for a := range accessesOf(steps) {
		if !needed[a.key] { // a read also sees concurrent calls
			a.values = nil
		}
	}
	return all, nil
}

// copyKeys reads the keys whose features some steps need.
func (s *schedule) copyKeys(ctx context.Context, steps []*step) (map[string]*keyCopy, error) {
	g, copies, unread := s.service.Grains, map[string]*keyCopy{}, map[uint64][]string{}
	for a := range accessesOf(steps) {
		if a.reads && copies[a.key] == nil {
			shard := g.Table().Shard("", app.EntityKind, a.key)
			copies[a.key], unread[shard] = &keyCopy{}, append(unread[shard], a.key)
		}
	}
	for size := 0; len(unread) > 0; {
		requests := map[uint64]*pb.InspectRequest{}
		for shard, keys := range unread {
			requests[shard] = &pb.InspectRequest{Keys: keys[:min(len(keys), shardcall.PeekKeys)]}
		}
		responses, err := statesMethod.OnShards(ctx, g.Caller, requests)
		if err != nil {
			return nil, err
		}
		for shard, res := range responses {
			for i, encoded := range res.Values {
				key := unread[shard][i]
				copies[key].state, err = s.decodeState(key, encoded)
				size += len(encoded)
				if err != nil || size > maxPredictedBytes {
					return nil, cmp.Or(err, errTooManyValues)
				}
			}
			unread[shard] = unread[shard][len(res.Values):]
		}
		maps.DeleteFunc(unread, func(_ uint64, keys []string) bool { return len(keys) == 0 })
	}
	return copies, nil
}

func (s *schedule) decodeState(key string, encoded []byte) (*pb.Entity, error) {
	state := &pb.Entity{}
	err := state.UnmarshalVT(encoded)
	if err == nil {
		err = aggregate.Unpack(state)
	}
	_, entity, _ := plan.SplitKey(key)
	if layout := s.loaded.Layout(entity); err == nil && layout.GetRevision() > state.Layout.GetRevision() {
		aggregate.SetLayout(state, layout)
	}
	return state, err
}

// predict sets the values and the samples of a step's accesses.
func (s *schedule) predict(ctx context.Context, e *step, copies map[string]*keyCopy, now int64) error {
	for _, a := range e.accesses {
		c := copies[a.key]
		if c == nil {
			continue
		}
		if c.timeline == nil {
			c.timeline = s.timelineFrom(a)
		}
		c.advance(a)
		if a.reads {
			c.read(a, now)
			s.replayIfLate(ctx, a, c.samples)
		}
	}
	fact, err := s.predictFact(ctx, e, cmp.Or(e.time(), now))
	for _, a := range e.accesses {
		if a.write == writesDecision {
			a.sample(fact, now)
		} else if a.write == writesSamples && a.at == 0 {
			a.sample(plan.Fact{}, now)
		}
		if c := copies[a.key]; c != nil {
			c.samples = append(c.samples, a.samples)
		}
	}
	return err
}

func (c *keyCopy) read(a *access, now int64) {
	for ; c.applied < len(c.samples); c.applied++ {
		aggregate.Change(c.state, false, nil, c.samples[c.applied], nil)
	}
	at := a.at
	if at == 0 { // another node's clock may be ahead
		at = max(now, min(aggregate.Newest(c.state), now+app.MaxAge.Microseconds()))
	}
	a.values = eval.AppendFeatures(nil, c.state, a.target.QueriesFor(false), at, eval.Live)
}

func (s *schedule) predictFact(ctx context.Context, e *step, at int64) (plan.Fact, error) {
	if !slices.ContainsFunc(e.accesses, func(a *access) bool { return a.write == writesDecision }) {
		return plan.Fact{}, nil
	}
	p, event := &s.predictor, e.batch.routed
	err := s.loadInputs(ctx, event.Decider)
	if err != nil {
		return plan.Fact{}, err
	}
	p.row.Reset(event, event.WithTime(e.row, at))
	p.row.Assemble(event, event.AppendGrainKeys(nil, e.row), e, p.lists)
	decision := event.Decider.Decide(plan.Input{ID: event.ID(e.row), Row: p.row.Values, Precisions: p.row.Precisions,
		Models: p.models[event.Decider], Lists: p.lists, Owner: e.event().Key})
	return plan.FactOf(nil, decision, event.EncodeValues(p.row.Values, p.row.Precisions)), nil
}

func (s *schedule) loadInputs(ctx context.Context, d *plan.Decider) (err error) {
	p := &s.predictor
	if p.lists == nil {
		p.models = map[*plan.Decider][]*pb.Model{}
		p.lists, err = s.service.Lists.Read(ctx, s.loaded.DecisionLists)
	}
	if err == nil && p.models[d] == nil {
		p.models[d], err = s.service.Apps.Models(ctx, d)
	}
	return err
}

// Read implements [eval.Store] with the step's values.
func (s *step) Read(_ *plan.Target, key string, features eval.Row) {
	i := slices.IndexFunc(s.accesses, func(a *access) bool { return a.key == key })
	features.Decode(s.accesses[i].values)
}
