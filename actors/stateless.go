package actors

import (
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/base/clusterversion"
)

// stateless reports whether a kind, which may be nil, runs without states and snapshots. Until every node indexes seek
// points, a stateless kind runs like any other, with empty snapshots.
func (s *Shard) stateless(kind *grains.Definition) bool {
	return kind != nil && kind.Stateless() && s.supports(clusterversion.StatelessKinds)
}
