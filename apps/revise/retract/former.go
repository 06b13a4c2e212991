package retract

import (
	"context"
	"slices"

	"github.com/granary-dev/granary/grains/app/plan"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// A case keeps the values of a label that an edit has replaced, and a rollback would bring them back. A retraction
// therefore also reaches the labels that the backfills of earlier versions have taken from its event.

// loadFormer adds the listed versions after an apply time that have labels which the app no longer has.
func (r *retractor) loadFormer(ctx context.Context, after int64) error {
	for _, applied := range r.app.State.History {
		if applied.Time <= after || applied.Number == r.app.Active.Number || slices.Contains(r.loaded, applied.Number) {
			continue
		}
		v, err := r.Apps.Version(ctx, r.name, applied.Number)
		if err != nil {
			return err
		}
		r.loaded = append(r.loaded, applied.Number)
		if !slices.ContainsFunc(slices.Concat(plan.LabelIDs(v.Spec), plan.AliasSchemes(v.Spec)), r.isUnknownLabel) {
			continue
		}
		draft, err := plan.Draft(v.Spec)
		if err != nil {
			return err
		}
		r.former = append(r.former, draft)
	}
	return nil
}

// versions returns the app and its former versions.
func (r *retractor) versions() []*plan.App { return append([]*plan.App{r.app.App}, r.former...) }

func (r *retractor) isUnknownLabel(id uint32) bool {
	return !slices.ContainsFunc(r.versions(), func(a *plan.App) bool {
		return plan.SchemeIn(a.Active.Version, id) != nil ||
			slices.ContainsFunc(a.Active.Labels, func(l *plan.Label) bool { return l.Id == id })
	})
}

// labelsOf returns the ids of an event's cases, and the labels that it has given, in any version.
func (r *retractor) labelsOf(e *ownedEvent) (ids []string, labels []*pb.Labelling) {
	for _, a := range r.versions() {
		stored := e.Read(a)
		id, _, given := stored.Labels(0)
		ids, labels = append(ids, id), withLabels(labels, given)
	}
	return append(ids, e.CaseIDs...), withLabels(labels, e.Labels)
}

// withLabels adds those among some further labels that have another id or case.
func withLabels(labels, more []*pb.Labelling) []*pb.Labelling {
	known := labels
	for _, l := range more {
		same := func(other *pb.Labelling) bool { return other.Label.Id == l.Label.Id && other.Key == l.Key }
		if !slices.ContainsFunc(known, same) {
			labels = append(labels, l)
		}
	}
	return labels
}
