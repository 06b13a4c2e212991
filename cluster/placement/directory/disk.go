package directory

import (
	"go.etcd.io/raft/v3/raftpb"

	"github.com/granary-dev/granary/cluster/placement"
	"github.com/granary-dev/granary/persistence"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

func diskFull(l *granaryv1.NodeLoad) bool {
	return l.GetRefusesEvents() && l.GetDiskFreeBytes() < l.GetDiskReserveBytes()
}

// DiskFull reports whether a node's disk is down to its reserve, and whether the node has reported recently.
func (d *Directory) DiskFull(node uint64) (full, known bool) {
	l, known := d.NodeLoad(node)
	return diskFull(l), known
}

// DiskLow is like [Directory.DiskFull] for a node that appends only what a quorum needs it for.
func (d *Directory) DiskLow(node uint64) (low, known bool) {
	l, known := d.NodeLoad(node)
	return diskFull(l) && persistence.Low(l.GetDiskFreeBytes(), l.GetDiskReserveBytes()), known
}

// responds reports whether a replica is known to take part in its group. A node's load stays known for long after it
// has failed, and says nothing about a single replica.
func (d *Directory) responds(shard, replica uint64) bool {
	r, fresh := d.group(shard)
	deposed := replica == r.Leader && d.Groups().Leaders[shard].Replica != replica
	if deposed && d.FailingOver() {
		return false // its successor has not reported yet
	}
	return fresh && r.Progress[replica].Active
}

// CommitsWithout reports whether the voters on other nodes that are known to append everything are a quorum.
func (d *Directory) CommitsWithout(shard uint64, conf *raftpb.ConfState, node uint64) bool {
	for _, voters := range [][]uint64{conf.GetVoters(), conf.GetVotersOutgoing()} {
		appending := 0
		for _, id := range voters {
			other := placement.NodeOf(id)
			if low, known := d.DiskLow(other); other != node && known && !low && d.responds(shard, id) {
				appending++
			}
		}
		if len(voters) > 0 && appending <= len(voters)/2 {
			return false
		}
	}
	return true
}

// AnyDiskFull reports whether a node has recently reported that its disk is down to its reserve.
func (d *Directory) AnyDiskFull() bool {
	now := d.Now()
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, n := range d.nodes {
		if l, _ := n.load.get(now); diskFull(l) {
			return true
		}
	}
	return false
}
