package linkhealth

import (
	"maps"
	"slices"

	peerv1 "github.com/granary-dev/granary/proto/granary/peer/v1"
)

// usualReplicas is the default replication factor. Any shard has a voter outside a smaller set of nodes.
const usualReplicas = 3

// State is that of a bad link.
type State uint8

// States in order of severity.
const (
	Lossy State = iota + 1
	Down
)

// View is the bad links between the nodes that have reported lately.
type View struct {
	// Links has both directions of each link that either end finds bad.
	Links map[uint64]map[uint64]State
	// Excluded nodes should not lead. No bad link connects two of the others.
	Excluded map[uint64]bool
	// Fit nodes have no other reason not to lead.
	Fit map[uint64]bool
	// DelayMillis has the delays that the nodes have measured in themselves.
	DelayMillis map[uint64][]uint32
}

// MayLead reports whether a node is alive, fit and not excluded.
func (v View) MayLead(node uint64) bool { return v.Fit[node] && !v.Excluded[node] }

func viewOf(reports []*peerv1.LinkReport) View {
	v := View{Links: map[uint64]map[uint64]State{}, Excluded: map[uint64]bool{}, Fit: map[uint64]bool{},
		DelayMillis: map[uint64][]uint32{}}
	for _, r := range reports {
		v.Links[r.Node] = map[uint64]State{}
		v.Fit[r.Node] = !r.Unfit
		v.DelayMillis[r.Node] = r.DelayMillis
	}
	for _, r := range reports {
		for _, bad := range r.Bad {
			other := bad.GetNode()
			if v.Links[other] == nil || other == r.Node {
				continue
			}
			state := Down
			if bad.Lossy {
				state = Lossy
			}
			state = max(state, v.Links[r.Node][other])
			v.Links[r.Node][other], v.Links[other][r.Node] = state, state
		}
	}
	for worst := v.worst(); len(worst) > 0; worst = v.worst() {
		v.exclude(worst)
	}
	return v
}

// worst returns the remaining nodes with the most bad links to the others, in order.
func (v View) worst() (nodes []uint64) {
	most := 1
	for _, node := range slices.Sorted(maps.Keys(v.Links)) {
		n := 0
		for other := range v.Links[node] {
			if !v.Excluded[node] && !v.Excluded[other] {
				n++
			}
		}
		if n > most {
			most, nodes = n, nil
		}
		if n == most {
			nodes = append(nodes, node)
		}
	}
	return nodes
}

// exclude takes both ends of a single bad link, so that both still reach every leader. If a shard could be left
// without a leader, it takes only one, and prefers one that is unfit anyway.
func (v View) exclude(worst []uint64) {
	spare := false
	for node := range v.Fit {
		spare = spare || v.MayLead(node) && !slices.Contains(worst, node)
	}
	if !spare || len(v.Excluded)+len(worst) >= usualReplicas {
		i := slices.IndexFunc(worst, func(node uint64) bool { return !v.Fit[node] })
		if i < 0 {
			i = len(worst) - 1
		}
		worst = worst[i : i+1]
	}
	for _, node := range worst {
		v.Excluded[node] = true
	}
}
