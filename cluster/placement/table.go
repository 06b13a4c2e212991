package placement

import (
	"iter"
	"slices"
)

// Cluster is what is fixed at the birth of a cluster.
type Cluster struct {
	// ID is random; 0: not born yet.
	ID   uint64
	Name string
	// ReplicationFactor is the number of voters of a shard where there are nodes enough.
	ReplicationFactor int
	// GOARCH of all nodes.
	GOARCH string
}

// Table is what the meta group has agreed on about nodes and shards, up to an entry of its journal. It is immutable: all
// goroutines of a node may share it.
type Table struct {
	Cluster Cluster
	// Version rises with each change.
	Version uint64
	// Active versions; the zero value until every member has reported its own.
	Active Versions
	// BootstrapVoters is how many voters each group needs before the nodes serve clients; 0 once they do.
	BootstrapVoters int
	// LeaderZones are the preferred zones for leaders; empty if there is no preference.
	LeaderZones []string
	// LastBackup is the time of the last recorded backup in Unix microseconds, or 0.
	LastBackup int64

	changes []Changed      // that were made last, oldest first
	nodes   []*Node        // node id-1
	shards  []*Shard       // by id, the meta group last
	place   map[uint64]int // of a shard in shards; shared by tables as long as no shard comes or goes
}

// Node with an id, a former member or not; nil if there was never one.
func (t *Table) Node(id uint64) *Node {
	if id == 0 || id > uint64(len(t.nodes)) {
		return nil
	}
	return t.nodes[id-1]
}

// Member with an id, or nil.
func (t *Table) Member(id uint64) *Node {
	if n := t.Node(id); n != nil && n.Member() {
		return n
	}
	return nil
}

// Nodes are all nodes that ever were, by id.
func (t *Table) Nodes() iter.Seq[*Node] { return slices.Values(t.nodes) }

// Members by id.
func (t *Table) Members() iter.Seq[*Node] {
	return func(yield func(*Node) bool) {
		for _, n := range t.nodes {
			if n.Member() && !yield(n) {
				return
			}
		}
	}
}

// Named is the member of a name, or nil.
func (t *Table) Named(name string) *Node {
	for n := range t.Members() {
		if n.Name == name {
			return n
		}
	}
	return nil
}

// Stored is the node of a data folder, a former member or not; nil if it is not registered.
func (t *Table) Stored(store StoreID) *Node {
	for _, n := range t.nodes {
		if n.Store == store {
			return n
		}
	}
	return nil
}

// Shard with an id, or nil; [MetaShard] is one.
func (t *Table) Shard(id uint64) *Shard {
	if i, ok := t.place[id]; ok {
		return t.shards[i]
	}
	return nil
}

// Shards by id, without the meta group.
func (t *Table) Shards() iter.Seq[*Shard] {
	return func(yield func(*Shard) bool) {
		for _, s := range t.shards {
			if s.ID != MetaShard && !yield(s) {
				return
			}
		}
	}
}

// Len is the number of shards, without the meta group.
func (t *Table) Len() int { return max(len(t.shards)-1, 0) }

// Groups are the shards by id, and last the meta group.
func (t *Table) Groups() iter.Seq[*Shard] { return slices.Values(t.shards) }

// setNode returns a table in which a node, known or the next, is as given.
func (t *Table) setNode(n *Node) *Table {
	c := *t
	c.Version++
	c.nodes = slices.Clone(t.nodes)
	if n.ID > uint64(len(c.nodes)) {
		c.nodes = append(c.nodes, n)
	} else {
		c.nodes[n.ID-1] = n
	}
	return &c
}

// setShard returns a table in which a known shard is as given.
func (t *Table) setShard(s *Shard) *Table {
	c := *t
	c.Version++
	c.shards = slices.Clone(t.shards)
	c.shards[t.place[s.ID]] = s
	return &c
}

// index makes the places of the shards.
func (t *Table) index() {
	t.place = make(map[uint64]int, len(t.shards))
	for i, s := range t.shards {
		t.place[s.ID] = i
	}
}
