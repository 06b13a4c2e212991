package warning

import (
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// Mistakes describes the parts of a compiled version that cannot give a right result.
func Mistakes(v *plan.Version) []string {
	var mistakes texts
	for _, timer := range spec.Timers(v.Spec) {
		mistakes = append(mistakes, timerMistakes(v, timer)...)
	}
	for _, label := range v.Spec.Labels {
		if _, mixed := spec.LabelCurrency(v.Spec, label); mixed && spec.IsRanked(v.Spec, label.Event) {
			mistakes.add("the amounts of %s may be in several currencies; select one, as in where: currency == 'EUR', or "+
				"convert them in a field with a name such as eur_cents", label.Name)
		}
	}
	return mistakes
}

func timerMistakes(v *plan.Version, e *appv1.EventSpec) (mistakes texts) {
	for _, owner := range plan.OwnersOf(v.Version, e.Parent).GetEntities() {
		if ttl := spec.EntityOf(v.Spec, owner).TtlMicros; ttl > 0 && ttl <= e.Timer.WaitMicros {
			mistakes.add("%s cannot fire once its %s event is deleted; make the ttl of %s longer than wait", e.Name,
				e.Parent, owner)
		}
	}
	entity := v.Entity(spec.EntityOf(v.Spec, e.Timer.Per).Name)
	for i, f := range entity.Features {
		ended := f.Event == e.Parent && e.Timer.Where == "" && f.SessionMicros > 0 && f.SessionMicros < e.Timer.WaitMicros
		if ended && ruleReads(v.Event(e.Name), entity, i) {
			mistakes.add("%s.%s is empty in the rules of %s, because its session is shorter than wait; make the two equal "+
				"to read the session that has ended", entity.Name, f.Name, e.Name)
		}
	}
	return mistakes
}
