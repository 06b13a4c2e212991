// Package erasurekind has the kinds that let an interrupted erasure continue.
package erasurekind

import (
	"slices"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Kind is one unfinished erasure. It has the key, and its history the scope, so it is deleted when the erasure ends.
var Kind = grains.Kind[*pb.Erasure]{
	Name: app.ErasureKind, Version: 1, Doc: "An erasure that has not finished.",
	Handlers: grains.Handlers[*pb.Erasure]{grains.On(start), grains.On(extendScope)},
}

// List has the status of each unfinished erasure of all apps, without the keys.
var List = grains.Kind[*pb.Erasures]{
	Name: app.ErasuresKind, Version: 1, Doc: "The progress of all erasures that have not finished.",
	Handlers: grains.Handlers[*pb.Erasures]{grains.On(report)},
}

func start(_ *grains.Turn, s, e *pb.Erasure) error {
	s.Request, s.Hash = e.Request, e.Hash
	return nil
}

// extendScope only journals its event.
func extendScope(t *grains.Turn, s *pb.Erasure, _ *pb.Scope) error {
	if s.Request == nil { // another attempt has finished, and the event must not create the grain again
		t.Delete()
	}
	return nil
}

func report(t *grains.Turn, s *pb.Erasures, e *pb.ErasureReport) error {
	status := e.Status
	status.Reported = t.Now().UnixMicro()
	isSame := func(o *appv1.ErasureStatus) bool { return o.App == status.App && o.Id == status.Id }
	i := slices.IndexFunc(s.Erasures, isSame)
	switch {
	case i < 0 && e.Started:
		s.Erasures = append(s.Erasures, status)
	case i < 0:
	case e.Ended:
		s.Erasures = slices.Delete(s.Erasures, i, i+1)
	default:
		status.Restored = status.Restored || s.Erasures[i].Restored
		s.Erasures[i] = status
	}
	return nil
}
