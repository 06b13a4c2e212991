package placement

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math/bits"
	"slices"
	"unicode/utf8"

	"github.com/cespare/xxhash/v2"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	metav1 "github.com/granary-dev/granary/proto/granary/meta/v1"
)

// ErrCorrupt is at the root of every error about bytes that are not what was written.
var ErrCorrupt = errors.New("corrupt")

// ErrTooNew is at the root of every error about bytes that a later version wrote. A replica that meets them stops.
var ErrTooNew = errors.New("written by a later version")

// Bounds of what commands hold.
const (
	maxShards   = 1 << 16
	maxVoters   = 7
	maxName     = 64
	maxAddress  = 255
	rememberMax = 1024 // results of commands
	idBytes     = 16   // of command and store ids
)

// stateFormat is the version of the encoded state.
const stateFormat = 1

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// State is all that the meta group has agreed on up to an entry of its journal.
type State struct {
	table       *Table
	index, term uint64
	conf        *raftpb.ConfState
	time        int64
	results     []*metav1.Result // oldest first
	known       map[string]*metav1.Result
}

// NewState returns the state before the first entry. conf is the configuration that the group begins with: that of the
// first node alone. A replica that joins begins with the state of another one instead, and has no configuration (nil)
// until it gets it.
func NewState(conf *raftpb.ConfState) *State {
	if conf == nil {
		conf = &raftpb.ConfState{}
	}
	t := &Table{}
	t.index()
	return &State{table: t, conf: conf, known: map[string]*metav1.Result{}}
}

// Table as of this state.
func (s *State) Table() *Table { return s.table }

// Applied is the index of the last entry applied, and its term.
func (s *State) Applied() (index, term uint64) { return s.index, s.term }

// Conf is the configuration of the meta group behind the last entry applied. It must not be changed.
func (s *State) Conf() *raftpb.ConfState { return s.conf }

// Encode returns the state in bytes, the same for all replicas that applied the same entries: version of the format (1
// byte), a granary.meta.v1.State, CRC32C of all before (4 bytes, little endian).
func (s *State) Encode() ([]byte, error) {
	m, err := s.message()
	if err != nil {
		return nil, err
	}
	b, err := m.MarshalVT()
	if err != nil {
		return nil, err
	}
	b = append([]byte{stateFormat}, b...)
	return binary.LittleEndian.AppendUint32(b, crc32.Checksum(b, castagnoli)), nil
}

// Digest of the encoded state. Replicas at the same index have the same.
func (s *State) Digest() (uint64, error) {
	b, err := s.Encode()
	return xxhash.Sum64(b), err
}

func (s *State) message() (*metav1.State, error) {
	conf, err := proto.MarshalOptions{Deterministic: true}.Marshal(sortedConf(s.conf))
	if err != nil {
		return nil, err
	}
	t := s.table
	m := &metav1.State{Index: s.index, Term: s.term, ConfState: conf, Time: s.time, Version: t.Version, ClusterId: t.Cluster.ID,
		ClusterName: t.Cluster.Name, ReplicationFactor: uint32(t.Cluster.ReplicationFactor), Goarch: t.Cluster.GOARCH, Results: s.results}
	m.Active, m.BootstrapVoters = t.Active.Message(), uint32(t.BootstrapVoters)
	m.LeaderZones, m.LastBackup = t.LeaderZones, t.LastBackup
	for _, n := range t.nodes {
		m.Nodes = append(m.Nodes, &metav1.Node{Id: n.ID, Info: n.info(), Status: n.Status, ReplacedBy: n.ReplacedBy,
			Epoch: n.Epoch, Nonce: n.Nonce, Joined: n.Joined, Left: n.Left, Drain: n.Drain, Cordoned: n.Cordoned})
	}
	for _, sh := range t.shards {
		m.Shards = append(m.Shards, &metav1.Shard{Id: sh.ID, FirstHash: sh.FirstHash, Lineage: sh.Lineage, Version: sh.Version,
			Replicas: messages(sh.Replicas), PreferredLeader: sh.Preferred, NextSerial: sh.NextSerial, HeldUntil: sh.HeldUntil,
			Gives: sh.Gives, GivesFrom: sh.GivesFrom, Parent: sh.Parent, SplitIndex: sh.SplitIndex, SplitSerial: sh.SplitSerial})
	}
	for _, c := range t.changes {
		m.Changes = append(m.Changes, &metav1.Change{Time: c.Time, Why: c.Why, Shard: c.Shard})
	}
	return m, nil
}

