// This file replaces cmd/granary/main.go in each release and in the working tree, so it uses only the oldest API.
package main

import (
	"strings"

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
		grains.On(func(*grains.Turn, *pb.Reply, *pb.Forget) error { panic("dead letter") }),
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
	blob := grains.Kind[*pb.Reply]{Name: "blob", Version: 1, SnapshotEvery: 1, Handlers: grains.Handlers[*pb.Reply]{
		grains.On(func(_ *grains.Turn, s *pb.Reply, e *pb.Append) error {
			s.By = strings.Repeat("x", int(e.Value))
			return nil
		}),
	}}
	granary.Main(append(catalog.Definitions(), versioned.MustDefine(), blob.MustDefine())...)
}
