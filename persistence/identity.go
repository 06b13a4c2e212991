package persistence

import (
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"runtime"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/granary-dev/granary/internal/entry"
)

// Limits of an identity.
const (
	// MaxNodeID is the largest id of a node: a replica's id has room for no more.
	MaxNodeID = 1<<32 - 1
	// MaxPeers is how many peers a store remembers, and MaxPeerBytes how long each may be.
	MaxPeers     = 64
	MaxPeerBytes = 512
	// maxClusterName is how long the name of a cluster may be.
	maxClusterName = 128
)

// ErrIdentity is the error of a change to what a store is that it must not make: it belongs to another cluster, is another
// node, or gave its vote away.
var ErrIdentity = errors.New("data directory identity mismatch")

// Identity is what a store knows of itself.
type Identity struct {
	Format int    `json:"format"`
	GoArch string `json:"goarch"`
	// Shards that the store was made with, a power of two.
	Shards int `json:"shards"`
	// SplitOff is how many came since, by splits: their ids follow.
	SplitOff int `json:"split_off,omitempty"`
	// NodeID is given by the cluster; 0 until then. A store from before there were clusters is node 1.
	NodeID uint64 `json:"node_id"`
	// StoreID is drawn when the store is made and never changes, as 32 hexadecimal digits. It is "" in a store from before
	// there were any, if whoever opened it gave it none.
	StoreID string `json:"store_id,omitempty"`
	// ClusterID and ClusterName of the cluster that it belongs to; 0 and "" until it joins one.
	ClusterID   uint64 `json:"cluster_id,omitempty"`
	ClusterName string `json:"cluster_name,omitempty"`
	// BootEpoch counts how often the store was opened. It is durable before the store is used, so a copy of a folder and
	// the folder it was copied from cannot both be the newest.
	BootEpoch uint64 `json:"boot_epoch,omitempty"`
	// BirthVote is the id of the store that this one wants to form the cluster; "" while it gave its vote to nobody.
	BirthVote string `json:"birth_vote,omitempty"`
	// Peers are the last known addresses of other nodes, in a form that their user chooses.
	Peers []string `json:"peers,omitempty"`
	// Restored is set by [Store.Detach], and Replaces is the cluster that the store belonged to until then, if any.
	Restored bool   `json:"restored,omitempty"`
	Replaces uint64 `json:"replaces,omitempty"`
	// Active is set by [Store.SetActiveVersions], and must not be modified. Releases up to 0.5.0 leave it nil.
	Active *Versions `json:"active,omitempty"`
	// Kinds is set by [Store.SetKinds], and must not be modified. Releases up to 0.7.0 leave it nil.
	Kinds map[string][]string `json:"kinds,omitempty"`
	// LastBackup is set by [Store.SetLastBackup].
	LastBackup int64 `json:"last_backup,omitempty"`
}

// Versions are the cluster version and the kind versions that a node runs.
type Versions struct {
	Cluster uint32            `json:"cluster"`
	Kinds   map[string]uint32 `json:"kinds"`
	// Held keeps them when the node starts with another binary.
	Held bool `json:"held,omitempty"`
}

// SetActiveVersions records the versions durably, unless they are unchanged. It keeps their map.
func (s *Store) SetActiveVersions(v Versions) error {
	return s.change(func(id *Identity) (bool, error) {
		changed := !reflect.DeepEqual(id.Active, &v)
		id.Active = &v
		return changed, nil
	})
}

// SetKinds durably records the kinds that may have grains, each with its encoded fields. It keeps the map.
func (s *Store) SetKinds(kinds map[string][]string) error {
	return s.change(func(id *Identity) (bool, error) {
		changed := !maps.EqualFunc(id.Kinds, kinds, slices.Equal)
		id.Kinds = kinds
		return changed, nil
	})
}

// SetLastBackup durably records the time of a standalone node's last backup, in Unix microseconds.
func (s *Store) SetLastBackup(at int64) error {
	return s.change(func(id *Identity) (bool, error) {
		id.LastBackup = at
		return true, nil
	})
}

// checkIdentity sets what is not said of the identity of a store that is made.
func (o *Options) checkIdentity() error {
	switch {
	case o.Unregistered && o.NodeID != 0:
		return fmt.Errorf("an unregistered store cannot be node %d", o.NodeID)
	case o.NodeID > MaxNodeID:
		return fmt.Errorf("node id %d: must be at most %d", o.NodeID, uint64(MaxNodeID))
	case o.NodeID == 0 && !o.Unregistered:
		o.NodeID = 1
	}
	if o.StoreID != "" {
		return checkStoreID(o.StoreID)
	}
	return nil
}