// sortedConf is a configuration in the one order that replicas encode it in.
func sortedConf(c *raftpb.ConfState) *raftpb.ConfState {
	c = proto.Clone(c).(*raftpb.ConfState)
	for _, ids := range [][]uint64{c.Voters, c.Learners, c.VotersOutgoing, c.LearnersNext} {
		slices.Sort(ids)
	}
	return c
}

// Decode reads an encoded state.
func Decode(data []byte) (*State, error) {
	if len(data) < 5 {
		return nil, fmt.Errorf("meta state: %w: truncated to %d bytes", ErrCorrupt, len(data))
	}
	body, sum := data[:len(data)-4], binary.LittleEndian.Uint32(data[len(data)-4:])
	if got := crc32.Checksum(body, castagnoli); got != sum {
		return nil, fmt.Errorf("meta state: %w: CRC is %08x, expected %08x", ErrCorrupt, got, sum)
	}
	if body[0] != stateFormat {
		return nil, fmt.Errorf("meta state: format %d: %w", body[0], ErrTooNew)
	}
	m, conf := &metav1.State{}, &raftpb.ConfState{}
	if err := m.UnmarshalVT(body[1:]); err != nil {
		return nil, fmt.Errorf("meta state: %w: %w", ErrCorrupt, err)
	}
	if err := allKnown(m.ProtoReflect()); err != nil {
		return nil, fmt.Errorf("meta state: %w", err)
	}
	if err := proto.Unmarshal(m.ConfState, conf); err != nil {
		return nil, fmt.Errorf("meta state: conf state: %w: %w", ErrCorrupt, err)
	}
	t := &Table{Version: m.Version, Cluster: Cluster{ID: m.ClusterId, Name: m.ClusterName,
		ReplicationFactor: int(m.ReplicationFactor), GOARCH: m.Goarch}}
	t.Active, t.BootstrapVoters = VersionsOf(m.Active), int(m.BootstrapVoters)
	t.LeaderZones, t.LastBackup = m.LeaderZones, m.LastBackup
	for i, n := range m.Nodes {
		if n.Id != uint64(i)+1 || len(n.Info.GetStoreId()) != idBytes {
			return nil, fmt.Errorf("meta state: %w: node %d at position %d", ErrCorrupt, n.Id, i+1)
		}
		node := newNode(n.Id, n.Info)
		node.Status, node.ReplacedBy, node.Epoch, node.Nonce, node.Joined, node.Left = n.Status, n.ReplacedBy, n.Epoch, n.Nonce, n.Joined, n.Left
		node.Drain, node.Cordoned = n.Drain, n.Cordoned
		t.nodes = append(t.nodes, node)
	}
	for i, sh := range m.Shards {
		if i > 0 && sh.Id <= m.Shards[i-1].Id {
			return nil, fmt.Errorf("meta state: %w: shard %d after shard %d", ErrCorrupt, sh.Id, m.Shards[i-1].Id)
		}
		t.shards = append(t.shards, &Shard{ID: sh.Id, FirstHash: sh.FirstHash, Lineage: sh.Lineage, Version: sh.Version,
			Replicas: replicas(sh.Replicas), Preferred: sh.PreferredLeader, NextSerial: sh.NextSerial, HeldUntil: sh.HeldUntil,
			Gives: sh.Gives, GivesFrom: sh.GivesFrom, Parent: sh.Parent, SplitIndex: sh.SplitIndex, SplitSerial: sh.SplitSerial})
	}
	for _, c := range m.Changes {
		t.changes = append(t.changes, Changed{Time: c.Time, Why: c.Why, Shard: c.Shard})
	}
	t.index()
	s := &State{table: t, index: m.Index, term: m.Term, conf: conf, time: m.Time, results: m.Results, known: map[string]*metav1.Result{}}
	for _, r := range m.Results {
		s.known[string(r.Command)] = r
	}
	return s, nil
}

