package app

import (
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app/faults"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

var faultShares = grains.Kind[*pb.Faults]{
	Name: FaultsKind, Version: 1, Doc: "The shares of an app's refused events, missing fields and failed rules.",
	Handlers: grains.Handlers[*pb.Faults]{
		grains.On(func(t *grains.Turn, s *pb.Faults, e *pb.FaultReport) error {
			faults.Add(s, e, t.Now().UnixMicro())
			return nil
		}),
	},
}

// FaultsGrain returns the grain to which the nodes report an app's faults.
func FaultsGrain(app string) string { return FaultsKind + "/" + app }
