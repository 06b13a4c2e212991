package lists

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/table"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Limits of one edit, which keep the grain of an app's lists small.
const maxEditRows, maxEditBytes = 1000, 128 << 10

// Edit is AppService.EditList.
func (s *Service) Edit(ctx context.Context, req *appv1.EditListRequest) (*appv1.EditListResponse, error) {
	if n := len(req.Add) + len(req.Remove); n == 0 || n > maxEditRows || req.SizeVT() > maxEditBytes {
		return nil, answer.Invalid(InvalidList, "add",
			"an edit adds or removes 1 to %d rows, with at most %d KiB; split a larger one, or replace the list",
			maxEditRows, maxEditBytes>>10)
	}
	for { // a conflict means that another call has made progress
		l, err := s.openToChange(ctx, req.App, req.List)
		if err != nil {
			return nil, err
		}
		reply, err := s.tryEdit(ctx, l, req)
		if err != nil {
			return nil, err
		}
		if !reply.Conflict {
			return &appv1.EditListResponse{Changed: reply.Changed, Size: reply.Rows}, s.awaitNodes(ctx, req.App)
		}
	}
}

func (s *Service) tryEdit(ctx context.Context, l *namedList, req *appv1.EditListRequest) (*pb.ListWritten, error) {
	stored, rows, err := l.parseEdit(req)
	if err != nil {
		return nil, err
	}
	t, err := s.loadTable(ctx, l.state)
	if err != nil {
		return nil, err
	}
	if table.NeedsCompaction(l.state) {
		return &pb.ListWritten{Conflict: true}, s.compact(ctx, l, t)
	}
	edit := &pb.EditList{Spec: stored, Generation: l.state.GetGeneration(), Edits: t.Edits(rows)}
	reply := &pb.ListWritten{}
	return reply, s.askLists(ctx, l.app, "add", edit, reply)
}

func (l *namedList) parseEdit(req *appv1.EditListRequest) (stored *appv1.ListSpec, _ []table.Row, _ error) {
	switch {
	case len(req.Add) == 0:
	case l.undeclared != nil:
		return nil, nil, l.undeclared
	case !table.SameKeys(l.Declared, l.Stored):
		return nil, nil, answer.Invalid(InvalidList, "list",
			"the rows of %s were stored with another type or ignore_case; replace or clear the list first", req.List)
	}
	var removed []table.Row
	for i, text := range req.Remove {
		key, err := table.ParseKey(l.Stored, text)
		if err != nil {
			return nil, nil, answer.Invalid(InvalidList, fmt.Sprintf("remove[%d]", i), "%v", err)
		}
		removed = append(removed, table.Row{Key: key})
	}
	format := l.Extended()
	added, err := parseRows(format, "add", req.Add)
	return format.Stored, table.Sorted(slices.Concat(removed, added)), err
}

func parseRows(format plan.ListFormat, field string, rows []*appv1.ListRow) ([]table.Row, error) {
	parsed, err := format.ParseAll(rows)
	if bad, ok := errors.AsType[*plan.RowError](err); ok {
		return nil, answer.Invalid(InvalidList, fmt.Sprintf("%s[%d]", field, bad.Index), "%v", bad.Err)
	}
	return parsed, err
}

// compact merges the edits of a list into its parts. It only pauses if another call may be doing that.
func (s *Service) compact(ctx context.Context, l *namedList, t table.Table) error {
	if !s.startPacking() {
		return s.pause(ctx, packingPoll)
	}
	defer s.packing.Store(false)
	install := &pb.InstallList{List: &pb.NamedList{Spec: l.Stored, Generation: l.state.Generation}}
	_, err := s.install(ctx, l, install, slices.Collect(t.After("")))
	return err
}