// allKnown refuses messages with fields or values that this version does not know.
func allKnown(m protoreflect.Message) error {
	if len(m.GetUnknown()) > 0 {
		return fmt.Errorf("%s with an unknown field: %w", m.Descriptor().Name(), ErrTooNew)
	}
	var err error
	m.Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch {
		case f.Kind() == protoreflect.MessageKind && f.IsList():
			for i := range v.List().Len() {
				if err == nil {
					err = allKnown(v.List().Get(i).Message())
				}
			}
		case f.Kind() == protoreflect.MessageKind:
			err = allKnown(v.Message())
		case f.Kind() == protoreflect.EnumKind && f.Enum().Values().ByNumber(v.Enum()) == nil:
			err = fmt.Errorf("%s %d: %w", f.FullName(), v.Enum(), ErrTooNew)
		}
		return err == nil
	})
	return err
}

func newNode(id uint64, i *metav1.NodeInfo) *Node {
	return &Node{ID: id, Store: StoreID(i.StoreId), Name: i.Name, Peer: i.PeerAddress, Client: i.ClientAddress, Gossip: i.GossipAddress,
		Zone: i.Zone, Version: i.Version, GOARCH: i.Goarch, Status: metav1.Status_STATUS_MEMBER}
}

func (n *Node) info() *metav1.NodeInfo {
	return &metav1.NodeInfo{StoreId: n.Store[:], Name: n.Name, PeerAddress: n.Peer, ClientAddress: n.Client, GossipAddress: n.Gossip,
		Zone: n.Zone, Version: n.Version, Goarch: n.GOARCH}
}

func messages(rs []Replica) []*metav1.Replica {
	ms := make([]*metav1.Replica, len(rs))
	for i, r := range rs {
		ms[i] = &metav1.Replica{Node: r.Node, Serial: r.Serial, Voter: r.Voter}
	}
	return ms
}

func replicas(ms []*metav1.Replica) []Replica {
	rs := make([]Replica, len(ms))
	for i, m := range ms {
		rs[i] = Replica{Node: m.Node, Serial: m.Serial, Voter: m.Voter}
	}
	slices.SortFunc(rs, func(a, b Replica) int { return int(int64(a.Node) - int64(b.Node)) })
	return rs
}

// kindOf is the number of a command's field in the oneof; 0: it wants nothing.
func kindOf(c *metav1.Command) uint32 {
	m := c.ProtoReflect()
	if f := m.WhichOneof(m.Descriptor().Oneofs().Get(0)); f != nil {
		return uint32(f.Number())
	}
	return 0
}

