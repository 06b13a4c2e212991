package reconciler

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/cluster/placement"
	"github.com/granary-dev/granary/cluster/replication/multiraft"
	"github.com/granary-dev/granary/cluster/replication/replica"
	"github.com/granary-dev/granary/internal/entry"
	peerv1 "github.com/granary-dev/granary/proto/granary/peer/v1"
)

const (
	// retireAfter is how long another node must lead a shard before a failed replica is replaced. A failure on every
	// replica is a software fault, and their journals must be kept.
	retireAfter = 3 * time.Second
	// removeAfter is how long leaders must report a configuration without a replica before its data is deleted. It is
	// measured between reports: the successor of a dead leader may still need the replica's vote.
	removeAfter = 5 * time.Second
)

type replicaKey struct{ shard, id uint64 }

// reconcileReplicas retires failed replicas and deletes removed ones.
func (r *Reconciler) reconcileReplicas(replicas []replica.Status, fx *Effects) {
	failed, removed := map[replicaKey]int64{}, map[replicaKey]int64{}
	for i, st := range replicas {
		key := replicaKey{uint64(i + 1), st.ID}
		desired := r.dir.Desired(key.shard)
		if desired == nil {
			continue
		}
		local, placed := desired.Replica(r.node)
		if st.ID == 0 {
			if st.Err != nil && placed {
				fx.post(key.shard, replica.Identify{ID: local.ID()})
			}
			continue
		}
		report, fresh := r.dir.ShardReport(key.shard)
		ledElsewhere := fresh && placement.NodeOf(report.Leader) != r.node
		member := slices.Contains(multiraft.Members(report.Conf), st.ID)
		if st.Err != nil && !st.Permanent && !errors.Is(st.Err, entry.ErrTooNew) {
			failed[key] = cmp.Or(r.failed[key], r.dir.Now())
			if ledElsewhere && member && report.At-failed[key] > retireAfter.Microseconds() {
				fx.post(key.shard, replica.Retire{ID: st.ID})
			}
		}
		// A serial that the table has not issued yet means that the table is stale.
		wanted := placed && local.ID() == st.ID || placement.SerialOf(st.ID) >= desired.NextSerial
		if !wanted && ledElsewhere && !member {
			removed[key] = cmp.Or(r.removed[key], report.At)
			if report.At-removed[key] >= removeAfter.Microseconds() {
				fx.post(key.shard, replica.Remove{ID: st.ID})
			}
		}
	}
	r.failed, r.removed = failed, removed
}

// report describes the groups led here and the retired replicas. The driver may add measurements.
func (r *Reconciler) report(in *Input) *peerv1.ReportRequest {
	out := &peerv1.ReportRequest{Ails: in.Degraded}
	for _, g := range r.dir.Groups().Led {
		conf, err := proto.Marshal(g.Conf)
		if err != nil {
			continue
		}
		s := &peerv1.ShardReport{Shard: g.Shard, Leader: g.Self, Term: g.Term, Conf: conf, Applied: g.Applied,
			Last: g.Last}
		for id, p := range g.Progress {
			s.Replicas = append(s.Replicas, &peerv1.ReplicaReport{Replica: id, Match: p.Match, Active: p.Active})
		}
		if g.Shard-1 < uint64(len(in.Replicas)) {
			s.TakenIn = in.Replicas[g.Shard-1].TakenIn
		}
		out.Shards = append(out.Shards, s)
	}
	for i, st := range in.Replicas {
		if st.Permanent {
			out.Quarantined = append(out.Quarantined, &peerv1.QuarantinedReplica{Shard: uint64(i + 1), Replica: st.ID,
				Reason: strings.ToValidUTF8(st.Err.Error(), "?")})
		}
	}
	return out
}
