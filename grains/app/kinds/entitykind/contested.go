package entitykind

import (
	"bytes"
	"reflect"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/eval"
	"github.com/granary-dev/granary/grains/app/plan"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// An entity does not know the decisions on the events that it holds. It therefore also returns its features as if none
// and as if all of those counted. If that range can change a decision, the owner postpones the event, and the gateway
// sends it again. An event that cannot be postponed lists those features as incomplete.
//
// Invariant: the decisions are those of the order of the holds. An event waits only for earlier holds, and never counts
// the later ones that have overtaken it.

// contender is the part of a hold that postponed events need.
type contender struct {
	// certain and possible are as in [pb.EvaluateRequest].
	certain, possible []byte
	place             uint64
}

// contest orders the contenders of one entity.
type contest struct {
	lastPlace  uint64
	overtaking []overtaking
}

// overtaking is an event that was stored before an earlier contender.
type overtaking struct {
	place   uint64
	samples []byte
}

func (h hold) contends() bool { return h.contender != nil }

func (h hold) isUndecided() bool { return h.contends() && len(h.contender.possible) > 0 }

func (h *holds) newContender(req *pb.EvaluateRequest) *contender {
	if len(req.Possible) == 0 && (h.contest == nil || !slices.ContainsFunc(h.list, hold.contends)) {
		return nil
	}
	if h.contest == nil {
		h.contest = &contest{}
	}
	h.contest.lastPlace++
	return &contender{slices.Clone(req.Certain), slices.Clone(req.Possible), h.contest.lastPlace}
}

// addRange sets the samples that a held event adds with no decision and with any.
func addRange(req *pb.EvaluateRequest, t *plan.Target, row plan.Row, fact plan.Fact, at int64) {
	var certain, possible aggregate.Builder
	t.Sample(&certain, row, fact.Assuming(plan.Certain), at, 0)
	t.Sample(&possible, row, fact.Assuming(plan.Possible), at, 0)
	if !bytes.Equal(certain.Update.GetSamples(), possible.Update.GetSamples()) {
		req.Certain, req.Possible = certain.Update.GetSamples(), possible.Update.GetSamples()
	}
}

// featureRange returns the fields of those names of an [pb.EvaluateResponse], or nil if no hold is undecided.
func featureRange(s *pb.Entity, earlier []hold, queries []*pb.Query, at int64) (certain, possible []byte) {
	if !slices.ContainsFunc(earlier, hold.isUndecided) {
		return nil, nil
	}
	least, most := make([][]byte, len(earlier)), make([][]byte, len(earlier))
	for i, held := range earlier {
		least[i], most[i] = held.samples, held.samples
		if held.isUndecided() {
			least[i], most[i] = held.contender.certain, held.contender.possible
		}
	}
	return appendFeatures(nil, s, least, queries, at), appendFeatures(nil, s, most, queries, at)
}

// layoutOfUpdate is [ownerVersion.newLayout], and also tells the leader's holds what an update adds.
func (v ownerVersion) layoutOfUpdate(r *grains.Reader, s *pb.Entity, e *pb.Update) (*pb.NewLayout, error) {
	h, ok := r.Memory().(*holds)
	if ok && e.Token != 0 && h.contest != nil {
		holdsInTurn(r, s).noteOvertaking(e)
	}
	return v.newLayout(r, s)
}

func (h *holds) noteOvertaking(e *pb.Update) {
	c, first := h.contest, slices.IndexFunc(h.list, hold.contends)
	if first < 0 {
		h.contest = nil
		return
	}
	c.overtaking = slices.DeleteFunc(c.overtaking, func(o overtaking) bool {
		return o.place < h.list[first].contender.place
	})
	i := slices.IndexFunc(h.list, func(held hold) bool { return held.token == e.Token })
	if i > first && len(c.overtaking) < maxHolds { // all holds after a contender are contenders
		c.overtaking = append(c.overtaking, overtaking{h.list[i].contender.place, slices.Clone(e.Samples)})
	}
}

// repeat takes the index of a hold whose read is repeated. It returns the state without the events that overtook it.
func (h *holds) repeat(index int, s *pb.Entity, now time.Time) *pb.Entity {
	held := &h.list[index]
	if !held.contends() {
		return s
	}
	held.until = now.Add(HoldFor).UnixMicro()
	var removals aggregate.Builder
	for _, other := range h.contest.overtaking {
		aggregate.Samples(&pb.Update{Samples: other.samples}, func(series uint32, sample aggregate.Sample) {
			if other.place > held.contender.place && sample.Kind == aggregate.Plain {
				removals.Add(series, sample.Removal())
			}
		})
	}
	if removals.Update == nil {
		return s
	}
	s = proto.CloneOf(s)
	aggregate.Change(s, false, nil, removals.Update.Samples, nil)
	return s
}

// concurrency returns the range and the seq of a key as the turn has read it, and whether the key holds earlier events.
// It returns nil for a copy.
func (r *router) concurrency(t *plan.Target, key string) (_ *pb.EvaluateResponse, holding bool) {
	res := &pb.EvaluateResponse{}
	if key == r.Key() {
		res.Seq = r.Seq() - 1
		earlier := holdsInTurn(r.Reader, r.owner).list
		res.Certain, res.Possible = featureRange(r.owner, earlier, t.QueriesFor(false), r.stored.Time)
		return res, len(earlier) > 0
	}
	fetched, _ := r.Response(app.EntityRef(key), r.token)
	err := res.UnmarshalVTUnsafe(fetched.Response)
	if err != nil || fetched.Degraded || res.Stamp != stampOf(r.plan, r.stored.Event.Name) {
		return nil, false
	}
	return res, len(eval.NewRow(len(t.Queries)).Decode(res.Values)) > 0
}

// noteDoubts follows the read of a target.
func (r *router) noteDoubts(t *plan.Target, key string) {
	if t.Contested == nil || r.event.Event.History || key == r.Key() && r.Memory() == nil {
		return
	}
	res, _ := r.concurrency(t, key)
	if len(res.GetPossible()) == 0 {
		return
	}
	certain, possible := eval.NewRow(len(t.Queries)), eval.NewRow(len(t.Queries))
	certain.Decode(res.Certain)
	possible.Decode(res.Possible)
	for _, i := range t.Contested {
		if !reflect.DeepEqual(certain.Values[i], possible.Values[i]) {
			doubt := plan.Doubt{Column: t.FirstColumn + i, Certain: certain.Values[i], Possible: possible.Values[i]}
			r.doubts = append(r.doubts, doubt)
		}
	}
}

// takeReplayed replaces the features that a key's state no longer has with those from its history. A limit among them
// is overtaken if the key has got another event since the gateway read that.
func (r *router) takeReplayed(t *plan.Target, key string, features eval.Row) {
	for _, p := range r.event.Event.Prefetched {
		if p.Seq == 0 || p.Stamp != PrefetchStamp(t, key) {
			continue
		}
		replayed := eval.NewRow(len(t.Queries))
		replayed.Decode(p.Values)
		res, holding := r.concurrency(t, key)
		for i, precision := range replayed.Precisions {
			if precision >= features.Precisions[i] {
				continue
			}
			column := t.FirstColumn + i
			features.Values[i], features.Precisions[i] = replayed.Values[i], precision
			r.doubts = slices.DeleteFunc(r.doubts, func(d plan.Doubt) bool { return d.Column == column })
			if t.Guards(i) && res != nil && (holding || res.Seq != p.Seq) {
				r.overtaken = append(r.overtaken, column)
			}
		}
	}
}

// settleDoubts postpones or marks a decision that concurrent ones may change. Further events cannot lift a limit.
func (r *router) settleDoubts(in plan.Input, decision *appv1.Decision) {
	var unsure []int
	if !decision.Stopped {
		unsure = r.overtaken
	}
	if r.stored.Event.Decider.InDoubt(in, decision, r.doubts) {
		for _, doubt := range r.doubts {
			unsure = append(unsure, doubt.Column)
		}
	}
	attempt := r.event.Event.Attempt
	r.postponed = attempt.GetMayPostpone() && (unsure != nil || attempt.Unreplayed && r.lacksLimit())
	for _, column := range slices.Concat(unsure, r.overtaken, r.bypassed) {
		r.row.Precisions[column] = max(r.row.Precisions[column], aggregate.Incomplete)
	}
}

// lacksLimit reports whether a feature of a limit is incomplete.
func (r *router) lacksLimit() bool {
	for _, t := range r.stored.Event.Targets {
		for i := range t.Features {
			if t.Guards(i) && r.row.Precisions[t.FirstColumn+i] >= aggregate.Incomplete {
				return true
			}
		}
	}
	return false
}
