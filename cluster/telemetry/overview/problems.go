package overview

import (
	"slices"
	"strings"

	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// Problem is a condition that needs an operator, such as a failing view.
type Problem struct {
	// Condition is a fixed name. Subject names what is affected, and may be empty.
	Condition, Subject string
	// Message describes the problem, and Remedy what the operator can do.
	Message, Remedy string
}

// Problems are those of one node.
type Problems []Problem

func (ps *Problems) warnings(node uint64) (all []*granaryv1.Warning) {
	if ps == nil {
		return nil
	}
	for _, p := range *ps {
		all = append(all, &granaryv1.Warning{
			Condition: p.Condition, Subject: p.Subject, NodeId: node, Message: p.Message, Remedy: p.Remedy})
	}
	return all
}

func problemsOf(warnings []*granaryv1.Warning) *Problems {
	if len(warnings) == 0 {
		return nil
	}
	var ps Problems
	for _, w := range warnings {
		ps = append(ps, Problem{w.GetCondition(), w.GetSubject(), w.GetMessage(), w.GetRemedy()})
	}
	return &ps
}

// problems returns those of the nodes that are up. One that several nodes report is listed once.
func (v *View) problems() (all []*granaryv1.Warning) {
	seen := map[[2]string]bool{}
	for _, n := range v.Nodes {
		if n.Status != Up || n.Load == nil {
			continue
		}
		for _, w := range n.Load.Problems.warnings(n.ID) {
			if key := [2]string{w.GetCondition(), w.GetMessage()}; !seen[key] {
				all, seen[key] = append(all, w), true
			}
		}
	}
	return all
}

func (v *View) problemNotice() string {
	var names []string
	for _, w := range v.problems() {
		names = append(names, strings.ReplaceAll(w.GetCondition(), "_", " "))
	}
	if len(names) == 0 {
		return ""
	}
	slices.Sort(names)
	return "; needs attention: " + strings.Join(slices.Compact(names), ", ")
}
