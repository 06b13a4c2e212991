package queue

import (
	"slices"
	"strconv"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
	viewv1 "github.com/granary-dev/granary/proto/granary/view/v1"
)

const (
	maxViews = 256
	// partBytes ends a part of a view's rows, so that its event and its sends fit a request between nodes.
	partBytes = 1 << 20
)

var viewRegistryKind = grains.Kind[*viewv1.Registry]{
	Name: ViewRegistryKind, Version: 1, Doc: "the definitions of views",
	Handlers: grains.Handlers[*viewv1.Registry]{replying(createView), replying(deleteView)},
}

var viewKind = grains.Kind[*viewv1.State]{
	Name: ViewKind, Version: 1, Doc: "the cursors and unsent rows of a view",
	SnapshotEvery: 64,
	Handlers: grains.Handlers[*viewv1.State]{
		replying(stageRows), replying(commitView), replying(drainView), replying(failView), replying(stopView),
	},
}

// ViewGrain returns the grain that holds a view's checkpoint. A recreated view has another one.
func ViewGrain(d *viewv1.Definition) string { return ViewKind + "/" + strconv.FormatUint(d.Id, 10) }

// NoView is the error for a view that does not exist.
func NoView(name string) *brokerv1.Result { return failure(UnknownView, "unknown view %.128q", name) }

func createView(t *grains.Turn, r *viewv1.Registry, e *viewv1.Definition) *brokerv1.Result {
	i, exists := search(r.Views, e.Name)
	switch {
	case exists && (!proto.Equal(e.Query, r.Views[i].Query) || e.Output.GetId() != r.Views[i].Output.GetId()):
		return failure(NameTaken, "view %q already exists with other settings; delete it first", e.Name)
	case exists:
		return &brokerv1.Result{Existed: true}
	case len(r.Views) >= maxViews:
		return failure(RegistryFull, "the cluster already has %d views; delete one first", maxViews)
	}
	// A restore may keep a view's grain but not its definition, so a counter could give that grain to a new view.
	r.LastId = max(r.LastId+1, uint64(t.Now().UnixMicro()))
	r.Views = slices.Insert(r.Views, i, proto.CloneOf(e))
	r.Views[i].Id = r.LastId
	return nil
}

// deleteView leaves the reply to the view's grain, so that no commit succeeds after it.
func deleteView(t *grains.Turn, r *viewv1.Registry, e *viewv1.Delete) *brokerv1.Result {
	i, exists := search(r.Views, e.Name)
	if !exists {
		return NoView(e.Name)
	}
	t.Send(ViewGrain(r.Views[i]), &viewv1.Stop{Token: t.Defer()})
	r.Views = slices.Delete(r.Views, i, i+1)
	return nil
}

// stopView drops the outbox too: nobody is left to drain it.
func stopView(t *grains.Turn, s *viewv1.State, e *viewv1.Stop) *brokerv1.Result {
	s.Reset()
	s.Stopped = true
	t.Answer(e.Token, &brokerv1.Result{})
	return nil
}

// NextPart splits off as many envelopes as one turn may take or send.
func NextPart(all []*brokerv1.Envelope) (part, rest []*brokerv1.Envelope) {
	n := 0
	for size := 0; n < min(len(all), grains.MaxEffects) && size < partBytes; n++ {
		size += len(all[n].Payload)
	}
	return all[:n], all[n:]
}

// stageRows fences off other runners: of all events that continue from one version, only the first is accepted.
func stageRows(_ *grains.Turn, s *viewv1.State, e *viewv1.Stage) *brokerv1.Result {
	if s.Stopped || e.GetVersion() != s.Version {
		return failure(StaleCheckpoint, "the view was deleted, or another node has advanced it")
	}
	if s.Version++; !e.GetContinues() {
		s.Staged = nil
	}
	for _, envelope := range e.GetEnvelopes() {
		s.Staged = append(s.Staged, proto.CloneOf(envelope))
	}
	return nil
}

func commitView(t *grains.Turn, s *viewv1.State, e *viewv1.Commit) *brokerv1.Result {
	if refused := stageRows(t, s, e.Stage); refused != nil {
		return refused
	}
	s.Checkpoint, s.Hops, s.Error = proto.CloneOf(e.Checkpoint), e.RelayedHops, ""
	s.Outbox, s.Staged = append(s.Outbox, s.Staged...), nil
	return drainView(t, s, nil)
}

func drainView(t *grains.Turn, s *viewv1.State, _ *viewv1.Drain) *brokerv1.Result {
	part, rest := NextPart(s.Outbox)
	for _, envelope := range part {
		send(t, envelope)
	}
	s.Outbox = slices.Delete(s.Outbox, 0, len(part))
	return &brokerv1.Result{Id: uint64(len(rest))}
}

func failView(_ *grains.Turn, s *viewv1.State, e *viewv1.Fail) *brokerv1.Result {
	if !s.Stopped && e.Version == s.Version {
		s.Error = e.Error
	}
	return nil
}
