package app

import (
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/cli"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// skippedRules has a line for each rule that waited for a training. The API counts that among a rule's failures, but
// every new app starts so, and its user has nothing to correct.
type skippedRules []string

func (s *skippedRules) add(rule string, events int64) {
	if events > 0 {
		*s = append(*s, fmt.Sprintf("rule %s skipped %s before its model was trained", rule, cli.Plural(events, "event")))
	}
}

func (s *skippedRules) print(a *cli.App) error {
	if len(*s) == 0 {
		return nil
	}
	_, err := fmt.Fprintf(a.Out, "\n%s\n", strings.Join(*s, "\n"))
	return err
}

// failedRules leaves out the rules that waited for a training.
func failedRules(d *appv1.Decision) []string {
	return slices.DeleteFunc(slices.Clone(d.Failed), func(rule string) bool { return slices.Contains(d.Untrained, rule) })
}

// failures leaves out the events on which a rule waited for a training.
func failures(r *appv1.RuleStats) *appv1.Hits {
	rest := proto.CloneOf(r.Failed)
	rest.Count -= r.Untrained.Count
	for i, l := range r.Untrained.Labels {
		rest.Labels[i].Positives -= l.Positives
		rest.Labels[i].Negatives -= l.Negatives
		rest.Labels[i].Matured -= l.Matured
		rest.Labels[i].Immature -= l.Immature
	}
	return rest
}
