// This file replaces cmd/granary/main.go in the previous release and in the working tree.
package main

import (
	"github.com/granary-dev/granary"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/catalog"
	pb "github.com/granary-dev/granary/proto/granary/probe/v1"
)

// upgraded is set by the linker for the working tree.
var upgraded string

// counter returns handlers whose events and queries reveal the version that ran.
func counter(version uint64) grains.Handlers[*pb.Reply] {
	return grains.Handlers[*pb.Reply]{
		grains.On(func(_ *grains.Turn, s *pb.Reply, _ *pb.Append) error {
			s.Count += version
			return nil
		}),
		grains.Query(func(_ *grains.View, s *pb.Reply, _ *pb.Question) (*pb.Reply, error) {
			return &pb.Reply{Value: version, Count: s.Count}, nil
		}),
	}
}

func main() {
	versioned := grains.Kind[*pb.Reply]{Name: "counter", Version: 1, Handlers: counter(1)}
	if upgraded != "" {
		versioned.Version, versioned.Handlers = 2, counter(2)
		versioned.Earlier = []grains.Logic[*pb.Reply]{{Version: 1, Handlers: counter(1)}}
	}
	granary.Main(append(catalog.Definitions(), versioned.MustDefine())...)
}
