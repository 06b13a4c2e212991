package replica

import (
	"cmp"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/granary-dev/granary/cluster/placement"
	"github.com/granary-dev/granary/cluster/replication"
	"github.com/granary-dev/granary/cluster/replication/multiraft"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/persistence"
)

// metaCheckpointEntries is the most entries between two checkpoints of the meta group.
const metaCheckpointEntries = 64

// Meta is a node's replica of the meta group. It accepts inputs before [Open] and handles them afterwards.
type Meta struct {
	// Wake asks the driver to call Run.
	Wake func()
	// Changed, if set, is called with each table after it is published.
	Changed func(*placement.Table)

	set          *Set
	store        *persistence.Store
	log          *slog.Logger
	opened       bool               // the Raft group
	machine      *placement.Machine // nil until the first Raft snapshot
	index        *persistence.MetaIndex
	checkpointed uint64
	out          placement.Effects
	fx           Effects
	leading      atomic.Bool

	mu     sync.Mutex
	inputs []any
	closed bool
}

func (m *Meta) open(s *Set) error {
	m.set, m.store = s, s.cfg.Store
	m.log = s.cfg.Logger.With("shard", multiraft.ShardName(persistence.MetaShard))
	defer m.Wake()
	return m.load(0, s.cfg.firstVoter(persistence.MetaShard))
}

// load starts from the stored state. With id 0, the stored configuration names the replica, if there is one.
func (m *Meta) load(id, firstVoter uint64) error {
	log, err := m.store.OpenLog(persistence.MetaShard, firstVoter)
	if err != nil {
		return err
	}
	_, conf, err := log.InitialState()
	if id = cmp.Or(id, multiraft.ReplicaOn(conf, m.set.cfg.Node)); err != nil || id == 0 {
		return err
	}
	if m.index, err = m.store.OpenMeta(); err != nil {
		return err
	}
	state := placement.NewState(&raftpb.ConfState{Voters: []uint64{firstVoter}})
	if data := m.index.State(); len(data) > 0 {
		if state, err = placement.Decode(data); err != nil {
			return fmt.Errorf("meta group state: %w", err)
		}
	}
	m.machine, m.opened = placement.NewMachine(state), true
	m.checkpointed, _ = m.index.Applied()
	m.fx.raft(multiraft.Open{Shard: persistence.MetaShard, Replica: id, Applied: m.checkpointed, Log: log,
		Campaign: soleVoter(conf, id)})
	m.publish()
	return nil
}

func (m *Meta) publish() {
	t := m.machine.Table()
	if t == nil || t.Cluster.ID == 0 {
		return
	}
	for s := range t.Shards() { // first, so that every shard in a published table has a Replica
		if s.Parent != 0 {
			m.set.route(s.Parent, routing.Half{Shard: s.ID, Middle: s.FirstHash, Index: s.SplitIndex})
		}
	}
	m.set.cfg.Directory.SetPlacement(t)
	if m.Changed != nil {
		m.Changed(t)
	}
}

// Leading reports whether this replica accepts commands.
func (m *Meta) Leading() bool { return m.leading.Load() }

// Machine returns the state machine, or nil. Only the driver may call it.
func (m *Meta) Machine() *placement.Machine { return m.machine }

// Post queues a *placement.Command or an event of the Raft group.
func (m *Meta) Post(in any) {
	m.mu.Lock()
	if m.closed {
		m.mu.Unlock()
		rejectCommand(in)
		return
	}
	m.inputs = append(m.inputs, in)
	m.mu.Unlock()
	m.Wake()
}

func rejectCommand(in any) {
	if c, ok := in.(*placement.Command); ok {
		c.Err = placement.ErrNotLeading
		c.Done(c)
	}
}

func (m *Meta) take(closing bool) (inputs []any) {
	m.mu.Lock()
	defer m.mu.Unlock()
	inputs, m.inputs, m.closed = m.inputs, nil, closing
	return inputs
}

// Run handles the queued inputs and completes finished commands.
func (m *Meta) Run(now int64) *Effects {
	for _, in := range m.take(false) {
		if m.fx.Fatal == nil {
			m.fx.Fatal = m.step(now, in)
		} else {
			rejectCommand(in)
		}
	}
	if m.machine != nil && m.fx.Fatal == nil {
		if len(m.out.Proposals) > 0 {
			m.fx.raft(multiraft.Propose{Shard: persistence.MetaShard, Entries: slices.Clone(m.out.Proposals)})
		}
		if m.out.Changed {
			m.publish()
		}
		if applied, _ := m.machine.State().Applied(); m.out.Changed || applied >= m.checkpointed+metaCheckpointEntries {
			m.fx.Fatal = m.checkpoint()
		}
	}
	m.leading.Store(m.machine != nil && m.machine.Leading()) // after publish, so that a leader's table is current
	m.reply()
	fx := m.fx
	m.fx = Effects{}
	return &fx
}

func (m *Meta) step(now int64, input any) (err error) {
	const shard = persistence.MetaShard
	switch in := input.(type) {
	case replication.Failed:
		return in.Err
	case multiraft.Addressed:
		if !m.opened && usable(m.store, shard, in.Replica, m.log, &m.fx) {
			m.opened = openEmpty(m.store, shard, in.Replica, m.log, &m.fx)
		}
	case multiraft.Install:
		m.stopMachine()
		m.opened = m.fx.installSnapshot(in, m.log, func() error { return m.load(in.Replica, 0) })
	case replication.ImageWanted:
		if m.machine != nil {
			err = m.checkpoint()
		}
		m.fx.sendSnapshot(m.store, shard, in.Replica, m.machine != nil && err == nil, m.log)
	default:
		if m.machine != nil {
			return m.machine.Step(now, in, &m.out)
		}
		rejectCommand(in)
	}
	return err
}

func (m *Meta) checkpoint() error {
	state := m.machine.State()
	data, err := state.Encode()
	if err != nil {
		return err
	}
	index, term := state.Applied()
	m.checkpointed = index
	return m.index.Checkpoint(index, term, state.Conf(), data)
}

func (m *Meta) stopMachine() {
	if m.machine != nil {
		m.machine.Abandon(&m.out)
	}
	m.machine = nil
}

func (m *Meta) reply() {
	for _, c := range m.out.Commands {
		c.Done(c)
	}
	m.out.Reset()
}

// Close fails all outstanding and future commands.
func (m *Meta) Close() {
	m.stopMachine()
	m.reply()
	for _, in := range m.take(true) {
		rejectCommand(in)
	}
}
