package overview

import (
	"slices"

	"github.com/granary-dev/granary/internal/problem"
)

func (n *Node) reports(condition string) bool {
	if n.Status != Up || n.Load == nil || n.Load.Problems == nil {
		return false
	}
	return slices.ContainsFunc(*n.Load.Problems, func(p Problem) bool { return p.Condition == condition })
}

// cannotReconnect reports whether a node depends on its open connections, which end when any peer restarts.
func (n *Node) cannotReconnect() bool { return n.reports(problem.CertificateExpired) }

// certificateFaults describes the nodes whose certificates make a restart unsafe.
func (v *View) certificateFaults() (faults []string) {
	for _, n := range v.Nodes {
		switch {
		case n.cannotReconnect():
			faults = append(faults, n.called()+" has an expired certificate")
		case n.reports(problem.CertificateUnusable):
			faults = append(faults, n.called()+" cannot load its certificate files")
		}
	}
	return faults
}
