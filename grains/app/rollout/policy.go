package rollout

import (
	"regexp"
	"slices"
	"strconv"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
)

// evenOdds is the threshold of a rule that names none, such as "risk * cents > 500".
const evenOdds = 0.5

// Policy is what an app's file says about a learnt model.
type Policy struct {
	// Thresholds are those of the live rules, the lowest one of a stop first. It is empty if no live rule uses the model.
	Thresholds []float64
	// Pin is that of the active version, and PendingPin that of the pending one. Either may be 0.
	Pin, PendingPin uint32
	// Serves, if set, reports whether the active version has the inputs with some ids.
	Serves func(columns []uint32) bool
}

// Policies returns the policies of the active models of the trainer with a key. The app may be nil.
func Policies(p *plan.App, key string) map[string]Policy {
	if p == nil {
		return nil
	}
	policies, v := map[string]Policy{}, p.Active
	for _, m := range v.Spec.Models {
		if m.Label == "" || plan.LabelKey(v.Spec.App, v.Label(m.Label).Id) != key {
			continue
		}
		policy := Policy{Pin: m.Pin, PendingPin: spec.Find(p.Newest().Spec.Models, m.Name).GetPin()}
		policy.Serves = v.Event(m.Events[0]).HasColumns
		if d := v.Event(m.Events[0]).Decider; d != nil {
			policy.Thresholds = thresholds(d, m.Name)
		}
		policies[m.Name] = policy
	}
	return policies
}

func thresholds(d *plan.Decider, model string) []float64 {
	var stops, others []float64
	for i, r := range d.Rules {
		switch {
		case r.Shadow || spec.Index(d.Reads(i).Models, model) < 0:
		case spec.Stops(d.DecideSpec, r.Then):
			stops = append(stops, thresholdsIn(r.When, model)...)
		default:
			others = append(others, thresholdsIn(r.When, model)...)
		}
	}
	slices.Sort(stops)
	slices.Sort(others)
	return slices.Compact(append(stops, others...))
}

// comparison relies on the uniform spacing of stored expressions.
var comparison = regexp.MustCompile(`([\w.-]+) [<>]=? ([\w.-]+)`)

func thresholdsIn(condition, model string) (found []float64) {
	for _, match := range comparison.FindAllStringSubmatch(condition, -1) {
		name, number := match[1], match[2]
		if number == model {
			name, number = number, name
		}
		threshold, err := strconv.ParseFloat(number, 64)
		if name == model && err == nil && threshold > 0 && threshold < 1 {
			found = append(found, threshold)
		}
	}
	if found == nil {
		return []float64{evenOdds}
	}
	return found
}