// apply lets a command take effect, or not, and returns what became of it. It depends on nothing but the state, the command
// and the time of its entry.
func (s *State) apply(now int64, c *metav1.Command) *metav1.Result {
	kind := kindOf(c)
	if len(c.Id) != idBytes {
		return &metav1.Result{Command: c.Id, Kind: kind, Outcome: metav1.Outcome_OUTCOME_INVALID} // nobody can repeat it
	}
	if r := s.known[string(c.Id)]; r != nil {
		if r.Kind != kind {
			return &metav1.Result{Command: c.Id, Kind: kind, Outcome: metav1.Outcome_OUTCOME_OTHER_COMMAND}
		}
		return r
	}
	r := &metav1.Result{Command: c.Id, Kind: kind}
	born := s.table.Cluster.ID != 0
	switch what := c.What.(type) {
	case *metav1.Command_Birth:
		s.birth(now, what.Birth, r)
	case *metav1.Command_RegisterNode, *metav1.Command_Boot, *metav1.Command_SetReplicas, *metav1.Command_RemoveNode,
		*metav1.Command_DrainNode, *metav1.Command_SplitShard, *metav1.Command_EndSplit,
		*metav1.Command_SetVersions, *metav1.Command_EndBootstrap,
		*metav1.Command_CordonNode, *metav1.Command_SetLeaderZones, *metav1.Command_RecordBackup:
		if !born {
			r.Outcome = metav1.Outcome_OUTCOME_NOT_BORN
			break
		}
		switch what := what.(type) {
		case *metav1.Command_RegisterNode:
			s.register(now, what.RegisterNode, r)
		case *metav1.Command_Boot:
			s.boot(what.Boot, r)
		case *metav1.Command_SetReplicas:
			s.setReplicas(now, what.SetReplicas, r)
		case *metav1.Command_RemoveNode:
			s.removeNode(now, what.RemoveNode, r)
		case *metav1.Command_DrainNode:
			s.drainNode(what.DrainNode, r)
		case *metav1.Command_SplitShard:
			s.splitShard(what.SplitShard, r)
		case *metav1.Command_EndSplit:
			s.endSplit(what.EndSplit, r)
		case *metav1.Command_SetVersions:
			s.setVersions(what.SetVersions, r)
		case *metav1.Command_EndBootstrap:
			s.endBootstrap(r)
		case *metav1.Command_CordonNode:
			s.cordonNode(what.CordonNode, r)
		case *metav1.Command_SetLeaderZones:
			s.setLeaderZones(what.SetLeaderZones, r)
		case *metav1.Command_RecordBackup:
			s.recordBackup(what.RecordBackup, r)
		}
	default:
		r.Outcome = metav1.Outcome_OUTCOME_INVALID
	}
	if r.Outcome == metav1.Outcome_OUTCOME_DONE && c.Why != "" {
		s.table = s.table.remember(Changed{Time: now, Why: clip(c.Why), Shard: subject(c)})
	}
	if r.Outcome == metav1.Outcome_OUTCOME_NOT_BORN {
		return r // not remembered: who repeats it when the cluster is born gets it
	}
	if len(s.results) >= rememberMax {
		delete(s.known, string(s.results[0].Command))
		s.results = s.results[1:]
	}
	s.results = append(s.results, r)
	s.known[string(r.Command)] = r
	return r
}

// subject is the shard that a command is about; 0: a node.
func subject(c *metav1.Command) uint64 {
	return max(c.GetSetReplicas().GetShard(), c.GetSplitShard().GetShard(), c.GetEndSplit().GetShard())
}

func (s *State) birth(now int64, b *metav1.Birth, r *metav1.Result) {
	t := s.table
	switch n, rf := b.Shards, b.ReplicationFactor; {
	case t.Cluster.ID != 0 && t.Cluster.ID == b.ClusterId:
		r.Outcome, r.Node = metav1.Outcome_OUTCOME_DONE, 1
		return
	case t.Cluster.ID != 0:
		r.Outcome = metav1.Outcome_OUTCOME_BORN
		return
	case b.ClusterId == 0, !nameValid(b.ClusterName), n == 0, n > maxShards, bits.OnesCount32(n) != 1, rf != 1 && rf != 3 && rf != 5, !infoValid(b.First):
		r.Outcome = metav1.Outcome_OUTCOME_INVALID
		return
	}
	first := newNode(1, b.First)
	first.Joined = now
	c := &Table{Version: t.Version + 1, nodes: []*Node{first}, Cluster: Cluster{ID: b.ClusterId, Name: b.ClusterName,
		ReplicationFactor: int(b.ReplicationFactor), GOARCH: b.First.Goarch}}
	c.Active, c.BootstrapVoters = VersionsOf(b.Versions), int(b.BootstrapVoters)
	for i := range uint64(b.Shards) {
		var hash uint64
		if i > 0 { // with one shard there is no other, and 2^64 would not fit
			hash = i << (64 - bits.TrailingZeros32(b.Shards))
		}
		c.shards = append(c.shards, newShard(i+1, hash))
	}
	for _, split := range b.Splits {
		half := newShard(uint64(len(c.shards))+1, split.FirstHash)
		if half.Parent, half.SplitIndex = split.Parent, split.Index; half.Parent == 0 || half.Parent >= half.ID {
			r.Outcome = metav1.Outcome_OUTCOME_INVALID
			return
		}
		c.shards = append(c.shards, half)
	}
	meta := newShard(MetaShard, 0)
	meta.Preferred = 0
	c.shards = append(c.shards, meta)
	c.index()
	s.table = c
	r.Outcome, r.Node = metav1.Outcome_OUTCOME_DONE, 1
}

