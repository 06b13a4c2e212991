package lists

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/kinds/listkind"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/app/table"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Sizes of the caches of parts and of states.
const listCacheBytes, listStateBytes = 2 * listkind.MaxListBytes, 32 << 20

type listsState struct {
	*pb.Lists
	revision actors.Revision
}

// readLists returns the current state of an app's lists, which is shared. It is transferred only if it has changed.
func (s *Service) readLists(ctx context.Context, name string) (*pb.Lists, error) {
	kind, err := s.grains.Kind(app.ListsKind)
	if err != nil {
		return nil, err
	}
	known, get := s.states.Get(name), &actors.Get{Kind: kind, Key: name}
	if known.Lists != nil {
		get.Known = &known.revision
	}
	err = s.grains.Fetch(ctx, s.grains.Table().Shard("", kind.Name, name), &actors.Read{Get: get})
	if err != nil || get.Unchanged() {
		return known.Lists, err
	}
	state := &pb.Lists{}
	err = state.UnmarshalVT(get.State)
	if err == nil {
		s.states.Put(name, listsState{state, get.Revision()}, int64(len(name)+len(get.State)))
	}
	return state, err
}

// Read returns the current lists of an app, for decisions by a spec.
func (s *Service) Read(ctx context.Context, declared *appv1.Spec) (*plan.Lists, error) {
	state, err := s.readLists(ctx, declared.App)
	if err != nil {
		return nil, err
	}
	view := plan.ListsAt(state, s.apps.Now().UnixMicro())
	for _, l := range state.Named {
		if spec.Index(declared.Lists, l.Spec.Name) < 0 {
			continue
		}
		t, err := s.loadTable(ctx, l)
		if err != nil {
			return nil, err
		}
		view.SetTable(l.Spec.Name, &t)
	}
	return view, nil
}

// loadTable takes nil for an empty list.
func (s *Service) loadTable(ctx context.Context, l *pb.NamedList) (table.Table, error) {
	t := table.Table{List: l}
	for _, key := range l.GetParts() {
		part := s.parts.Get(key)
		if part == nil {
			part = &pb.ListPart{}
			err := s.grains.Get(ctx, app.ListPartGrain(key), part)
			if err != nil {
				return t, err
			}
			if part.Text == "" {
				return t, answer.Outcome(actors.Unavailable,
					"some rows of the list "+l.Spec.Name+" are missing; try again, and replace the list if that persists")
			}
			s.parts.Put(key, part, int64(table.Parts{part}.Bytes()))
		}
		t.Parts = append(t.Parts, part)
	}
	return t, nil
}

// namedList is a list that is declared or has rows. One of the two stands in for the other in its format.
type namedList struct {
	plan.ListFormat
	app   string
	all   *pb.Lists
	state *pb.NamedList // nil without rows
	// deletions tells the app from a later one of the same name.
	deletions uint32
	// undeclared is the error for adding rows, if the app no longer has the list.
	undeclared error
	// pins is set if a ranking takes positions from the list.
	pins bool
	// scopes is nil unless the list is built in.
	scopes *plan.App
}

// withScope converts the NAME of a built-in list's NAME/KEY.
func (l *namedList) withScope(key string, convert func(*plan.App, string) string) string {
	name, rest, ok := strings.Cut(key, "/")
	if l.scopes == nil || !ok {
		return key
	}
	return convert(l.scopes, name) + "/" + rest
}

func (l *namedList) formatRow(row table.Row) *appv1.ListRow {
	formatted := l.Format(row)
	formatted.Key = l.withScope(formatted.Key, (*plan.App).ListName)
	return formatted
}

func (s *Service) openList(ctx context.Context, appName, name string) (*namedList, error) {
	a, err := s.apps.LoadFresh(ctx, appName)
	if err != nil {
		return nil, err
	}
	l := &namedList{app: appName, deletions: a.State.Deletions}
	l.all, err = s.readLists(ctx, appName)
	if err != nil {
		return nil, err
	}
	l.state = table.Named(l.all, name)
	declared := cmp.Or(spec.Find(a.Newest().Spec.Lists, name), spec.Find(a.Active.Spec.Lists, name))
	if table.IsBuiltIn(name) {
		declared, l.scopes = table.BuiltInSpec(name), a.App
		l.state = table.BuiltInAt(l.all, s.apps.Now().UnixMicro()).Unexpired(name)
	}
	newest := a.Newest().Spec
	l.pins = slices.ContainsFunc(newest.Rank, func(r *appv1.RankSpec) bool {
		return spec.PinList(newest, r).GetName() == name
	})
	if declared == nil {
		l.undeclared = registry.Unknown(UnknownList, "list", name, spec.Names(a.Newest().Spec.Lists))
	}
	l.Declared, l.Stored = cmp.Or(declared, l.state.GetSpec()), cmp.Or(l.state.GetSpec(), declared)
	if l.Declared == nil {
		return nil, l.undeclared
	}
	return l, nil
}

func (s *Service) openToChange(ctx context.Context, appName, name string) (*namedList, error) {
	if table.IsBuiltIn(name) {
		return nil, answer.Invalid(InvalidList, "list", "%s is built in; change it with block, allow and unlist", name)
	}
	return s.openList(ctx, appName, name)
}

// Rows returns up to limit rows that follow a cursor, and the next cursor if there are more.
func (s *Service) Rows(ctx context.Context, req *appv1.GetListRowsRequest, cursor string, limit int,
) (_ *appv1.GetListRowsResponse, next string, _ error) {
	l, err := s.openList(ctx, req.App, req.List)
	if err != nil {
		return nil, "", err
	}
	t, err := s.loadTable(ctx, l.state)
	if err != nil {
		return nil, "", err
	}
	res := &appv1.GetListRowsResponse{Size: l.state.GetRows()}
	if l.scopes == nil {
		res.Revision = table.Revision(l.state)
	}
	if req.Find != "" {
		if l.Stored.Cidr && !table.IsAddress(req.Find) {
			return nil, "", answer.Invalid(InvalidList, "find", "is not an address or a range such as 203.0.113.0/24")
		}
		if row, found := t.Find(l.withScope(req.Find, (*plan.App).ListScope)); found {
			res.Rows = append(res.Rows, l.formatRow(row))
		}
		return res, "", nil
	}
	for row := range t.After(cursor) {
		if len(res.Rows) == limit {
			return res, cursor, nil
		}
		res.Rows = append(res.Rows, l.formatRow(row))
		cursor = row.Key
	}
	return res, "", nil
}
