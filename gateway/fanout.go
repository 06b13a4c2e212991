package gateway

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/gateway/answer"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/auth"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// source serves [grains.Read] for a query whose own grain was read as own. It uses ordinary reads, which nodes of
// every release answer.
func (g *Gateway) source(ctx context.Context, req *granaryv1.QueryRequest, own *stateRead) grains.Source {
	at := own.AtTime
	if _, bySeq := req.GetAt().(*granaryv1.QueryRequest_AtSeq); bySeq {
		at = max(own.Time, 1) // 0 would mean the present
	}
	return func(ref grains.Ref) grains.PendingRead {
		kind, refusal := g.intake.Kind("kind", ref.Kind)
		if refusal != nil {
			return failedRead(fmt.Errorf("it reads kind %q, which this binary lacks", answer.Text(ref.Kind, 64)))
		}
		if t := (target{kind: ref.Kind, prefix: ref.Key}); !g.visible(ctx, t) {
			// Only the first failed read is awaited, so the query is audited once.
			return func() (proto.Message, int, error) { return nil, 0, g.authorize(ctx, auth.Read, t) }
		}
		r := &stateRead{Get: actors.Get{Kind: kind, Key: ref.Key, AtTime: at}, shared: own.shared}
		r.start(g, req.GetStale())
		return func() (proto.Message, int, error) {
			if err := r.wait(ctx); err != nil {
				return nil, 0, whileReading(ref, err)
			}
			return r.state()
		}
	}
}

func failedRead(err error) grains.PendingRead {
	return func() (proto.Message, int, error) { return nil, 0, err }
}

// whileReading names the grain in a refusal and keeps its code, by which clients decide to retry.
func whileReading(ref grains.Ref, err error) error {
	var refusal *answer.Refusal
	if !errors.As(err, &refusal) {
		return err
	}
	named := *refusal
	named.Message = fmt.Sprintf("reading %s: %s", ref, refusal.Message)
	return &named
}
