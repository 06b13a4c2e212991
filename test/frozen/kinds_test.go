package frozen

import (
	"slices"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/catalog"
	"github.com/granary-dev/granary/grains/system/importlog"
	"github.com/granary-dev/granary/grains/system/keyring"
	pb "github.com/granary-dev/granary/proto/granary/probe/v1"
	"github.com/granary-dev/granary/test/testkit/testapp"
)

// kinds are those of the binary, and a user's kind that has been changed since testdata/main.go.
var kinds = testapp.Catalog(slices.Concat(catalog.Definitions(), []*grains.Definition{
	importlog.Kind.MustDefine(), keyring.Kind.MustDefine(), counter.MustDefine()})...)

var counter = grains.Kind[*pb.Reply]{Name: "counter", Version: 2, Handlers: counterHandlers(10),
	Earlier: []grains.Logic[*pb.Reply]{{Version: 1, Handlers: counterHandlers(1)}}}

// counterHandlers have a step that reveals their version.
func counterHandlers(step uint64) grains.Handlers[*pb.Reply] {
	return grains.Handlers[*pb.Reply]{
		grains.On(func(t *grains.Turn, s *pb.Reply, e *pb.Append) error {
			s.Count += step
			if e.To != "" {
				t.Send("counter/"+e.To, &pb.Received{Value: e.Value})
			}
			return nil
		}),
		grains.On(func(_ *grains.Turn, s *pb.Reply, _ *pb.Forget) error {
			s.Count = 0
			return nil
		}),
		grains.On(func(_ *grains.Turn, s *pb.Reply, e *pb.Received) error {
			s.Value += e.Value
			return nil
		}),
	}
}