// newShard is on the first node alone.
func newShard(id, firstHash uint64) *Shard {
	return &Shard{ID: id, FirstHash: firstHash, Lineage: id, Version: 1, Replicas: []Replica{{Node: 1, Voter: true}}, Preferred: 1, NextSerial: 1}
}

func (s *State) register(now int64, m *metav1.RegisterNode, r *metav1.Result) {
	t := s.table
	if !infoValid(m.Node) {
		r.Outcome = metav1.Outcome_OUTCOME_INVALID
		return
	}
	if n := t.Stored(StoreID(m.Node.StoreId)); n != nil {
		r.Node, r.Outcome = n.ID, metav1.Outcome_OUTCOME_DONE
		if !n.Member() {
			r.Outcome = metav1.Outcome_OUTCOME_NODE_REMOVED
		}
		return
	}
	if m.Node.Goarch != t.Cluster.GOARCH {
		r.Outcome = metav1.Outcome_OUTCOME_OTHER_GOARCH
		return
	}
	old := t.Named(m.Node.Name)
	if old != nil && old.ID != m.Replaces {
		r.Outcome, r.Node = metav1.Outcome_OUTCOME_NAME_TAKEN, old.ID
		return
	}
	n := newNode(uint64(len(t.nodes))+1, m.Node)
	n.Joined = now
	if n.ID > maxID {
		r.Outcome = metav1.Outcome_OUTCOME_INVALID
		return
	}
	if old != nil {
		gone := *old
		gone.Status, gone.ReplacedBy, gone.Left = metav1.Status_STATUS_REPLACED, n.ID, now
		gone.Drain = metav1.Drain_DRAIN_UNSPECIFIED
		t = t.setNode(&gone)
	}
	s.table = t.setNode(n)
	r.Outcome, r.Node = metav1.Outcome_OUTCOME_DONE, n.ID
}

func (s *State) boot(m *metav1.Boot, r *metav1.Result) {
	t := s.table
	n := t.Node(m.Node)
	r.Node = m.Node
	switch {
	case n == nil:
		r.Outcome = metav1.Outcome_OUTCOME_UNKNOWN_NODE
		return
	case !n.Member():
		r.Outcome, r.Value = metav1.Outcome_OUTCOME_NODE_REMOVED, n.ReplacedBy
		return
	case !infoValid(m.Info) || m.Epoch == 0:
		r.Outcome = metav1.Outcome_OUTCOME_INVALID
		return
	case StoreID(m.Info.StoreId) != n.Store:
		r.Outcome = metav1.Outcome_OUTCOME_OTHER_STORE
		return
	case m.Epoch < n.Epoch, m.Epoch == n.Epoch && m.Nonce != n.Nonce:
		r.Outcome, r.Value = metav1.Outcome_OUTCOME_OLD_EPOCH, n.Epoch
		return
	case m.Info.Goarch != t.Cluster.GOARCH:
		r.Outcome = metav1.Outcome_OUTCOME_OTHER_GOARCH
		return
	}
	if other := t.Named(m.Info.Name); other != nil && other.ID != n.ID {
		r.Outcome, r.Node = metav1.Outcome_OUTCOME_NAME_TAKEN, other.ID
		return
	}
	r.Outcome, r.Value = metav1.Outcome_OUTCOME_DONE, m.Epoch
	c := newNode(n.ID, m.Info)
	c.Joined, c.Epoch, c.Nonce, c.Drain = n.Joined, m.Epoch, m.Nonce, n.Drain
	c.Cordoned = n.Cordoned
	if *c != *n {
		s.table = t.setNode(c)
	}
}

