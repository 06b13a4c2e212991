package gateway

import (
	"context"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/gateway/answer"
	"github.com/granary-dev/granary/gateway/intake"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/auth"
	"github.com/granary-dev/granary/internal/kinds/queue"
	"github.com/granary-dev/granary/internal/storage/retention"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
)

// hiddenKind reports whether clients reach a kind only through its own service.
func hiddenKind(name string) bool {
	return name == auth.Kind.Name || name == retention.Kind.Name || queue.IsKind(name)
}

// publicCatalog omits the hidden kinds, so that no handler can expose them, with or without TLS.
func publicCatalog(all *grains.Catalog) *grains.Catalog {
	kinds := slices.DeleteFunc(slices.Clone(all.Kinds()), func(k *grains.Definition) bool {
		return hiddenKind(k.Name)
	})
	public, _ := grains.NewCatalog(kinds...) // part of a valid catalog
	return public.WithActive(func(name string) uint32 {
		kind, _ := all.Kind(name)
		return all.ActiveVersion(kind)
	})
}

// hiddenGrain is the gateway's private access to a grain of a hidden kind.
type hiddenGrain struct {
	g      *Gateway
	ref    grains.Ref
	kind   *grains.Definition // nil if the catalog lacks it
	intake *intake.Intake
}

func (g *Gateway) hiddenGrain(all *grains.Catalog, kind, key string) hiddenGrain {
	h := hiddenGrain{g: g, ref: grains.Ref{Kind: kind, Key: key}, intake: intake.New(all, g.router.Table)}
	h.kind, _ = all.Kind(kind)
	return h
}

func (h *hiddenGrain) missing() string {
	return "this binary lacks the kind " + h.ref.Kind + "; build it with granary.Main"
}

// read returns the encoded state, which is empty if the catalog lacks the kind.
func (h *hiddenGrain) read(ctx context.Context) ([]byte, error) {
	if h.kind == nil {
		return nil, nil
	}
	get := &actors.Get{Kind: h.kind, Key: h.ref.Key}
	if err := h.g.shards.Fetch(ctx, h.g.router.Table().Shard("", h.ref.Kind, get.Key), &actors.Read{Get: get}); err != nil {
		return nil, err
	}
	return get.State, nil
}

// ask journals an event. It bypasses the gateway's budget, so that a client that exhausts the budget can still be
// revoked.
func (h *hiddenGrain) ask(ctx context.Context, event, reply proto.Message) error {
	payload, err := proto.Marshal(event)
	if err != nil {
		return err
	}
	group := intake.NewGroup() // never released: the shard may outlive the call
	req := &intake.Request{Events: []*v1.Event{{Grain: h.ref.String(),
		Type: string(proto.MessageName(event)), Payload: &v1.Event_Protobuf{Protobuf: payload}}}}
	if refusal := h.intake.Take(req, h.g.opts.Now(), group); refusal != nil {
		return refusal
	}
	if len(group.Refused) > 0 {
		return group.Refused[0].Refusal
	}
	p, done := group.Parts[0], make(chan struct{}, 1)
	p.Batch.Ask, group.OnDone = true, func(*intake.Part) { done <- struct{}{} }
	if err := h.g.router.Publish(ctx, p.Shard, &p.Batch, true); err != nil {
		return answer.Routing(err)
	}
	res, refusal := h.g.askResponse(p, v1.StateFormat_STATE_FORMAT_PROTOBUF, h.g.await(ctx, p, done, defaultWait))
	if refusal != nil {
		return refusal
	}
	return res.GetReply().UnmarshalTo(reply)
}
