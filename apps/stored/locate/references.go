package locate

import (
	"context"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/internal/entry"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// referenceLog covers the history of an app's versions up to a seq.
type referenceLog struct {
	plan.References
	seq uint64
}

// References returns how the events of an app have named keys and other events, in all its versions.
func (s *Service) References(ctx context.Context, a *registry.App) (plan.References, error) {
	name := a.Active.Spec.App
	log := s.references.Get(name)
	err := s.Grains.FoldInputs(ctx, app.RegistryKind, name, &log.seq, log.add)
	if err != nil {
		return plan.References{}, err
	}
	s.references.Put(name, log, 1)
	return log.With(a.Active.Spec)
}

func (l *referenceLog) add(r *entry.Record) (err error) {
	switch r.Event {
	case string(proto.MessageName(&pb.Remove{})): // a later app of that name has none of its events
		l.References = plan.References{}
	case string(proto.MessageName(&pb.Apply{})):
		e := &pb.Apply{}
		err = e.UnmarshalVT(r.Payload)
		if err == nil {
			l.References, err = l.With(e.Spec)
		}
	}
	return err
}
