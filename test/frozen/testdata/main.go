// This file replaces cmd/granary/main.go in the release that is frozen, so it uses only the oldest API.
package main

import (
	"syscall"
	"time"

	"github.com/granary-dev/granary"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/catalog"
	pb "github.com/granary-dev/granary/proto/granary/probe/v1"
)

// counter is the first version of the kind in kinds_test.go. Forget leaves a dead letter, and a send stays pending.
var counter = grains.Kind[*pb.Reply]{Name: "counter", Version: 1, Handlers: grains.Handlers[*pb.Reply]{
	grains.On(func(t *grains.Turn, s *pb.Reply, e *pb.Append) error {
		s.Count++
		if e.To != "" {
			t.Send("counter/"+e.To, &pb.Received{Value: e.Value})
		}
		return nil
	}),
	grains.On(func(*grains.Turn, *pb.Reply, *pb.Forget) error { panic("dead letter") }),
	grains.On(func(*grains.Turn, *pb.Reply, *pb.Received) error {
		time.Sleep(time.Second) // on a standalone node, a send may arrive before its record is durable
		_ = syscall.Kill(syscall.Getpid(), syscall.SIGKILL)
		select {}
	}),
}}

func main() { granary.Main(append(catalog.Definitions(), counter.MustDefine())...) }
