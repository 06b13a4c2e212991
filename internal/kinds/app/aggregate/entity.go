package aggregate

import (
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// A stored entity is either packed, or has a layout and series. The functions in this file take both forms, and panic
// on a corrupt one. All others take only the second.

const maxSharedLayouts = 4096

var (
	scratches = sync.Pool{New: func() any { return &scratch{} }}

	sharedLayouts  sync.Map // wire form to *pb.Layout
	decodedLayouts atomic.Int64
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// SharedLayout decodes a journaled layout, or returns nil for none. Layouts never change, so entities share one copy,
// which saves memory and cache misses.
func SharedLayout(data []byte) *pb.Layout { return must(decodeLayout(data)) }

func decodeLayout(data []byte) (*pb.Layout, error) {
	if len(data) == 0 {
		return nil, nil
	} else if layout, ok := sharedLayouts.Load(string(data)); ok {
		return layout.(*pb.Layout), nil
	}
	layout := &pb.Layout{}
	if err := layout.UnmarshalVT(data); err != nil {
		return nil, err
	}
	if decodedLayouts.Add(1)%maxSharedLayouts == 0 {
		sharedLayouts.Clear()
	}
	sharedLayouts.Store(string(data), layout)
	return layout, nil
}

// LayoutOf returns the layout of an entity, or nil.
func LayoutOf(e *pb.Entity) *pb.Layout {
	if len(e.Packed) == 0 {
		return e.Layout
	}
	layout, _ := protowire.ConsumeBytes(e.Packed)
	return SharedLayout(layout)
}

// Change gives an entity a newer layout, the samples of an update, and what a combiner has collected. Each may be
// empty. With pack, a small entity is left packed. It returns what the visits among the samples send to items, whose
// keys are ENTITY/KEY.
func Change(e *pb.Entity, pack bool, layout, samples []byte, collected []*pb.Series) (pairs []*pb.Delivery) {
	if pack && len(e.Packed) > 0 && len(layout)+len(collected) == 0 && Visits(samples) == 0 {
		if longer := withTail(e.Packed, samples); longer != nil {
			e.Packed = longer
			return nil
		}
	}
	w, view := scratches.Get().(*scratch), e
	defer scratches.Put(w)
	if len(e.Packed) > 0 {
		view = must(w.unpack(e.Packed))
	}
	SetLayout(view, SharedLayout(layout))
	var out outbox
	Samples(&pb.Update{Samples: samples}, func(id uint32, sample Sample) { Of(view).add(id, sample, &out) })
	Of(view).Merge(collected, math.MaxInt64)
	switch {
	case pack && packable(view):
		e.Packed, e.Layout, e.Series = w.pack(view), nil, nil
	case view != e:
		e.Packed, e.Layout, e.Series = nil, view.Layout, cloneAll(view.Series)
	}
	return out.deliveries
}

func cloneAll(all []*pb.Series) (cloned []*pb.Series) {
	for _, s := range all {
		cloned = append(cloned, proto.CloneOf(s))
	}
	return cloned
}

// Unpack replaces the packed form of an entity.
func Unpack(e *pb.Entity) error {
	if len(e.Packed) == 0 {
		return nil
	}
	view, err := new(scratch).unpack(e.Packed)
	if err == nil {
		e.Packed, e.Layout, e.Series = nil, view.Layout, view.Series
	}
	return err
}

// Read calls f with the layout and series of an entity, and the samples of some further updates. It does not modify the
// entity. The view is valid during the call, and must not be modified.
func Read(e *pb.Entity, updates [][]byte, f func(view *pb.Entity)) {
	if len(e.Packed) == 0 && len(updates) == 0 {
		f(e)
		return
	}
	w := scratches.Get().(*scratch)
	defer scratches.Put(w)
	var view *pb.Entity
	if len(e.Packed) > 0 {
		view = must(w.unpack(e.Packed))
	} else {
		view = w.copyColumns(e)
	}
	for _, samples := range updates {
		Samples(&pb.Update{Samples: samples}, func(id uint32, sample Sample) {
			if s, ok := Of(view).open(id); ok && sample.Kind == Plain {
				series{Series: s.Series}.add(sample) // without its shape, a series leaves the shared tiles alone
			}
		})
	}
	f(view)
}

// copyColumns returns an entity that shares only the tiles of another.
func (w *scratch) copyColumns(e *pb.Entity) *pb.Entity {
	w.numbers = w.numbers[:0]
	view := &pb.Entity{Layout: e.Layout}
	for _, s := range e.Series {
		times, values := append(w.column(len(s.Times))[:0], s.Times...), append(w.column(len(s.Values))[:0], s.Values...)
		view.Series = append(view.Series, &pb.Series{Id: s.Id, Times: times, Values: values, Texts: slices.Clone(s.Texts),
			Tiles: s.Tiles, Rest: s.Rest, Newest: s.Newest})
	}
	return view
}
