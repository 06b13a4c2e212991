package app

import (
	"slices"
	"time"

	"github.com/granary-dev/granary/internal/kinds/app/aggregate"
	"github.com/granary-dev/granary/internal/kinds/app/plan"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

var sameLayout = &pb.NewLayout{}

// layoutAfter returns the layout for a grain key if it is newer than known.
func layoutAfter(app *pb.App, key string, known *pb.Layout, now time.Time) (*pb.NewLayout, error) {
	layout, err := encodedLayoutAfter(app, key, known, now)
	if layout == nil {
		return sameLayout, err
	}
	return &pb.NewLayout{Layout: layout, Revised: app.Revised}, nil
}

// encodedLayoutAfter returns nil if the known layout stays.
func encodedLayoutAfter(app *pb.App, key string, known *pb.Layout, now time.Time) ([]byte, error) {
	if app.Revision <= known.GetRevision() || app.Active == nil {
		return nil, nil
	}
	p, err := plan.Of(app)
	if err != nil {
		return nil, err
	}
	_, name, _ := plan.SplitKey(key)
	// Until every node has the new version, decisions may still read the series that it retires.
	next := aggregate.Set{Layout: p.Layout(name)}
	if now.UnixMicro()-app.Revised < Fence.Microseconds() &&
		slices.ContainsFunc(known.GetShapes(), func(s *pb.Shape) bool { return next.Retired(s.Id) }) {
		return nil, nil
	}
	return p.EncodedLayout(name), nil
}
