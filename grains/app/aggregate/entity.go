package aggregate

import (
	"math"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// A stored entity is either packed, or has a layout and series. The functions in this file take both forms, and panic
// on a corrupt one. All others take only the second.

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// LayoutOf returns the layout of an entity, or nil.
func LayoutOf(e *pb.Entity) *pb.Layout {
	if len(e.Packed) == 0 {
		return e.Layout
	}
	return SharedLayout(encodedLayoutOf(e))
}

// encodedLayoutOf keeps the form in which a packed entity got its layout.
func encodedLayoutOf(e *pb.Entity) (layout []byte) {
	if len(e.Packed) == 0 {
		layout, _ = e.Layout.MarshalVT() // it cannot fail
	} else {
		layout, _ = protowire.ConsumeBytes(e.Packed)
	}
	return layout
}

// Change gives an entity a newer layout, the samples of an update, and what a combiner has collected. Each may be
// empty. With pack, a small entity is left packed. It returns what the visits among the samples send to items, whose
// keys are ENTITY/KEY. It writes to the packed bytes in place, so the entity must not share them.
func Change(e *pb.Entity, pack bool, layout, samples []byte, collected []*pb.Series) (pairs []*pb.Delivery) {
	if pack && isCompact(layout) && len(e.Packed)+len(e.Series) == 0 { // the first samples go into the tail
		e.Packed, e.Layout, layout = packEmpty(layout), nil, nil
	}
	if pack && len(e.Packed) > 0 && len(layout)+len(collected) == 0 && Visits(samples) == 0 {
		if longer := withTail(e.Packed, samples); longer != nil {
			e.Packed = longer
			return nil
		}
	}
	w, view := scratches.Get().(*scratch), e
	defer scratches.Put(w)
	if len(e.Packed) > 0 {
		view = must(w.unpack(e.Packed, 0))
	} else if pack && len(e.Series) == 0 {
		view = w.reset(e.Layout, 0)
	}
	SetLayout(view, SharedLayout(layout))
	set := Of(view)
	if view != e {
		set = w.set()
	}
	var out outbox
	Samples(&pb.Update{Samples: samples}, func(id uint32, sample Sample) { set.add(id, sample, &out) })
	set.Merge(collected, math.MaxInt64)
	switch {
	case pack && packable(view):
		if len(layout) == 0 {
			layout = encodedLayoutOf(e)
		}
		e.Packed, e.Layout, e.Series = overwrite(e.Packed, w.pack(layout, view.Series)), nil, nil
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
	view, err := new(scratch).unpack(e.Packed, 0)
	if err == nil {
		e.Packed, e.Layout, e.Series = nil, view.Layout, view.Series
	}
	return err
}

// Read calls f with the layout and series of an entity, and the samples of some further updates. It does not modify the
// entity. The view is valid during the call, and must not be modified. Reads of one entity may run concurrently only
// if they have no updates.
func Read(e *pb.Entity, updates [][]byte, f func(view *pb.Entity)) {
	if len(e.Packed) == 0 && len(updates) == 0 {
		f(e)
		return
	}
	w := scratches.Get().(*scratch)
	defer scratches.Put(w)
	if len(e.Packed) > 0 {
		must(w.unpack(e.Packed, len(updates)))
	} else {
		w.borrow(e, len(updates))
	}
	for _, samples := range updates {
		Samples(&pb.Update{Samples: samples}, w.hold)
	}
	f(&w.entity)
}

// Newest returns the latest time of an entity's samples, or 0.
func Newest(e *pb.Entity) (newest int64) {
	Read(e, nil, func(view *pb.Entity) {
		for _, s := range view.Series {
			newest = max(newest, s.Newest)
		}
	})
	return newest
}