func (s *State) setReplicas(now int64, m *metav1.SetReplicas, r *metav1.Result) {
	t := s.table
	sh := t.Shard(m.Shard)
	if sh == nil {
		r.Outcome = metav1.Outcome_OUTCOME_UNKNOWN_SHARD
		return
	}
	r.Value = sh.Version
	if m.ExpectedVersion != sh.Version {
		r.Outcome = metav1.Outcome_OUTCOME_OLD_VERSION
		return
	}
	c := *sh
	c.Version++
	c.Replicas, c.Preferred = replicas(m.Replicas), m.PreferredLeader
	for i, rep := range c.Replicas {
		was, had := sh.Replica(rep.Node)
		old := had && was.Serial == rep.Serial
		switch n := t.Node(rep.Node); {
		case n == nil:
			r.Outcome, r.Node = metav1.Outcome_OUTCOME_UNKNOWN_NODE, rep.Node
			return
		case !n.Member() && !old: // what is there may stay until it is replaced
			r.Outcome, r.Node = metav1.Outcome_OUTCOME_NODE_REMOVED, rep.Node
			return
		case n.Draining() && !old && (sh.ID != MetaShard || rep.Voter): // to read the table it needs a replica of that
			r.Outcome, r.Node = metav1.Outcome_OUTCOME_DRAINING, rep.Node
			return
		case i > 0 && c.Replicas[i-1].Node == rep.Node, !old && rep.Serial < sh.NextSerial,
			rep.Serial > maxID, rep.Serial >= sh.NextSerial+uint64(len(c.Replicas)):
			r.Outcome, r.Node = metav1.Outcome_OUTCOME_BAD_REPLICAS, rep.Node
			return
		}
		c.NextSerial = max(c.NextSerial, rep.Serial+1)
	}
	leader, wished := c.Replica(c.Preferred)
	if v := c.Voters(); v == 0 || v > maxVoters || c.Preferred != 0 && !(wished && leader.Voter) {
		r.Outcome, r.Node = metav1.Outcome_OUTCOME_BAD_REPLICAS, c.Preferred
		return
	}
	if m.Hold > 0 {
		c.HeldUntil = now + int64(min(m.Hold, maxHold))
	}
	s.table = t.setShard(&c)
	r.Outcome, r.Value = metav1.Outcome_OUTCOME_DONE, c.Version
}

func (s *State) removeNode(now int64, m *metav1.RemoveNode, r *metav1.Result) {
	t := s.table
	n := t.Node(m.Node)
	r.Node = m.Node
	switch {
	case n == nil:
		r.Outcome = metav1.Outcome_OUTCOME_UNKNOWN_NODE
		return
	case !n.Member():
		r.Outcome = metav1.Outcome_OUTCOME_DONE
		return
	case m.Drained && n.Drain != metav1.Drain_DRAIN_OVER:
		r.Outcome = metav1.Outcome_OUTCOME_NOT_DRAINING
		return
	}
	members := 0
	for range t.Members() {
		members++
	}
	if members == 1 {
		r.Outcome = metav1.Outcome_OUTCOME_LAST_NODE
		return
	}
	c := *n
	c.Status, c.Left, c.Drain = metav1.Status_STATUS_REMOVED, now, metav1.Drain_DRAIN_UNSPECIFIED
	s.table = t.setNode(&c)
	r.Outcome = metav1.Outcome_OUTCOME_DONE
}

// recordBackup accepts an earlier time too, so that the next backup corrects one that a wrong clock has dated.
func (s *State) recordBackup(m *metav1.RecordBackup, r *metav1.Result) {
	t := *s.table
	t.Version++
	t.LastBackup = m.GetTime()
	s.table, r.Outcome = &t, metav1.Outcome_OUTCOME_DONE
}

func textValid(s string, most int) bool { return len(s) <= most && utf8.ValidString(s) }

func nameValid(s string) bool { return s != "" && textValid(s, maxName) }

func infoValid(i *metav1.NodeInfo) bool {
	return i != nil && len(i.StoreId) == idBytes && nameValid(i.Name) && nameValid(i.Goarch) && textValid(i.Zone, maxName) &&
		textValid(i.Version, maxName) && textValid(i.PeerAddress, maxAddress) && textValid(i.ClientAddress, maxAddress) &&
		textValid(i.GossipAddress, maxAddress)
}
