package lists

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/app/table"
	"github.com/granary-dev/granary/internal/excerpt"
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
	t, err := s.loadTable(ctx, l.state)
	if err != nil {
		return nil, err
	}
	stored, rows, err := l.parseEdit(t, req)
	if err != nil {
		return nil, err
	}
	expected, err := l.checkSeen(t, req.Seen, rows)
	if err != nil {
		return nil, err
	}
	if table.NeedsCompaction(l.state) {
		return &pb.ListWritten{Conflict: true}, s.compact(ctx, l, t)
	}
	if req.Merge {
		for _, row := range rows {
			expected = append(expected, t.Row(row.Key))
		}
	}
	edit := &pb.EditList{Spec: stored, Generation: l.state.GetGeneration(), Edits: t.Edits(rows),
		Expected: t.Edits(table.Sorted(expected)), Write: newWrite(ctx)}
	reply := &pb.ListWritten{}
	return reply, s.askLists(ctx, l.app, "add", edit, reply)
}

// parseEdit returns the sorted rows that a request sets or removes in a table.
func (l *namedList) parseEdit(t table.Table, req *appv1.EditListRequest,
) (stored *appv1.ListSpec, _ []table.Row, _ error) {
	switch {
	case len(req.Add) == 0:
	case l.undeclared != nil:
		return nil, nil, l.undeclared
	case !table.SameKeys(l.Declared, l.Stored):
		return nil, nil, answer.Invalid(InvalidList, "list",
			"the rows of %s were stored with another type or ignore_case; replace or clear the list first", req.List)
	}
	rows := map[string]table.Row{}
	for i, text := range req.Remove {
		key, err := table.ParseKey(l.Stored, text)
		if err != nil {
			return nil, nil, answer.Invalid(InvalidList, fmt.Sprintf("remove[%d]", i), "%v", err)
		}
		rows[key] = table.Row{Key: key}
	}
	earlier := func(key string) table.Row {
		if !req.Merge {
			return table.Row{}
		}
		return cmp.Or(rows[key], t.Row(key))
	}
	format := l.Extended()
	for i, added := range req.Add {
		row, err := format.Merge(added, earlier)
		if err == nil {
			err = l.checkPin(format, row)
		}
		if err != nil {
			return nil, nil, answer.Invalid(InvalidList, fmt.Sprintf("add[%d]", i), "%v", err)
		}
		rows[row.Key] = row
	}
	return format.Stored, table.Sorted(slices.Collect(maps.Values(rows))), nil
}

// checkPin refuses a row that a ranking would skip.
func (l *namedList) checkPin(format plan.ListFormat, row table.Row) error {
	if !l.pins {
		return nil
	}
	if position, _ := format.Values(row)[spec.Position].(int64); position < 1 {
		return fmt.Errorf("key %q: the list pins items, so position must be a whole number from 1", excerpt.Of(row.Key))
	}
	return nil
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
