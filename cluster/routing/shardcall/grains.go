package shardcall

import (
	"context"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains"
)

// Grains calls the grains of Granary's own kinds, named "kind/key". It checks no permissions.
type Grains struct {
	Caller
	Catalog *grains.Catalog
}

// Kind returns a kind that every node has.
func (g Grains) Kind(name string) (*grains.Definition, error) {
	kind, ok := g.Catalog.Kind(name)
	switch {
	case !ok:
		return nil, answer.Outcome(actors.LogicMissing, "this binary lacks the kind "+name+"; build it with granary.Main")
	case g.Catalog.ActiveVersion(kind) == 0:
		return nil, UpgradePending()
	}
	return kind, nil
}

// UpgradePending refuses a feature that some node lacks.
func UpgradePending() error {
	return &answer.Refusal{Code: codes.FailedPrecondition, Reason: answer.UpgradePending,
		Message: "this feature becomes available when every node supports it; finish the upgrade first, " +
			"with granary upgrade finalize if it is held"}
}

// StartGet returns a function that waits for a grain's state.
func (g Grains) StartGet(ctx context.Context, grain string) func() (*actors.Get, error) {
	name, key, _ := strings.Cut(grain, "/")
	kind, err := g.Kind(name)
	if err != nil {
		return func() (*actors.Get, error) { return nil, err }
	}
	get := &actors.Get{Kind: kind, Key: key}
	read := g.Start(g.Table().Shard("", name, key), &actors.Read{Get: get})
	return func() (*actors.Get, error) { return get, read.Wait(ctx) }
}

// Get decodes a grain's state into state.
func (g Grains) Get(ctx context.Context, grain string, state proto.Message) error {
	get, err := g.StartGet(ctx, grain)()
	if err != nil {
		return err
	}
	return unmarshal(get.State, state)
}

// EventType returns a kind, and one of the events of its active version.
func (g Grains) EventType(name, event string) (*grains.Definition, *grains.EventType, error) {
	kind, err := g.Kind(name)
	if err != nil {
		return nil, nil, err
	}
	active, _ := g.Catalog.Active(kind)
	typ, _ := active.Event(event)
	return kind, typ, nil
}

// Event takes ownership of msg.
func (g Grains) Event(grain string, msg proto.Message) (actors.Event, error) {
	name, key, _ := strings.Cut(grain, "/")
	kind, typ, err := g.EventType(name, string(proto.MessageName(msg)))
	if err != nil {
		return actors.Event{}, err
	}
	payload, err := typ.Append(nil, msg)
	if err != nil {
		return actors.Event{}, answer.Invalid(answer.MalformedRequest, "request", "%v", err)
	}
	return actors.Event{Kind: kind, Key: key, Type: typ, Message: msg, Payload: payload}, nil
}

// Ask journals an event, which it takes ownership of, and decodes the reply, if there is one.
func (g Grains) Ask(ctx context.Context, grain string, event, reply proto.Message) error {
	e, err := g.Event(grain, event)
	if err != nil {
		return err
	}
	results, err := g.StartCommit(ctx, []actors.Event{e}, CommitOptions{Ask: true}).Wait(ctx)
	if err != nil {
		return err
	}
	r := results[0]
	if refusal := answer.Outcome(r.Outcome, r.Reason); refusal != nil {
		return refusal
	} else if r.Reply == nil && r.Deferred {
		return answer.Outcome(actors.Unavailable, "the request is journaled, but its reply was lost")
	}
	return DecodeReply(r.Reply, reply)
}

// DecodeReply decodes the reply of a result. Without one, it leaves reply as it is.
func DecodeReply(data []byte, reply proto.Message) error {
	packed := &anypb.Any{}
	if err := proto.Unmarshal(data, packed); err != nil || len(data) == 0 {
		return err
	}
	return unmarshal(packed.Value, reply)
}

func unmarshal(data []byte, m proto.Message) error {
	if fast, ok := m.(interface{ UnmarshalVT([]byte) error }); ok {
		return fast.UnmarshalVT(data)
	}
	return proto.Unmarshal(data, m)
}
