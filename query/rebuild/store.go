package rebuild

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/replication/reserve"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	scanv1 "github.com/granary-dev/granary/proto/granary/scan/v1"
)

const (
	// A batch is small, because the shard runs no turn while it loads and compares the live states.
	batchStates = 32
	batchBytes  = 512 << 10
)

var replaceMethod = shardcall.NewWrite(reserve.RebuildMethod, shardcall.Bare, replace)

func replace(w actors.Writer, request *scanv1.ReplaceRequest) (*scanv1.ReplaceResponse, error) {
	var states []actors.Rebuilt
	for _, s := range request.States {
		states = append(states, actors.Rebuilt{Kind: request.Kind, Key: s.Key, Version: request.Version, Seq: s.Seq,
			Index: s.Index, State: s.State})
	}
	response := &scanv1.ReplaceResponse{}
	for _, result := range w.Rebuild(states...) {
		response.Results = append(response.Results,
			&scanv1.ReplaceResult{Outcome: uint32(result.Outcome), Reason: result.Reason, Changed: result.Seq != 0})
	}
	return response, nil
}

// store gives the states to the shard. The grains that need more history stay in r.grains.
func (r *Rebuild) store(ctx context.Context) error {
	var batch []*scanv1.RebuiltState
	bytes := 0
	for _, key := range slices.Sorted(maps.Keys(r.grains)) {
		g, state := r.grains[key], []byte(nil)
		if g.err == nil {
			state, g.err = r.Kind.AppendState(nil, g.state)
		}
		if g.err != nil {
			r.fail(key, g.err.Error())
			continue
		}
		if len(batch) == batchStates || bytes+len(state) > batchBytes { // a large state goes alone
			if err := r.storeBatch(ctx, batch); err != nil {
				return err
			}
			batch, bytes = nil, 0
		}
		batch = append(batch, &scanv1.RebuiltState{Key: key, Seq: g.seq, Index: g.index, State: state})
		bytes += len(state)
	}
	return r.storeBatch(ctx, batch)
}

func (r *Rebuild) storeBatch(ctx context.Context, states []*scanv1.RebuiltState) error {
	for len(states) > 0 {
		results, err := r.send(ctx, states)
		if err == nil {
			err = r.count(states, results)
		}
		if err != nil {
			return err
		}
		states = states[len(results):]
		r.Report(&r.progress)
	}
	return nil
}

func (r *Rebuild) count(states []*scanv1.RebuiltState, results []*scanv1.ReplaceResult) error {
	for i, result := range results {
		switch outcome := actors.Outcome(result.Outcome); {
		case outcome == actors.OutOfRange || outcome == actors.Moved:
			continue
		case outcome == actors.LogicMissing:
			r.fail(states[i].Key, result.Reason)
		case outcome == actors.NotFound:
		case outcome != actors.Folded:
			return answer.Outcome(outcome, result.Reason)
		case result.Changed:
			r.progress.Replaced++
		default:
			r.progress.Unchanged++
		}
		delete(r.grains, states[i].Key)
	}
	return nil
}

// send returns the results of at least the first state.
// It may repeat a request whose outcome is unknown: the second one finds the states already right.
func (r *Rebuild) send(ctx context.Context, states []*scanv1.RebuiltState) ([]*scanv1.ReplaceResult, error) {
	request := &scanv1.ReplaceRequest{Kind: r.Kind.Name, Version: r.Kind.Version, States: states}
	var results []*scanv1.ReplaceResult
	err := r.Cluster.Retry(ctx, r.first, func(shards shardcall.Caller, shard uint64) error {
		response, err := replaceMethod.OnShard(ctx, shards, shard, request)
		if results = response.GetResults(); !errors.Is(err, routing.ErrTooLarge) {
			return err
		}
		results = []*scanv1.ReplaceResult{{Outcome: uint32(actors.LogicMissing), Reason: fmt.Sprintf(
			"its state of %d bytes is too large to forward; target the leader of shard %d", len(states[0].State), shard)}}
		return nil
	})
	if err == nil && (len(results) == 0 || len(results) > len(states)) {
		err = fmt.Errorf("the shard leader returned %d results for %d states", len(results), len(states))
	}
	return results, err
}
