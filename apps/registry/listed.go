package registry

import (
	"context"
	"fmt"
	"slices"

	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/table"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// checkListed refuses a version that would stop matching blocked or allowed keys. If the version plainly removes their
// entity or field, that is only a harm.
func (r *Registry) checkListed(ctx context.Context, a *App, next *plan.Version) (harms []string, err error) {
	if a.App == nil {
		return nil, nil
	}
	var keys map[string]int
	for _, v := range slices.Compact([]*plan.Version{a.Active, a.Newest()}) {
		for _, scope := range v.ScopesLostIn(next) {
			if keys == nil {
				keys, err = r.countListed(ctx, next.Spec.App)
			}
			if err != nil {
				return nil, err
			} else if keys[scope] == 0 {
				continue
			}
			name := a.ListName(scope)
			loss := fmt.Sprintf("this version would no longer match the blocked or allowed keys of %s (%d in all)", name,
				keys[scope])
			if !v.OnlyRemoves(next, scope) {
				return nil, &answer.Refusal{Code: codes.FailedPrecondition, Reason: KeysListed, Message: fmt.Sprintf(
					"%s; change an entity's name and key in two versions, or list the keys under a field that both versions "+
						"have and unlist them as %s", loss, name)}
			}
			harms = append(harms, loss)
		}
	}
	slices.Sort(harms)
	return slices.Compact(harms), nil
}

// countListed returns the number of blocked and allowed keys in each scope.
func (r *Registry) countListed(ctx context.Context, name string) (map[string]int, error) {
	state, keys := &pb.Lists{}, map[string]int{}
	err := r.Grains.Get(ctx, app.ListsGrain(name), state)
	for entry := range table.BuiltInAt(state, r.Now().UnixMicro()).Entries() {
		keys[entry.Scope]++
	}
	return keys, err
}