// checkStoreID refuses what is not 16 bytes as small hexadecimal digits.
func checkStoreID(id string) error {
	if b, err := hex.DecodeString(id); err != nil || len(b) != 16 || hex.EncodeToString(b) != id {
		return fmt.Errorf("store id %q: must be 32 lowercase hexadecimal digits", id)
	}
	return nil
}

// identify reads the identity of a store that was opened, or makes it, and counts the boot epoch up.
func (s *Store) identify(o Options) error {
	v, err := s.get(key(0, keyNode))
	if err != nil {
		return fmt.Errorf("cannot read the store identity: %w", err)
	}
	id := Identity{Format: firstFormat, GoArch: runtime.GOARCH, Shards: o.Shards, NodeID: o.NodeID}
	if v != nil {
		id = Identity{}
		if err := json.Unmarshal(v, &id); err != nil {
			return fmt.Errorf("cannot read the store identity: %w", err)
		}
		if err := id.check(); err != nil {
			return err
		}
	}
	if id.StoreID == "" {
		id.StoreID = o.StoreID
	}
	id.BootEpoch++
	s.shards = id.Shards
	return s.setIdentity(id)
}

// check refuses an identity that this version or this machine cannot take on.
func (id *Identity) check() error {
	if id.Format > StoreFormat {
		return fmt.Errorf("written by a later version of Granary (format %d; this one reads up to %d)", id.Format, StoreFormat)
	}
	if n := id.Shards; n < 1 || id.SplitOff < 0 || id.SplitOff > maxShards || n&(n-1) != 0 || id.NodeID > MaxNodeID || id.NodeID == 0 && id.BootEpoch == 0 {
		return fmt.Errorf("cannot read the store identity: %w: %d shards, node %d", entry.ErrCorrupt, n, id.NodeID)
	}
	if id.GoArch != runtime.GOARCH {
		return fmt.Errorf("written on %s, but this binary is built for %s, where floating-point results may differ",
			id.GoArch, runtime.GOARCH)
	}
	return nil
}

// Identity of the store. It may be called from any goroutine, as may all that changes it.
func (s *Store) Identity() Identity {
	s.idMu.Lock()
	defer s.idMu.Unlock()
	id := s.id
	id.Peers = slices.Clone(id.Peers)
	return id
}

// SplitOff tells the store, durably, that there are shards up to an id, which may be above those it was made with.
func (s *Store) SplitOff(upto uint64) error {
	if upto > maxShards {
		return fmt.Errorf("shard %d exceeds the limit of %d shards", upto, maxShards)
	}
	return s.change(func(id *Identity) (bool, error) {
		if n := int(upto) - id.Shards; n > id.SplitOff {
			id.Format, id.SplitOff = max(id.Format, splitFormat), n
			return true, nil
		}
		return false, nil
	})
}

// maxShards is how many shards there may be.
const maxShards = 1 << 16

// setIdentity makes an identity durable, and then the store's.
func (s *Store) setIdentity(id Identity) error {
	v, err := json.Marshal(id)
	if err != nil {
		return err
	}
	if err := s.db.Set(key(0, keyNode), v, pebble.Sync); err != nil {
		return fmt.Errorf("cannot write the store identity: %w", err)
	}
	s.id = id
	s.last.Store(uint64(id.Shards + id.SplitOff))
	return s.copyIdentity(id)
}

// change makes a change to the identity durable. fn tells whether there is one.
func (s *Store) change(fn func(id *Identity) (bool, error)) error {
	s.idMu.Lock()
	defer s.idMu.Unlock()
	id := s.id
	changed, err := fn(&id)
	if err != nil || !changed {
		return err
	}
	return s.setIdentity(id)
}

