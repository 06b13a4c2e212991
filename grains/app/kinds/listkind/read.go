package listkind

import (
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/table"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// partTimeout is above the default, because parts are large and no earlier copy can stand in for one.
const partTimeout = 2 * time.Second

func listPartRef(key string) grains.Ref { return grains.Ref{Kind: app.ListPartKind, Key: key} }

// Lookup returns the lookup from which those of the parts follow.
func Lookup(key string, s *appv1.Spec, required bool) grains.Lookup {
	l := grains.Lookup{Grain: app.ListsRef(key), MaxAge: app.MaxAge, IgnoreEventTime: true, Required: required}
	if len(s.Lists) > 0 {
		l.Then = func(_ string, _, state proto.Message) []grains.Lookup {
			return partLookups(s, state.(*pb.Lists), required)
		}
	}
	return l
}

func partLookups(s *appv1.Spec, state *pb.Lists, required bool) (lookups []grains.Lookup) {
	add := func(parts []string, prefetch bool) {
		lookups = slices.Grow(lookups, len(parts))
		for _, key := range parts {
			lookups = append(lookups, grains.Lookup{Grain: listPartRef(key), Immutable: true, Prefetch: prefetch,
				Required: required, Timeout: partTimeout})
		}
	}
	for _, declared := range s.Lists {
		add(table.Named(state, declared.Name).GetParts(), false)
	}
	add(state.Announced, true)
	return lookups[:min(len(lookups), grains.MaxLookups)]
}

// Unavailable reports whether the empty state may stand in for an app's lists, or for a part of one.
func Unavailable(r *grains.Reader, s *appv1.Spec) bool {
	head := grains.Other[*pb.Lists](r, app.ListsRef(r.Key()))
	for _, declared := range s.Lists {
		for _, key := range table.Named(head.State, declared.Name).GetParts() {
			if part := grains.Other[*pb.ListPart](r, listPartRef(key)); part.Degraded && part.Seq == 0 {
				return true
			}
		}
	}
	return head.Degraded && head.Seq == 0
}

// Read falls back on the node's last copy. A named list is unavailable if a part of it no longer exists.
func Read(r *grains.Reader, s *appv1.Spec, view *plan.Lists) (degraded bool) {
	head := grains.Other[*pb.Lists](r, app.ListsRef(r.Key()))
	*view = *plan.ListsAt(head.State, r.Now().UnixMicro())
	complete := setTables(view, s, head, func(key string) *pb.ListPart {
		return grains.Other[*pb.ListPart](r, listPartRef(key)).State
	})
	return head.Degraded || !complete
}

// LastLists returns the lists that the node keeps, without waiting for a read.
func LastLists(last grains.LastCopy, s *appv1.Spec, now int64) *plan.Lists {
	state, _ := last(app.ListsRef(s.App)).(*pb.Lists)
	view := plan.ListsAt(state, now)
	setTables(view, s, grains.Copy[*pb.Lists]{State: state, Degraded: state == nil}, func(key string) *pb.ListPart {
		part, _ := last(listPartRef(key)).(*pb.ListPart)
		return part
	})
	return view
}

// setTables reports whether it has found every part.
func setTables(view *plan.Lists, s *appv1.Spec, head grains.Copy[*pb.Lists], part func(key string) *pb.ListPart) bool {
	complete := true
	for _, declared := range s.Lists {
		if l := table.Named(head.State, declared.Name); l != nil {
			t := readTable(l, part)
			view.SetTable(declared.Name, t)
			complete = complete && t != nil
		} else if head.Degraded && head.Seq == 0 {
			view.SetTable(declared.Name, nil)
		}
	}
	return complete
}

// readTable returns nil if a part could not be read.
func readTable(l *pb.NamedList, part func(key string) *pb.ListPart) *table.Table {
	t := &table.Table{List: l, Parts: make(table.Parts, len(l.Parts))}
	for i, key := range l.Parts {
		t.Parts[i] = part(key)
		if t.Parts[i].GetText() == "" {
			return nil
		}
	}
	return t
}
