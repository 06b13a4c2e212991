package expiry

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing"
)

// Router is the part of [routing.Router] that this package uses.
type Router interface {
	Table() routing.Table
	Read(shard uint64, r *actors.Read) error
	Settle(shard uint64, in *actors.Settle) error
}

// method is the name of a write method on shard leaders. Requests and results travel as JSON, so their field names are
// part of the peer protocol.
type method[Req, Res any] string

type result[Res any] struct {
	Value Res
	Error string
}

func register[Req, Res any](name string, run func(actors.Writer, Req) (Res, error)) method[Req, Res] {
	actors.RegisterWrite(name, func(w actors.Writer, data []byte) []byte {
		var req Req
		var res result[Res]
		err := json.Unmarshal(data, &req)
		if err == nil {
			res.Value, err = run(w, req)
		}
		if err != nil {
			res.Error = err.Error()
		}
		data, _ = json.Marshal(res) // only strings and integers
		return data
	})
	return method[Req, Res](name)
}

func (m method[Req, Res]) call(ctx context.Context, router Router, shard uint64, req Req) (Res, error) {
	var res result[Res]
	data, _ := json.Marshal(req) // only strings and integers
	c := &actors.Call{Method: string(m), Request: data}
	err := write(ctx, router, shard, c)
	if err == nil {
		err = json.Unmarshal(c.Response, &res)
	}
	if err == nil && res.Error != "" {
		err = errors.New(res.Error)
	}
	if err != nil {
		err = fmt.Errorf("shard %d: %w", shard, err)
	}
	return res.Value, err
}

func write(ctx context.Context, router Router, shard uint64, c *actors.Call) error {
	if shard > uint64(router.Table().Len()) {
		return errors.New("not in this node's routing table yet")
	}
	done := make(outcome, 1)
	in := &actors.Settle{Call: c, Done: func(in *actors.Settle) { done.set(in.Failed, in.Why) }}
	if err := router.Settle(shard, in); err != nil {
		return err
	}
	return done.wait(ctx)
}

func read(ctx context.Context, router Router, shard uint64, r *actors.Read) error {
	done := make(outcome, 1)
	r.Done = func(r *actors.Read) { done.set(r.Failed, r.Why) }
	if err := router.Read(shard, r); err != nil {
		return err
	}
	return done.wait(ctx)
}

type outcome chan error

func (o outcome) set(failed actors.Outcome, why string) {
	if failed != actors.Folded {
		o <- &routing.OutcomeError{Outcome: failed, Why: why}
	}
	close(o)
}

func (o outcome) wait(ctx context.Context) error {
	select {
	case err := <-o:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}
