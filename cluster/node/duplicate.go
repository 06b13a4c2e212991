package node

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

// duplicated reports whether this bootstrap node has taken the address of another cluster's member.
func (c *cluster) duplicated() bool {
	t := c.table.Load()
	if t == nil || c.o.Several() || !c.node.founder() {
		return false
	}
	young := c.node.now()-t.Node(1).Joined < youngCluster.Microseconds()
	if !young && !c.soleMember.Load() {
		return false
	}
	foreign := 0
	for _, m := range c.members.Members() {
		if m.Status == membership.Alive && m.Cluster != 0 && m.Cluster != t.Cluster.ID {
			foreign++
		}
	}
	return foreign > 1 || c.foreignLink.Load() && (foreign > 0 || young)
}

// stopIfDuplicated refuses further events and ends the node.
func (c *cluster) stopIfDuplicated() {
	if !c.duplicated() || c.node.stopping.Swap(true) {
		return
	}
	fs, marker := markerPath(&c.node.opts)
	f, err := fs.Create(marker, vfs.WriteCategoryUnspecified)
	if err == nil {
		err = errors.Join(f.Sync(), f.Close())
	}
	c.node.fail(errors.Join(duplicateError(&c.node.opts), err))
}

// checkDuplicateMarker refuses a directory that was found to hold a duplicate cluster.
func checkDuplicateMarker(o *Options) error {
	fs, marker := markerPath(o)
	if _, err := fs.Stat(marker); err == nil {
		return duplicateError(o)
	}
	return nil
}

func markerPath(o *Options) (vfs.FS, string) {
	fs := cmp.Or(o.FS, vfs.Default)
	return fs, fs.PathJoin(o.DataDir, duplicateMarker)
}

func duplicateError(o *Options) error {
	_, marker := markerPath(o)
	return fmt.Errorf("this node bootstrapped a second cluster: another cluster of the same name expects a member at "+
		"its address, as after a disk replacement. To rejoin, move %s aside and start with join set to a member's "+
		"gossip address. To keep this cluster instead, stop the other nodes and delete %s", o.DataDir, marker)
}
