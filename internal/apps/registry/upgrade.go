package registry

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/apps/capability"
	"github.com/granary-dev/granary/internal/kinds/app/plan"
	"github.com/granary-dev/granary/internal/kinds/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// checkFile refuses a file that needs an inactive capability.
func checkFile(catalog *grains.Catalog, state *pb.App, f *File) error {
	lacks := func(c capability.Capability) bool { return !c.ActiveIn(catalog) }
	active := state.Active.GetSpec()
	switch needs := spec.Requires(plan.WithGenerations(state, f.Spec)); {
	case !capability.HasKeysOf(needs.Release, catalog):
		return capability.Refusal(describeRequirement(needs))
	case lacks(capability.ApplyMessages) && f.Message != "":
		return capability.Refusal("using a message")
	case lacks(capability.HoldoutSalt) && plan.HasHoldout(f.Spec) && (active == nil || !plan.HasHoldout(active)):
		return capability.Refusal("adding a holdout")
	case lacks(capability.Experiments) && plan.MixesExperiments(active, f.Spec):
		return capability.Refusal("changing the lists of a running experiment without renaming a variant")
	case lacks(capability.Merchandising) && plan.NeedsAllocation(active, f.Spec):
		return capability.Refusal("keeping visitors in their variants through this change of shares or variants")
	case lacks(capability.Lineage):
		return checkEntities(plan.WithLineage(state, f.Spec))
	}
	return nil
}

func describeRequirement(r spec.Requirement) string {
	use := "using " + r.Key
	if r.Place != "" {
		use += " in " + r.Place
	}
	return fmt.Sprintf("%s, which needs release %s,", use, r.Release)
}

// checkEntities refuses the entities that need their lineage to keep their grains, or their blocked and allowed keys.
func checkEntities(continued *appv1.Spec) error {
	for _, e := range continued.Entities {
		switch {
		case e.StoredAs != "":
			return capability.Refusal("renaming an entity to " + e.Name)
		case e.ListedAs != "":
			return capability.Refusal("changing the key of the entity " + e.Name)
		}
	}
	return nil
}

// checkResolved refuses a version whose owners, backfill or SQL tables need an inactive capability.
func (r *Registry) checkResolved(ctx context.Context, a *App, resolved plan.Resolution) error {
	if !capability.Lineage.ActiveIn(r.Grains.Catalog) {
		err := checkOwners(a.State, resolved.Version)
		if err != nil {
			return err
		}
	}
	if a.App != nil {
		next, err := plan.Compile(resolved.Version)
		if err != nil {
			return err
		}
		if work := r.NeedsUpgrade(a.Active, next, resolved.Since); work != "" {
			return capability.Refusal(work)
		}
	}
	return r.checkTables(ctx, a, resolved.Version.Spec)
}

// checkOwners refuses an edit that would store events where the deletion of their owner misses them. It accepts the
// owners that an earlier release chose, so that other edits remain possible.
func checkOwners(state *pb.App, next *pb.Version) error {
	accepted := next.Owners
	if state.Active != nil {
		accepted = slices.Concat(accepted, plan.NextOwners(state, state.Active.Spec))
	}
	for _, wanted := range plan.NextOwners(state, next.Spec) {
		switch {
		case slices.ContainsFunc(accepted, func(o *appv1.Ownership) bool { return proto.Equal(o, wanted) }):
		case wanted.Of != "":
			return capability.Refusal(fmt.Sprintf("storing each %s so that it is erased with the %s that it labels",
				wanted.Event, wanted.Of))
		default:
			return capability.Refusal("replacing the owner of " + wanted.Event)
		}
	}
	return nil
}

// checkTables refuses a new SQL table that could take the name of an older one.
func (r *Registry) checkTables(ctx context.Context, a *App, file *appv1.Spec) error {
	if capability.TableDates.ActiveIn(r.Grains.Catalog) {
		return nil
	}
	var before []string
	after, err := r.TakenTables(ctx, file)
	if err == nil && a.App != nil {
		before, err = r.TakenTables(ctx, a.Active.Spec)
	}
	if err == nil && len(after) > len(before) {
		return capability.Refusal("adding an entity or event whose SQL name belongs to another table")
	}
	return err
}

// NeedsUpgrade names the work that must precede a version but needs an inactive capability, or returns "". The
// version's backfill is identified by since.
func (r *Registry) NeedsUpgrade(active, next *plan.Version, since int64) (work string) {
	if !canRetrain(r.Grains.Catalog) {
		if needed := plan.Retrainings(active, next); needed != nil {
			return describeRetraining(active, needed[0])
		}
	}
	if !capability.TieOrder.ActiveIn(r.Grains.Catalog) && len(OrderedSeries(next, since)) > 0 {
		return "backfilling a feature with first or last"
	}
	return ""
}

func describeRetraining(active *plan.Version, r plan.Retraining) string {
	var names []string
	addNames := func(e *plan.Event, ids []uint32) {
		for _, column := range e.Columns {
			if slices.Contains(ids, column.ID) && !slices.Contains(names, column.Name) {
				names = append(names, column.Name)
			}
		}
	}
	addNames(r.Event, r.Added)
	for _, m := range active.TrainingOf(r.Label.Id).GetModels() {
		addNames(active.Event(r.Label.Event), r.Lost(m.Name, m.Columns))
	}
	return fmt.Sprintf("retraining a model that learns %s for a new, removed or changed input (%s)", r.Label.Name,
		strings.Join(names, ", "))
}

// canRetrain also needs the registry's version, which keeps an app's version pending for its models.
func canRetrain(catalog *grains.Catalog) bool {
	return capability.Retraining.ActiveIn(catalog) && capability.Lineage.ActiveIn(catalog)
}

// keepInputs lets a file add fields and features while the examples cannot get them: a learnt model without a list of
// inputs keeps those that it has. It adds a warning for each such model.
func (f *File) keepInputs(active *appv1.Spec) {
	for _, m := range LearntModels(f.Spec) {
		serving := spec.Find(active.GetModels(), m.Name)
		if !m.AllInputs || serving.GetLabel() == "" {
			continue
		}
		known := plan.InputIDs(active, serving)
		var kept, added []string
		for i, id := range plan.InputIDs(f.Spec, m) {
			if slices.Contains(known, id) {
				kept = append(kept, m.Inputs[i])
			} else {
				added = append(added, m.Inputs[i])
			}
		}
		if kept != nil && added != nil {
			m.Inputs, m.AllInputs = kept, false
			f.warnings = append(f.warnings, fmt.Sprintf("the model %s does not learn from %s yet; %s, and then apply "+
				"the file again", m.Name, strings.Join(added, ", "), capability.Remedy))
		}
	}
}

// PredatesLineage reports whether an app may have been created before the versions of release 0.6.0 were active.
func (r *Registry) PredatesLineage(ctx context.Context, a *App) bool {
	first := a.State.History[0]
	e, err := r.readApply(ctx, a.Active.Spec.App, first)
	return err != nil || first.Number > 1 || len(e.Owners) == 0
}
