package lists

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/table"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Awaited returns the new lists that an app's backfill reads, and that have been neither loaded nor cleared. It also
// counts the rows of all such new lists.
func (s *Service) Awaited(ctx context.Context, a *registry.App) (names []string, rows uint32, _ error) {
	if len(a.NewLists) == 0 || a.State.Backfill.Stage > 0 {
		return nil, 0, nil
	}
	state, err := s.readLists(ctx, a.Active.Spec.App)
	if err != nil {
		return nil, 0, err
	}
	for _, declared := range a.NewLists {
		stored := table.Named(state, declared.Name)
		rows += stored.GetRows()
		if !plan.CoversList(stored.GetSpec(), declared) && !slices.Contains(a.State.Backfill.ClearedLists, declared.Name) {
			names = append(names, declared.Name)
		}
	}
	return names, rows, nil
}

// DescribeAwaited adds those lists to the status of the backfill, if they can be read.
func (s *Service) DescribeAwaited(ctx context.Context, a *registry.App, b *appv1.Backfill) {
	b.AwaitedLists, _, _ = s.Awaited(ctx, a)
	if len(b.AwaitedLists) > 0 {
		b.Blocked = fmt.Sprintf("version %d waits for the rows of %s", a.Pending.Number, strings.Join(b.AwaitedLists, ", "))
		b.Remedy = plan.LoadRemedy(a.Active.Spec.App, b.AwaitedLists[0])
	}
}

// noteCleared ends a backfill's wait for a list. The lists' own state has no trace of an empty one.
func (s *Service) noteCleared(ctx context.Context, name, list string) error {
	a, err := s.apps.LoadFresh(ctx, name)
	if err != nil {
		return err
	}
	awaited, _, err := s.Awaited(ctx, a)
	if !slices.Contains(awaited, list) {
		return err
	}
	return s.grains.Ask(ctx, app.RegistryGrain(name), &pb.ListCleared{List: list}, nil)
}
