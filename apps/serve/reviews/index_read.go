package reviews

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/system/review"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	reviewv1 "github.com/granary-dev/granary/proto/granary/review/v1"
)

// buildPoll is the pause between the reads of an index that is being built.
const buildPoll = 10 * time.Millisecond

var (
	queueMethod = shardcall.NewPeek("granary.entity.v1/Queue", serveQueue)
	errNoIndex  = errors.New("the index of the review queue cannot answer")
)

func serveQueue(p actors.Peeker, req *pb.QueueRequest) (*pb.QueueResponse, error) {
	extent, err := p.Extent()
	if err != nil {
		return nil, err
	}
	res := &pb.QueueResponse{LastHash: extent.LastHash}
	projector, err := projectorFor(p, req)
	if projector == nil {
		res.NeedsApp = true
		return res, err
	}
	v := projector.Projection.(*index).viewOf(p.Now(), req.List)
	behind, err := projector.Refresh()
	switch {
	case err != nil:
		return nil, err
	case behind || v.pending > 0:
		res.Behind = true
	case projector.Unreadable() > 0 || len(v.sums) > maxTotals:
		res.Unusable = true
	default:
		res.Positions = v.page(req.List.PageToken, int(req.List.PageSize))
		res.Totals = v.totals(req.List.Source)
	}
	return res, nil
}

// projectorFor starts to build the index if the leader lacks it. It returns nil if it needs the app for that.
func projectorFor(p actors.Peeker, req *pb.QueueRequest) (*actors.Projector, error) {
	source, openOnly := req.List.GetSource(), req.List.GetState() == reviewv1.State_STATE_OPEN
	id := actors.ProjectionID{Name: fmt.Sprintf("%s %s %t", review.KindName, source, openOnly), Version: req.Version}
	projector := p.Projector(id)
	if projector != nil || source != Accounts && len(req.App) == 0 {
		return projector, nil
	}
	compiled, err := compileApp(req.App)
	if err != nil {
		return nil, actors.Fail(actors.LogicMissing, "the leader cannot index the cases of %s: %w", source, err)
	}
	return p.Project(id, review.KindName, prefixOf(source), newIndex(compiled, openOnly))
}

func compileApp(encoded []byte) (*plan.App, error) {
	state := &pb.App{}
	err := state.UnmarshalVT(encoded)
	if err != nil {
		return nil, err
	}
	return plan.Of(state)
}

// indexVersion leaves out rules and features, so that editing them rebuilds no index.
func indexVersion(v *plan.Version) uint64 {
	used := &appv1.Spec{Edition: v.Spec.Edition, Events: v.Spec.Events}
	for _, e := range v.Spec.Entities {
		used.Entities = append(used.Entities,
			&appv1.EntitySpec{Name: e.Name, Key: e.Key, Roles: e.Roles, Generation: e.Generation, StoredAs: e.StoredAs})
	}
	for _, d := range v.Spec.Decide {
		e := v.Event(d.Name)
		amount := e.Amount()
		used.Decide = append(used.Decide, &appv1.DecideSpec{Name: d.Name, Amount: d.Amount + string(amount.Provider)})
		if column := amount.Column; column >= len(e.Fields) { // its id stands for its definition
			used.Derived = append(used.Derived, &appv1.Derived{Name: fmt.Sprint(e.Columns[column].ID)})
		}
	}
	encoded, _ := used.MarshalVT() // it cannot fail
	return xxhash.Sum64(encoded)
}

// readIndexes returns each shard's response for a source, once all have built their indexes.
func (q *search) readIndexes(ctx context.Context, source, after string, limit int) ([]*pb.QueueResponse, error) {
	req := &pb.QueueRequest{List: proto.CloneOf(q.filter)}
	req.List.Source, req.List.PageToken, req.List.PageSize = source, after, uint32(limit)
	var state *pb.App
	if source != Accounts {
		a, err := q.appOf(ctx, source)
		if err != nil {
			return nil, err
		}
		state, req.Version = a.State, indexVersion(a.Active)
	}
	for {
		responses, err := q.scatter(ctx, req)
		req.App = nil
		switch {
		case err != nil:
			return nil, err
		case slices.ContainsFunc(responses, (*pb.QueueResponse).GetUnusable):
			return nil, errNoIndex
		case slices.ContainsFunc(responses, (*pb.QueueResponse).GetNeedsApp):
			req.App, _ = state.MarshalVT() // it cannot fail
		case slices.ContainsFunc(responses, (*pb.QueueResponse).GetBehind):
			q.Apps.Grains.Clock.Wait(ctx, nil, buildPoll)
		default:
			return responses, nil
		}
	}
}

func (q *search) scatter(ctx context.Context, req *pb.QueueRequest) (responses []*pb.QueueResponse, _ error) {
	table := q.Apps.Grains.Table()
	for res, err := range queueMethod.OnAll(ctx, q.Apps.Grains.Caller, table, req) {
		if err != nil {
			return nil, err
		}
		responses = append(responses, res)
		shard := uint64(len(responses))
		if res.LastHash != math.MaxUint64 && table.Of(res.LastHash+1) == shard {
			return nil, answer.Outcome(actors.Unavailable, "a shard was split during the listing; repeat it")
		}
	}
	return responses, nil
}
