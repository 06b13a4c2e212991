package shardcall

import (
	"context"
	"iter"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains"
)

// Method is a function that runs on shard leaders. Its name and encoding are part of the peer protocol. Declare it in
// a package-level variable, so that every node has it.
type Method[Req, Res any] struct{ untyped *method }

// method has the logic of [Method], so that it is compiled once and not for each pair of types.
type method struct {
	name     string
	encoding Encoding
	writes   bool
}

// NewRead declares a read; see [actors.RegisterRead].
func NewRead[Req, Res any](name string, e Encoding, f func(*actors.Shard, *Req) (*Res, error)) Method[Req, Res] {
	actors.RegisterRead(name, serve(e, f))
	return Method[Req, Res]{&method{name, e, false}}
}

// NewWrite declares a write; see [actors.RegisterWrite].
func NewWrite[Req, Res any](name string, e Encoding, f func(actors.Writer, *Req) (*Res, error)) Method[Req, Res] {
	actors.RegisterWrite(name, serve(e, f))
	return Method[Req, Res]{&method{name, e, true}}
}

// NewPeek declares a read of states; see [actors.RegisterPeek]. Its encoding is [Bare].
func NewPeek[Req, Res any](name string, f func(actors.Peeker, *Req) (*Res, error)) Method[Req, Res] {
	actors.RegisterPeek(name, func(p actors.Peeker, data []byte) ([]byte, error) {
		req, err := decodeBare[Req](data)
		if err != nil {
			return nil, err
		}
		res, err := f(p, req)
		return Bare.encodeResponse(res, err), err
	})
	return Method[Req, Res]{&method{name, Bare, false}}
}

func decodeBare[Req any](data []byte) (*Req, error) {
	req := new(Req)
	if err := Bare.decodeRequest(data, req); err != nil {
		return nil, actors.Fail(actors.LogicMissing, "the leader cannot decode the request: %w", err)
	}
	return req, nil
}

// Step is an [actors.Job] with a typed response.
type Step[Res any] func(*actors.Shard) (*Res, *actors.Background, error)

// NewJob declares a read that takes several steps; see [actors.RegisterJob]. Its encoding is [Bare].
func NewJob[Req, Res any](name string, start func(*Req) Step[Res]) Method[Req, Res] {
	actors.RegisterJob(name, func(data []byte) actors.Job {
		var step Step[Res]
		return func(s *actors.Shard) ([]byte, *actors.Background, error) {
			if step == nil {
				req, err := decodeBare[Req](data)
				if err != nil {
					return nil, nil, err
				}
				step = start(req)
			}
			res, next, err := step(s)
			if next != nil || err != nil {
				return nil, next, err
			}
			return Bare.encodeResponse(res, nil), nil, nil
		}
	})
	return Method[Req, Res]{&method{name, Bare, false}}
}

func serve[On, Req, Res any](e Encoding, f func(On, *Req) (*Res, error)) func(On, []byte) []byte {
	return func(on On, data []byte) []byte {
		req := new(Req)
		if err := e.decodeRequest(data, req); err != nil {
			return e.encodeResponse(nil, malformed(err))
		}
		return e.encodeResponse(f(on, req))
	}
}

func malformed(err error) error {
	return answer.Invalid(answer.MalformedRequest, "request", "cannot be decoded: %v", err)
}

// OnShard runs the method on one shard.
func (m Method[Req, Res]) OnShard(ctx context.Context, c Caller, shard uint64, req *Req) (*Res, error) {
	return response[Res](m.untyped.run(ctx, c, shard, grains.Ref{}, req))
}

// OnGrain runs the method on the shard of a grain, and follows the grain if that shard was split.
func (m Method[Req, Res]) OnGrain(ctx context.Context, c Caller, grain grains.Ref, req *Req) (*Res, error) {
	return response[Res](m.untyped.run(ctx, c, c.Table().Shard("", grain.Kind, grain.Key), grain, req))
}

// Start sends a read to one shard, and returns a function that waits for the response.
func (m Method[Req, Res]) Start(c Caller, shard uint64, req *Req) func(context.Context) (*Res, error) {
	wait := m.untyped.start(c, shard, req)
	return func(ctx context.Context) (*Res, error) { return response[Res](wait(ctx)) }
}

// OnAll runs a read on every shard of a table, as [Caller.Scatter] does.
func (m Method[Req, Res]) OnAll(ctx context.Context, c Caller, table routing.Table, req *Req) iter.Seq2[*Res, error] {
	return func(yield func(*Res, error) bool) {
		m.untyped.onAll(ctx, c, table, req, func(r reply) bool { return yield(response[Res](r)) })
	}
}

// reply is an encoded response, or an error.
type reply struct {
	encoding Encoding
	data     []byte
	err      error
}

func response[Res any](r reply) (*Res, error) {
	if r.err != nil {
		return nil, r.err
	}
	res := new(Res)
	if err := r.encoding.decodeResponse(r.data, res); err != nil {
		return nil, err
	}
	return res, nil
}

// replyTo reads the call only if there is no error, because the shard may still be using it otherwise.
func (m *method) replyTo(call *actors.Call, err error) reply {
	if err != nil {
		return reply{err: err}
	}
	return reply{encoding: m.encoding, data: call.Response}
}

func (m *method) run(ctx context.Context, c Caller, shard uint64, grain grains.Ref, req any) reply {
	data, err := m.encoding.encodeRequest(req)
	if err != nil {
		return reply{err: malformed(err)}
	}
	call := &actors.Call{Method: m.name, Kind: grain.Kind, Key: grain.Key, Request: data}
	if m.writes {
		err = c.Write(ctx, shard, &actors.Settle{Call: call})
	} else {
		err = c.Fetch(ctx, shard, &actors.Read{Call: call})
	}
	return m.replyTo(call, err)
}

func (m *method) start(c Caller, shard uint64, req any) (wait func(context.Context) reply) {
	data, err := m.encoding.encodeRequest(req)
	if err != nil {
		return func(context.Context) reply { return reply{err: malformed(err)} }
	}
	call := &actors.Call{Method: m.name, Request: data}
	pending := c.Start(shard, &actors.Read{Call: call})
	return func(ctx context.Context) reply { return m.replyTo(call, pending.Wait(ctx)) }
}

func (m *method) onAll(ctx context.Context, c Caller, table routing.Table, req any, yield func(reply) bool) {
	data, err := m.encoding.encodeRequest(req)
	if err != nil {
		yield(reply{err: malformed(err)})
		return
	}
	readOf := func(uint64) *actors.Read { return &actors.Read{Call: &actors.Call{Method: m.name, Request: data}} }
	for r, err := range c.Scatter(ctx, table, readOf) {
		var call *actors.Call
		if err == nil {
			call = r.Call
		}
		if !yield(m.replyTo(call, err)) {
			return
		}
	}
}
