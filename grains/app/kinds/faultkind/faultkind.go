// Package faultkind has the kind that collects the nodes' reports of an app's faults. Package faults does the counting.
package faultkind

import (
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/faults"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Kind has the fault rates of one app.
var Kind = grains.Kind[*pb.Faults]{
	Name: app.FaultsKind, Version: 1, Doc: "The shares of an app's refused events, missing fields and failed rules.",
	Handlers: grains.Handlers[*pb.Faults]{
		grains.On(func(t *grains.Turn, s *pb.Faults, e *pb.FaultReport) error {
			faults.Add(s, e, t.Now().UnixMicro())
			return nil
		}),
	},
}
