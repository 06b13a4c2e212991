package locate

import (
	"context"
	"maps"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence/retention"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// caseLosses summarizes the deletions and retention policies, which remove a case before its event.
type caseLosses struct {
	app     string
	created int64
	// deletions and policies are the last seqs that were read of the two histories.
	deletions, policies uint64
	// unfinished has the seq that started the last deletion of a key, by its hash, unless that is known to have ended.
	unfinished map[uint64]uint64
	// retention says that a policy has ever applied to entities or cases.
	retention bool
}

// caseLosses continues where the last call ended, also if that failed.
func (s *Service) caseLosses(ctx context.Context, a *registry.App) (*caseLosses, error) {
	name := a.Active.Spec.App
	l := &caseLosses{app: name, created: a.State.Created, unfinished: map[uint64]uint64{}}
	if last := s.losses.Get(name); last != nil && last.created == l.created {
		*l = *last
		l.unfinished = maps.Clone(last.unfinished)
	}
	defer s.losses.Put(name, l, 1)
	if err := s.Grains.FoldInputs(ctx, app.DeletionsKind, name, &l.deletions, l.addDeletion); err != nil {
		return nil, err
	}
	return l, s.Grains.FoldInputs(ctx, retention.Kind.Name, retention.RegistryKey, &l.policies, l.addPolicy)
}

func (l *caseLosses) addDeletion(r *entry.Record) error {
	d := &pb.Deletion{}
	if err := d.UnmarshalVT(r.Payload); err != nil {
		return err
	}
	switch d.Seq {
	case 0:
		l.unfinished[d.Hash] = r.Seq
	case l.unfinished[d.Hash]:
		delete(l.unfinished, d.Hash)
	}
	return nil
}

func (l *caseLosses) addPolicy(r *entry.Record) error {
	p := &retention.Policy{}
	if r.Event != string(proto.MessageName(p)) {
		return nil
	}
	if err := proto.Unmarshal(r.Payload, p); err != nil {
		return err
	}
	if (p.Kind == app.EntityKind || p.Kind == app.CaseKind || p.App == l.app) && !retention.Forever(p) {
		l.retention = true
	}
	return nil
}
