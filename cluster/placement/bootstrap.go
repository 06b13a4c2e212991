package placement

import metav1 "github.com/granary-dev/granary/proto/granary/meta/v1"

// BootstrapVoters returns how many voters each group needs before a cluster formed by this many nodes accepts events,
// or 0 if the first node is enough.
func BootstrapVoters(nodes, replicationFactor int) int {
	voters := min(nodes, replicationFactor)
	if voters < 3 {
		return 0
	}
	return voters - 1 + voters%2
}

// Bootstrapped reports whether every group, the meta group included, has the voters that the bootstrap requires.
func Bootstrapped(t *Table, reports map[uint64]Report) bool {
	for g := range t.Groups() {
		conf := reports[g.ID].Conf
		// A joint configuration still needs a majority of its outgoing voters.
		outgoing := len(conf.GetVotersOutgoing())
		if len(conf.GetVoters()) < t.BootstrapVoters || outgoing > 0 && outgoing < t.BootstrapVoters {
			return false
		}
	}
	return true
}

func (s *State) endBootstrap(r *metav1.Result) {
	t := *s.table
	t.Version++
	t.BootstrapVoters = 0
	s.table, r.Outcome = &t, metav1.Outcome_OUTCOME_DONE
}
