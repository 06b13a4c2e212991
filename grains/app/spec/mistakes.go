package spec

import (
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/granary-dev/granary/internal/lazyregexp"
	"github.com/granary-dev/granary/internal/spelling"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// refusals are what other systems call a decline.
var refusals = []string{"block", "blocked", "deny", "denied", "refuse", "refused", "reject", "rejected", "stop"}

// checkOutcomes refuses the outcomes that look misspelt, unless the file lists them. It takes the node of each rule's
// outcome, which is nil for a rule with points.
func (p *parser) checkOutcomes(d *appv1.DecideSpec, thens []*yaml.Node) {
	o := p.decideOptions[d.Name]
	used := append([]*yaml.Node{o["otherwise"], o["blocked"], o["allowed"]}, thens...)
	used = slices.DeleteFunc(used, func(n *yaml.Node) bool { return n == nil })
	if o["outcomes"] != nil {
		p.checkListedOutcomes(d, o["outcomes"], used)
		return
	}
	known := append([]string{Approve, Review, DefaultBlocked}, d.Stops...)
	for _, n := range used {
		meant := slices.IndexFunc(known, func(outcome string) bool { return spelling.IsTypo(n.Value, outcome) })
		switch {
		case slices.Contains(known, n.Value):
		case meant >= 0:
			p.fail(n, "unknown outcome %q; did you mean %q? If not, list all outcomes under outcomes", n.Value, known[meant])
		case slices.Contains(refusals, strings.ToLower(n.Value)) && !d.HasStops && !Stops(d, n.Value):
			p.fail(n, "the outcome %q is not a stop, so its events would count as having taken place; write %s, or list "+
				"it under stops", n.Value, d.Blocked)
		default:
			known = append(known, n.Value)
		}
	}
}

func (p *parser) checkListedOutcomes(d *appv1.DecideSpec, list *yaml.Node, used []*yaml.Node) {
	var listed []string
	for _, n := range p.list(list, "outcomes", MaxRules) {
		listed = append(listed, p.outcome(n, "an outcome"))
	}
	for _, n := range used {
		if !slices.Contains(listed, n.Value) {
			p.fail(n, "%s", spelling.Unknown("outcome", n.Value, listed))
		}
	}
	checkDefault := func(key, outcome string) {
		if p.decideOptions[d.Name][key] == nil && !slices.Contains(listed, outcome) {
			p.fail(list, "%s defaults to %s, which is not among the outcomes; list it, or set %[1]s", key, outcome)
		}
	}
	checkDefault("otherwise", d.Otherwise)
	checkDefault("blocked", d.Blocked)
}

// checkReach refuses the rules that can never decide.
func (p *parser) checkReach(d *appv1.DecideSpec, conditions []expression) {
	thresholds := make([]threshold, len(d.Rules))
	for i, r := range d.Rules {
		t := thresholdOf(r.When)
		thresholds[i] = t
		if Find(p.spec.Models, t.variable).GetLabel() != "" && !t.below && t.bound > 1 {
			p.fail(conditions[i].node, "the rule never matches, because %s is a probability from 0 to 1", t.variable)
			continue
		}
		for j, earlier := range d.Rules[:i] {
			competes := !r.Shadow && !earlier.Shadow && earlier.Then != "" && r.Then != "" && earlier.Then != r.Then
			if competes && (earlier.When == "true" || earlier.When == r.When || thresholds[j].covers(t)) {
				p.fail(conditions[i].node, "the rule never decides, because the rule %s matches first; move it above that, "+
					"or remove it", earlier.Name)
				break
			}
		}
	}
}

// threshold is a condition that compares one variable with a number. It is zero for any other condition.
type threshold struct {
	variable         string
	below, inclusive bool
	bound            float64
}

var canonicalThreshold = lazyregexp.MustCompile(`^([\w.]+) ([<>])(=?) (-?\d\S*)$`)

func thresholdOf(when string) threshold {
	parts := canonicalThreshold.FindStringSubmatch(when)
	if parts == nil {
		return threshold{}
	}
	bound, err := strconv.ParseFloat(parts[4], 64)
	if err != nil {
		return threshold{}
	}
	return threshold{parts[1], parts[2] == "<", parts[3] == "=", bound}
}

// covers reports whether t matches whenever the other does.
func (t threshold) covers(other threshold) bool {
	switch {
	case t.variable == "" || t.variable != other.variable || t.below != other.below:
		return false
	case t.bound == other.bound:
		return t.inclusive || !other.inclusive
	}
	return t.below == (t.bound > other.bound)
}
