package rebuild

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/gateway/answer"
	scanv1 "github.com/granary-dev/granary/proto/granary/scan/v1"
)

const (
	// ReplaceMethod is the write method on shard leaders that stores rebuilt states.
	ReplaceMethod = "granary.scan.v1/Replace"
	// A batch is small, because the shard runs no turn while it loads and compares the live states.
	batchStates = 32
	batchBytes  = 512 << 10
)

func init() { actors.RegisterWrite(ReplaceMethod, replace) }

func replace(w actors.Writer, data []byte) []byte {
	var request scanv1.ReplaceRequest
	var response scanv1.ReplaceResponse
	if request.UnmarshalVT(data) == nil {
		var states []actors.Rebuilt
		for _, s := range request.States {
			states = append(states, actors.Rebuilt{Kind: request.Kind, Key: s.Key, Version: request.Version, Seq: s.Seq,
				Index: s.Index, State: s.State})
		}
		for _, result := range w.Rebuild(states...) {
			response.Results = append(response.Results,
				&scanv1.ReplaceResult{Outcome: uint32(result.Outcome), Reason: result.Reason, Changed: result.Seq != 0})
		}
	}
	data, _ = response.MarshalVT() // it cannot fail
	return data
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
	request, _ := (&scanv1.ReplaceRequest{Kind: r.Kind.Name, Version: r.Kind.Version, States: states}).MarshalVT()
	var call *actors.Call
	var tooLarge string
	err := r.Cluster.Retry(ctx, r.first, func(shard uint64) *answer.Refusal {
		call = &actors.Call{Method: ReplaceMethod, Request: request}
		done := make(chan struct{})
		write := &actors.Settle{Call: call, Done: func(*actors.Settle) { close(done) }}
		if err := r.Cluster.Router.Settle(shard, write); errors.Is(err, routing.ErrTooLarge) {
			tooLarge = fmt.Sprintf("its state of %d bytes is too large to forward; target the leader of shard %d",
				len(states[0].State), shard)
			return nil
		} else if err != nil {
			return answer.Routing(err)
		}
		select {
		case <-done:
			return answer.Settle(write)
		case <-ctx.Done():
			return answer.Routing(ctx.Err())
		}
	})
	if err != nil {
		return nil, err
	}
	if tooLarge != "" {
		return []*scanv1.ReplaceResult{{Outcome: uint32(actors.LogicMissing), Reason: tooLarge}}, nil
	}
	var response scanv1.ReplaceResponse
	if response.UnmarshalVT(call.Response) != nil || len(response.Results) == 0 || len(response.Results) > len(states) {
		return nil, fmt.Errorf("cannot decode the response of the shard leader (%d bytes)", len(call.Response))
	}
	return response.Results, nil
}
