package retract

import (
	"context"
	"slices"

	"github.com/granary-dev/granary/apps/stored/entities"
	"github.com/granary-dev/granary/grains/app/kinds/entitykind"
	"github.com/granary-dev/granary/grains/app/plan"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// namedEvents returns the types of events whose ids and aliases the search takes.
func (f *idSearch) namedEvents() (names []string) {
	if !f.byTarget() {
		return []string{f.event.Name}
	}
	for _, source := range f.event.Gives {
		names = append(names, source.Event)
	}
	for _, source := range f.event.Claims {
		names = append(names, source.Of)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// addAliases makes the search find an event by its alias, and a label by any name of its event.
func (f *idSearch) addAliases(ctx context.Context, ids []string) error {
	for _, event := range f.namedEvents() {
		if plan.AliasScheme(f.app.Active.Spec, event) == 0 {
			continue
		}
		err := f.barrier.AwaitLabels(ctx, f.app.Active.Spec.App)
		if err != nil {
			return unfinished(err)
		}
		keys, err := entities.FollowAliases(ctx, f.grains, f.app.Active, f.caseKeys(event, ids)...)
		for i, key := range keys {
			f.want(plan.CaseID(key), ids[i])
		}
		if err == nil && f.byTarget() {
			err = f.wantAliasesOf(ctx, keys)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (f *idSearch) wantAliasesOf(ctx context.Context, keys []string) error {
	cases, err := entities.Cases(ctx, f.grains, keys)
	if err != nil {
		return err
	}
	aliases := entities.AliasesOf(cases)
	claimed, err := entities.FollowAliases(ctx, f.grains, f.app.Active, aliases...)
	for i, alias := range aliases {
		f.want(plan.CaseID(alias), f.wanted[plan.CaseID(claimed[i])]...)
	}
	return err
}

// want makes the events that are stored with a name count for some ids of the request.
func (f *idSearch) want(name string, ids ...string) { f.wanted[name] = append(f.wanted[name], ids...) }

// completeClaims lets all decisions keep their journaled values if a retracted claim has forwarded no label. Otherwise
// the labels may move to any other event.
func (r *retractor) completeClaims(ctx context.Context, messages []*pb.RetractEvent) error {
	var aliases []string
	var claimants []*pb.RetractEvent
	for _, m := range messages {
		for _, l := range m.Labels {
			if plan.IsClaim(l.Label) {
				aliases = append(aliases, l.Key)
				claimants = append(claimants, m)
			}
		}
	}
	cases, err := entities.Cases(ctx, r.Grains, aliases)
	for i, c := range cases {
		if len(c.Forwarded) == 0 {
			claimants[i].Keys = append(claimants[i].Keys, entitykind.LabelHash(aliases[i], ""))
		}
	}
	return err
}