// Join makes the store a node of a cluster, durably and for ever: it joins no other and takes no other node id, except that
// one without a cluster that was made as node 1 may take another as long as it holds no shard. To join as what it is already
// does nothing.
//
// shards is how many the cluster has. A store that was made with another number takes it on as long as it holds no shard.
func (s *Store) Join(cluster uint64, name string, node uint64, shards int) error {
	switch {
	case shards < 1 || shards&(shards-1) != 0:
		return fmt.Errorf("the number of shards must be a power of two, not %d", shards)
	case cluster == 0:
		return errors.New("the cluster id must not be 0")
	case name == "" || len(name) > maxClusterName:
		return fmt.Errorf("the cluster name must be 1 to %d bytes, not %d", maxClusterName, len(name))
	case node == 0 || node > MaxNodeID:
		return fmt.Errorf("node id %d: must be from 1 to %d", node, uint64(MaxNodeID))
	}
	return s.change(func(id *Identity) (bool, error) {
		switch {
		case id.ClusterID != 0 && id.ClusterID != cluster:
			return false, fmt.Errorf("%w: it belongs to cluster %q (%016x), not %q (%016x)", ErrIdentity,
				id.ClusterName, id.ClusterID, name, cluster)
		case id.ClusterID != 0 && id.ClusterName != name:
			return false, fmt.Errorf("%w: its cluster %016x is called %q, not %q", ErrIdentity, cluster, id.ClusterName, name)
		case id.NodeID != 0 && id.NodeID != node && id.ClusterID != 0:
			return false, fmt.Errorf("%w: it is node %d of cluster %q, not node %d", ErrIdentity, id.NodeID, name, node)
		case id.ClusterID != 0 && id.NodeID == node:
			return false, nil
		case id.NodeID != 0 && id.NodeID != node:
			used, err := s.used()
			if err != nil {
				return false, err
			}
			if used {
				return false, fmt.Errorf("%w: it holds data of node %d, which cannot become node %d", ErrIdentity, id.NodeID, node)
			}
		}
		if id.Shards != shards {
			used, err := s.used()
			if err != nil {
				return false, err
			}
			if used {
				return false,
					fmt.Errorf("%w: it has %d shards, but cluster %q has %d", ErrIdentity, id.Shards, name, shards)
			}
			id.Shards, s.shards = shards, shards
		}
		id.ClusterID, id.ClusterName, id.NodeID = cluster, name, node
		return true, nil
	})
}

// HasStandaloneData reports whether the store has shards but no cluster. It can bootstrap a cluster, but not join one.
func (s *Store) HasStandaloneData() (bool, error) {
	if s.Identity().ClusterID != 0 {
		return false, nil
	}
	return s.used()
}

// used tells whether the store holds anything of a shard.
func (s *Store) used() (bool, error) {
	it, err := s.db.NewIter(&pebble.IterOptions{LowerBound: key(1, 0)[:8]})
	if err != nil {
		return false, damage(err)
	}
	defer it.Close()
	return it.First(), damage(it.Error())
}

// Vote gives the store's birth vote to a store that wants to form a cluster, durably. It has one: to give it to the same
// store again does nothing, and to give it when the store belongs to a cluster is refused. It goes on to another store in two
// cases: it is the store's own, which withdraws so for a smaller one; or who has it is among those that have withdrawn, and
// will never ask again.
func (s *Store) Vote(store string, withdrawn ...string) error {
	if err := checkStoreID(store); err != nil {
		return err
	}
	return s.change(func(id *Identity) (bool, error) {
		switch {
		case id.BirthVote == store:
			return false, nil
		case id.ClusterID == 0 && id.BirthVote == id.StoreID && store < id.StoreID:
		case id.ClusterID == 0 && id.BirthVote != id.StoreID && slices.Contains(withdrawn, id.BirthVote):
		case id.BirthVote != "":
			return false, fmt.Errorf("%w: it gave its bootstrap vote to store %s and cannot vote for %s", ErrIdentity,
				id.BirthVote, store)
		case id.ClusterID != 0:
			return false, fmt.Errorf("%w: it already belongs to cluster %q and cannot vote in a bootstrap",
				ErrIdentity, id.ClusterName)
		}
		id.BirthVote = store
		return true, nil
	})
}

// SetPeers remembers the addresses of other nodes, at most [MaxPeers], for the next start. What is remembered already is
// not written again.
func (s *Store) SetPeers(peers []string) error {
	if len(peers) > MaxPeers {
		return fmt.Errorf("%d peers: at most %d can be stored", len(peers), MaxPeers)
	}
	for _, p := range peers {
		if p == "" || len(p) > MaxPeerBytes {
			return fmt.Errorf("peer address of %d bytes: must be 1 to %d", len(p), MaxPeerBytes)
		}
	}
	return s.change(func(id *Identity) (bool, error) {
		if slices.Equal(id.Peers, peers) {
			return false, nil
		}
		id.Peers = slices.Clone(peers)
		return true, nil
	})
}
