package entitykind

import (
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/internal/entry"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

var sameLayout = &pb.NewLayout{}

// encodeLayout takes a layout in wire form, or nil, and returns it as the version journals it.
func (v ownerVersion) encodeLayout(layout []byte) []byte {
	if v < compact {
		return layout
	}
	return aggregate.CompactLayout(layout)
}

// newLayout returns the value of a turn that adds another owner's samples.
func (v ownerVersion) newLayout(r *grains.Reader, s *pb.Entity) (*pb.NewLayout, error) {
	appState := grains.Other[*pb.App](r, app.RegistryRef(r.Key())).State
	next, err := layoutAfter(appState, r.Key(), aggregate.LayoutOf(s), r.Now())
	if next != sameLayout {
		next.Layout = v.encodeLayout(next.Layout)
	}
	return next, err
}

func (v ownerVersion) layoutOfCombined(r *grains.Reader, s *pb.Entity, _ *pb.Combined) (*pb.NewLayout, error) {
	return v.newLayout(r, s)
}

// layoutAfter returns the layout for a grain key if it is newer than known.
func layoutAfter(app *pb.App, key string, known *pb.Layout, now time.Time) (*pb.NewLayout, error) {
	layout, err := encodedLayoutAfter(app, key, known, now)
	if layout == nil {
		return sameLayout, err
	}
	return &pb.NewLayout{Layout: layout, Revised: app.Revised}, nil
}

// encodedLayoutAfter returns nil if the known layout stays.
func encodedLayoutAfter(appState *pb.App, key string, known *pb.Layout, now time.Time) ([]byte, error) {
	if appState.Revision <= known.GetRevision() || appState.Active == nil {
		return nil, nil
	}
	p, err := plan.Of(appState)
	if err != nil {
		return nil, err
	}
	_, name, _ := plan.SplitKey(key)
	next := aggregate.Set{Layout: p.Layout(name)}
	isRetired := func(s *pb.Shape) bool { return next.Retired(s.Id) }
	if now.UnixMicro()-appState.Revised >= app.Fence.Microseconds() || !slices.ContainsFunc(known.GetShapes(), isRetired) {
		return p.EncodedLayout(name), nil
	}
	// Until every node has the new version, decisions may still read the series that it retires.
	return withNewShapes(known, next.Layout).MarshalVT()
}

// withNewShapes returns a layout that retires none of the known series, or nil if the next one adds none. A series
// needs its shape at once, because a removal depends on it.
func withNewShapes(known, next *pb.Layout) *pb.Layout {
	first := slices.IndexFunc(next.Shapes, func(s *pb.Shape) bool { return s.Id > known.LastSeries })
	if first < 0 {
		return nil
	}
	return &pb.Layout{Revision: known.Revision, LastSeries: next.LastSeries,
		Shapes: slices.Concat(known.Shapes, next.Shapes[first:])}
}

// Revised returns the journal time of the app's record from which a record has taken a new layout, or 0.
func Revised(r *entry.Record) (int64, error) {
	if r.Type != entry.Input || r.Kind != app.EntityKind && r.Kind != app.CombinerKind {
		return 0, nil
	}
	switch r.Event {
	case app.EventType, app.RecheckType:
		routing := &pb.Routing{}
		err := routing.UnmarshalVTUnsafe(r.Value())
		return routing.Revised, err
	case app.UpdateType, app.CombinedType, deliveryType:
		layout := &pb.NewLayout{}
		err := layout.UnmarshalVTUnsafe(r.Value())
		return layout.Revised, err
	}
	return 0, nil
}

var deliveryType = string(proto.MessageName(&pb.Delivery{}))
