package entitykind

import (
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/kinds/casekind"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/system/review"
	"github.com/granary-dev/granary/internal/entry"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// needsReview guesses from the defaults what an app's own outcomes mean. A default may itself be review or decline.
func needsReview(d *appv1.DecideSpec, outcome string) bool {
	return outcome == "review" || outcome == "decline" ||
		outcome != "approve" && outcome != d.Otherwise && outcome != d.Allowed
}

// flag returns nil unless a live decision needs a review.
func flag(r *grains.Reader, stored *plan.Stored, d *appv1.Decision) *pb.Flag {
	if !needsReview(stored.Event.Decider.DecideSpec, d.Outcome) {
		return nil
	}
	f := &pb.Flag{Publish: true}
	if _, owner, _ := plan.SplitKey(r.Key()); owner != plan.Unowned {
		f.Entities = []string{r.Key()}
	}
	for i, t := range stored.Event.Targets {
		if key := stored.GrainKeys[i]; key != "" && key != r.Key() && !t.Repeats(stored.Row) {
			f.Entities = append(f.Entities, key)
		}
	}
	terms := review.Terms{Outcome: d.Outcome, Rule: d.Rule, Keys: []string{d.Id}}
	for _, entity := range f.Entities {
		_, _, key := plan.SplitKey(entity)
		terms.Keys = append(terms.Keys, key)
	}
	f.Review = review.NewKey(r, app.RegistryRef(r.Key()).Key, stored.Time, terms)
	label := casekind.ReviewLabel(stored.Event)
	if label != nil {
		f.Label, f.LabelName = label.Id, label.Name
		f.Unless, f.UnlessName = label.UnlessID, label.Unless
	}
	return f
}

// ReviewOf returns the key of the review that a record of an owner has opened, or "".
func ReviewOf(r *entry.Record) (string, error) {
	if r.Type != entry.Input || r.Event != app.EventType && r.Event != app.RecheckType {
		return "", nil
	}
	routing := &pb.Routing{}
	err := routing.UnmarshalVT(r.Value())
	return routing.Flag.GetReview(), err
}
