package sim

import (
	"context"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/placement"
	"github.com/granary-dev/granary/cluster/replication"
	"github.com/granary-dev/granary/cluster/replication/replica"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence"
	"github.com/granary-dev/granary/persistence/segment"
)

// These checks look at the disks themselves whenever an archiver relies on a copy of a segment.

// holds reports whether a machine has an intact copy, on its disk or in the shared archive.
func (s *storage) holds(machine int, info entry.Segment) bool {
	return segment.Verify(context.Background(), s.storeOf(machine), segment.Info(info)) == nil
}

// lacks is the opposite of holds, unless an injected fault may have destroyed the node's copy.
func (s *storage) lacks(node uint64, info entry.Segment) bool {
	machine, exists := 0, true
	if s.cluster != nil {
		machine, exists = s.cluster.on(node)
	}
	return exists && !s.corrupted[info.Name] && !s.holds(machine, info)
}

func (s *storage) copies(info entry.Segment) (n int) {
	for machine := range s.disks {
		if s.holds(machine, info) {
			n++
		}
	}
	return n
}

func (s *storage) listed() (all []entry.Segment) {
	for _, m := range s.manifests {
		all = append(all, m.Segments...)
	}
	return all
}

// observe follows the committed manifests.
func (s *storage) observe(r *replica.Replica) {
	for uint64(len(s.manifests)) < r.Shard {
		s.manifests = append(s.manifests, persistence.Manifest{})
	}
	h, _ := r.History()
	known := &s.manifests[r.Shard-1]
	if h.Version <= known.Version {
		return
	}
	for _, info := range h.Segments {
		if slices.Contains(known.Segments, info) {
			continue
		}
		if s.report.Segments++; s.copies(info) == 0 {
			s.fail("s%d lists %s, of which there is no intact copy", r.Shard, info.Name)
		}
	}
	*known = h.Manifest
}

func (s *storage) checkDeleted(name string) {
	for _, info := range s.listed() {
		if info.Name == name && s.copies(info) == 0 {
			s.fail("the last copy of %s was deleted, but a manifest lists it", name)
		}
	}
}

// checkStored requires a quorum of copies before a manifest change is proposed.
func (s *storage) checkStored(n *node, h replica.History, change entry.ManifestChange) {
	if h.Conf == nil || change.Version != s.manifests[h.Shard-1].Version {
		return // it cannot commit, so its segments may have been collected
	}
	voters := h.Conf.GetVoters()
	for _, info := range change.Add {
		holders := slices.DeleteFunc(slices.Clone(voters), func(id uint64) bool {
			return s.lacks(placement.NodeOf(id), info)
		})
		if len(holders) <= len(voters)/2 {
			s.fail("n%d proposes %s, which %d of %d voters hold", n.self, info.Name, len(holders), len(voters))
		}
	}
}

// checkTruncation requires that a replica holds the segments of the entries that it deletes.
func (s *storage) checkTruncation(n *node, h replica.History, upto uint64) {
	for _, info := range h.Segments {
		current := slices.Contains(s.manifests[h.Shard-1].Segments, info)
		if current && info.Last > h.Truncated && info.First <= upto && s.lacks(n.self, info) {
			s.fail("n%d s%d truncates its log to %d without holding %s", n.self, h.Shard, upto, info.Name)
		}
	}
}

// checkPromotions requires that a new voter holds every segment that its leader holds.
func (s *storage) checkPromotions(leader *node, inputs []replication.Event) {
	for _, e := range inputs {
		in, ok := e.Input.(actors.Reconfigure)
		change := &raftpb.ConfChangeV2{}
		if !ok || e.Shard == persistence.MetaShard || proto.Unmarshal(in.Change, change) != nil {
			continue
		}
		h, _ := leader.replicas.Get(e.Shard).History()
		if h.Version == 0 || h.Version != s.manifests[e.Shard-1].Version {
			continue
		}
		for _, c := range change.GetChanges() {
			for _, info := range h.Segments {
				node := placement.NodeOf(c.GetNodeId())
				if c.GetType() == raftpb.ConfChangeAddNode && s.holds(leader.id, info) && s.lacks(node, info) {
					s.fail("n%d becomes a voter of s%d without holding %s", node, e.Shard, info.Name)
				}
			}
		}
	}
}

// unreplicated describes a replica that is behind in sealing or lacks a segment, or returns "".
func (s *storage) unreplicated() string {
	for _, n := range s.nodes {
		for _, r := range n.shards {
			h, _ := r.History()
			if h.Truncated < h.Sealed {
				return fmt.Sprintf("n%d s%d is sealed to %d, but has floor %d and is truncated to %d: %s", n.self,
					r.Shard, h.Sealed, h.Floor, h.Truncated, n.archiver.Problem())
			}
			for _, info := range h.Segments {
				if !s.holds(n.id, info) {
					return fmt.Sprintf("n%d s%d lacks %s: %s", n.self, r.Shard, info.Name, n.archiver.Problem())
				}
			}
		}
	}
	return ""
}
