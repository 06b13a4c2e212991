package bootstrap

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/granary-dev/granary/cluster/network/membership"
	"github.com/granary-dev/granary/persistence/private"
)

// A member that is started without its join addresses after losing its disk bootstraps a duplicate of its cluster. It
// finds out only when the surviving members contact it.
const (
	// redialWindow is how long such a node listens before it writes its first placement table. A member's dial to a dead
	// host takes 2 s to fail, and the next follows within a second.
	redialWindow = 3500 * time.Millisecond
	// youngCluster is the age until which a link attempt alone is proof. An established node also needs gossip, which
	// requires its key, so an unrelated cluster that dials a reused address cannot stop it.
	youngCluster = 10 * time.Minute
	// duplicateMarker keeps the node from serving again after each automatic restart.
	duplicateMarker = "DUPLICATE-CLUSTER"
)

func (b *Bootstrapper) formedAlone() bool {
	return !b.net.ExpectsPeers && b.net.Self().Node == 1 && !b.store.Identity().Restored
}

// listening reports whether the node has no placement table and has not waited for redialWindow yet. Without a table it
// admits neither clients nor members, and a restart makes it wait again.
func (b *Bootstrapper) listening() bool {
	return b.formedAlone() && b.dir.Placement() == nil && time.Since(b.entered) < redialWindow
}

func (b *Bootstrapper) mayBeDuplicate(leadsMeta bool) bool {
	return b.listening() || b.Duplicated(leadsMeta)
}

// Duplicated reports whether this bootstrap node has taken the address of another cluster's member.
func (b *Bootstrapper) Duplicated(leadsMeta bool) bool {
	if !b.formedAlone() || b.listening() {
		return false
	}
	t, linked, foreign := b.dir.Placement(), b.net.ForeignLink.Load(), b.foreignMembers()
	switch {
	case t == nil: // only a leader has applied the whole log, and so knows that there never was a table or a member
		return leadsMeta && (linked || foreign > 0)
	case b.dir.Now()-t.Node(1).Joined < youngCluster.Microseconds():
		return linked || foreign > 1
	}
	return b.net.SoleMember() && (foreign > 1 || linked && foreign > 0)
}

// foreignMembers counts the live nodes of other clusters in gossip.
func (b *Bootstrapper) foreignMembers() (n int) {
	own := b.net.Self().ClusterID
	for _, m := range b.net.Members.Members() {
		if m.Status == membership.Alive && m.Cluster != 0 && m.Cluster != own {
			n++
		}
	}
	return n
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
	fs := cmp.Or(o.FS, private.FS)
	return fs, fs.PathJoin(o.DataDir, duplicateMarker)
}

func duplicateError(o *Config) error {
	_, marker := markerPath(o)
	return fmt.Errorf("this node bootstrapped a second cluster: another cluster of the same name expects a member at "+
		"its address, as after a disk replacement. To rejoin, move %s aside and start with join set to a member's "+
		"gossip address. To keep this cluster instead, stop the other nodes and delete %s", o.DataDir, marker)
}
