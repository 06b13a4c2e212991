package history

import (
	"context"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/apps/analyze/training"
	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/grains/app"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

var _ training.Cases = (*Reader)(nil)

// HasUniqueIDs implements [training.Cases].
func (r *Reader) HasUniqueIDs(ctx context.Context, file *appv1.Spec, event string) (bool, error) {
	return r.Locate.HasUniqueIDs(ctx, r.App, file, event)
}

// LabelMayHaveWaited implements [training.Cases]. A case tells its tally when an event finds a waiting label.
func (r *Reader) LabelMayHaveWaited(ctx context.Context, label uint32, since int64) (bool, error) {
	state := r.App.State
	wasActive := func(l *pb.LabelVersion) bool {
		return l.Id == label && (l.Since == state.Created || since > state.Changed)
	}
	active := slices.Concat(state.Active.Labels, state.Active.AliasSchemes)
	if !slices.ContainsFunc(active, wasActive) || !r.Locate.TalliesAreCurrent(ctx, state.Active.Spec.App) {
		return true, nil
	}
	request := scan.Request{Source: scan.Events, Name: app.TallyKind, Keys: scan.Prefix(state.Active.Spec.App + "/"),
		Types: []string{string(proto.MessageName(&pb.Mismatch{}))}, Time: scan.Interval{From: since}}
	for page, err := range r.Scanner.Pages(ctx, request) {
		if err != nil || page.ExpiredBefore > since {
			return true, err
		}
		for i := range page.Rows {
			var m pb.Mismatch
			err := m.UnmarshalVTUnsafe(page.Rows[i].Data)
			if err != nil || m.Label == label && m.Count < 0 {
				return true, err
			}
		}
	}
	return false, nil
}
