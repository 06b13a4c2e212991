package bootstrap

import (
	"cmp"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/granary-dev/granary/cluster/network/membership"
	"github.com/granary-dev/granary/cluster/network/peer"
	"github.com/granary-dev/granary/persistence/datadir"
	"github.com/granary-dev/granary/persistence/private"
)

// randomBits of a recovered cluster's id are random. The others are derived from the id of the cluster that it
// replaces, so the old members recognize any of its nodes in gossip.
const randomBits = 1<<20 - 1

func newClusterID(replaces uint64) uint64 {
	id := binary.LittleEndian.Uint64(peer.RandomID())
	if replaces != 0 {
		id = successorPrefix(replaces) | id&randomBits
	}
	return max(id, 1)
}

func successorPrefix(cluster uint64) uint64 {
	return xxhash.Sum64(binary.LittleEndian.AppendUint64(nil, cluster)) &^ randomBits
}

// Superseded reports whether gossip has shown a cluster that was recovered from this one.
func (b *Bootstrapper) Superseded() bool {
	prefix := successorPrefix(b.net.Self().ClusterID)
	return slices.ContainsFunc(b.net.Members.Members(), func(m membership.Member) bool {
		return m.Cluster&^randomBits == prefix
	})
}

// Fence keeps a superseded node from starting again, and returns the error to stop it with.
func (b *Bootstrapper) Fence() error {
	dir := b.cfg.directory()
	return errors.Join(dir.Mark(datadir.Fenced), dir.CheckMarkers())
}

func (c *Config) directory() datadir.Dir {
	return datadir.Dir{FS: cmp.Or(c.FS, private.FS), Path: c.DataDir}
}
