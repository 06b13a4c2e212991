package plan

import (
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// inheritOwners gives each timer and line the owners of its root, so that they are erased together. The owners are in
// the order of the events.
func inheritOwners(s *appv1.Spec, owners []*appv1.Ownership) {
	for i, event := range s.Events {
		if event.Parent != "" {
			owners[i] = proto.CloneOf(owners[spec.Index(s.Events, spec.Root(s, event.Name).Name)])
			owners[i].Event = event.Name
		}
	}
}
