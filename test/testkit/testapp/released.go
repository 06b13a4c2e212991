package testapp

import (
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// AsReleased gives a parsed file the defaults of release 0.8.0 in an edition. Its rules then demand nothing of fields,
// and its events are stored whole.
func AsReleased(s *appv1.Spec, edition uint32) {
	s.Edition, s.Defaults = edition, 0
	for _, e := range s.Events {
		e.Fields, e.StoreDeclared = spec.WithoutImplied(e.Fields), false
	}
}
