package bootstrap

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/granary-dev/granary/cluster/membership"
)

// A first node has no join addresses, so after losing its disk it bootstraps a duplicate of its own cluster. It finds
// out only when the surviving members contact it.
const (
	// redialWindow is how long such a node waits before serving. Members redial a lost peer at least every second.
	redialWindow = 1500 * time.Millisecond
	// youngCluster is the age until which a link attempt alone is proof. An established node also needs gossip, which
	// requires its key, so an unrelated cluster that dials a reused address cannot stop it.
	youngCluster = 10 * time.Minute
	// duplicateMarker keeps the node from serving again after each automatic restart.
	duplicateMarker = "DUPLICATE-CLUSTER"
)

// Duplicated reports whether this bootstrap node has taken the address of another cluster's member.
func (b *Bootstrapper) Duplicated() bool {
	t := b.dir.Placement()
	if t == nil || b.net.ExpectsPeers || b.net.Self().Node != 1 || b.store.Identity().Restored {
		return false
	}
	young := b.dir.Now()-t.Node(1).Joined < youngCluster.Microseconds()
	if !young && !b.net.SoleMember() {
		return false
	}
	foreign := 0
	for _, m := range b.net.Members.Members() {
		if m.Status == membership.Alive && m.Cluster != 0 && m.Cluster != t.Cluster.ID {
			foreign++
		}
	}
	return foreign > 1 || b.net.ForeignLink.Load() && (foreign > 0 || young)
}

// MarkDuplicate records that the node is duplicated, and returns the error to stop it with.
func (b *Bootstrapper) MarkDuplicate() error {
	fs, marker := markerPath(&b.cfg)
	f, err := fs.Create(marker, vfs.WriteCategoryUnspecified)
	if err == nil {
		err = errors.Join(f.Sync(), f.Close())
	}
	return errors.Join(duplicateError(&b.cfg), err)
}

// checkDuplicateMarker refuses a directory that was found to hold a duplicate cluster.
func checkDuplicateMarker(o *Config) error {
	fs, marker := markerPath(o)
	if _, err := fs.Stat(marker); err == nil {
		return duplicateError(o)
	}
	return nil
}

func markerPath(o *Config) (vfs.FS, string) {
	fs := cmp.Or(o.FS, vfs.Default)
	return fs, fs.PathJoin(o.DataDir, duplicateMarker)
}

func duplicateError(o *Config) error {
	_, marker := markerPath(o)
	return fmt.Errorf("this node bootstrapped a second cluster: another cluster of the same name expects a member at "+
		"its address, as after a disk replacement. To rejoin, move %s aside and start with join set to a member's "+
		"gossip address. To keep this cluster instead, stop the other nodes and delete %s", o.DataDir, marker)
}
