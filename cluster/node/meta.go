package node

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/granary-dev/granary/cluster/placement"
	"github.com/granary-dev/granary/cluster/replication"
	"github.com/granary-dev/granary/persistence"
)

// metaCheckpoint is behind how many entries the state of the meta group is stored, at most: a new replica begins there.
const metaCheckpoint = 64

// metaRunner drives this node's replica of the meta group on a goroutine of its own, as a runner does that of a shard.
type metaRunner struct {
	cluster *cluster

	mu       sync.Mutex
	queue    []any
	sleeping bool
	closed   bool

	wake    chan struct{}
	machine *placement.Machine // nil: there is no replica here yet; of the goroutine
	index   *persistence.MetaIndex
	stored  uint64 // index of the last checkpoint
	leading atomic.Bool
	fx      placement.Effects
}

func newMetaRunner(c *cluster) *metaRunner {
	return &metaRunner{cluster: c, wake: make(chan struct{}, 1)}
}

// open makes the machine from what is stored. A group that has nothing stored begins with voter as its only one.
func (m *metaRunner) open(voter uint64) error {
	index, err := m.cluster.node.store.OpenMeta()
	if err != nil {
		return err
	}
	var state *placement.State
	if data := index.State(); len(data) > 0 {
		if state, err = placement.Decode(data); err != nil {
			return fmt.Errorf("meta group state: %w", err)
		}
	} else {
		state = placement.NewState(&raftpb.ConfState{Voters: []uint64{voter}})
	}
	m.index, m.machine = index, placement.NewMachine(state)
	m.stored, _ = index.Applied()
	m.publish()
	return nil
}

// publish lets all of the node see the table.
func (m *metaRunner) publish() {
	if t := m.machine.Table(); t != nil && t.Cluster.ID != 0 {
		m.cluster.setTable(t)
	}
}

func (m *metaRunner) post(in any) {
	m.mu.Lock()
	if m.closed {
		m.mu.Unlock()
		if c, ok := in.(*placement.Command); ok {
			c.Err = placement.ErrNotLeading
			c.Done(c)
		}
		return
	}
	m.queue = append(m.queue, in)
	wake := m.sleeping
	m.sleeping = false
	m.mu.Unlock()
	if wake {
		m.wake <- struct{}{}
	}
}

func (m *metaRunner) wakeUp() {
	m.mu.Lock()
	wake := m.sleeping
	m.sleeping = false
	m.mu.Unlock()
	if wake {
		m.wake <- struct{}{}
	}
}

func (m *metaRunner) run() {
	n := m.cluster.node
	for {
		m.mu.Lock()
		for !n.stopped() && len(m.queue) == 0 {
			m.sleeping = true
			m.mu.Unlock()
			<-m.wake
			m.mu.Lock()
		}
		queue := m.queue
		m.queue = nil
		if n.stopped() {
			m.closed = true
			m.mu.Unlock()
			m.close(queue)
			return
		}
		m.mu.Unlock()
		for _, in := range queue {
			if err := m.step(n.now(), in); err != nil {
				n.opts.Logger.Error("meta group replica failed; stopping the node", "error", err)
				n.fail(err)
				return
			}
		}
		m.do()
	}
}

func (m *metaRunner) step(now int64, in any) error {
	switch in := in.(type) {
	case error: // its group can go on no more
		return in
	case replication.Restarted:
		return nil
	case *replace:
		return m.replace(in)
	case *imageWanted:
		return m.image(in)
	}
	if m.machine == nil {
		if c, ok := in.(*placement.Command); ok {
			c.Err = placement.ErrNotLeading
			m.fx.Commands = append(m.fx.Commands, c)
		}
		return nil
	}
	return m.machine.Step(now, in, &m.fx)
}

// do carries out effects.
func (m *metaRunner) do() {
	n := m.cluster.node
	if len(m.fx.Proposals) > 0 {
		n.commit.propose(persistence.MetaShard, m.fx.Proposals, 0)
	}
	if m.machine != nil {
		m.leading.Store(m.machine.Leading())
		if m.fx.Changed {
			m.publish()
		}
		if applied, _ := m.machine.State().Applied(); m.fx.Changed || applied >= m.stored+metaCheckpoint {
			if err := m.checkpoint(); err != nil {
				n.fail(err)
			}
		}
	}
	for _, c := range m.fx.Commands {
		c.Done(c)
	}
	m.fx.Reset()
}

func (m *metaRunner) checkpoint() error {
	s := m.machine.State()
	data, err := s.Encode()
	if err != nil {
		return err
	}
	index, term := s.Applied()
	if err := m.index.Checkpoint(index, term, s.Conf(), data); err != nil {
		return err
	}
	m.stored = index
	return nil
}

func (m *metaRunner) close(queue []any) {
	if m.machine != nil {
		m.machine.Abandon(&m.fx)
	}
	for _, in := range queue {
		if c, ok := in.(*placement.Command); ok {
			c.Err = placement.ErrNotLeading
			m.fx.Commands = append(m.fx.Commands, c)
		}
	}
	for _, c := range m.fx.Commands {
		c.Done(c)
	}
	m.fx.Reset()
}

// ask hands a command to the machine of this node and waits for its result.
func (m *metaRunner) ask(ctx context.Context, c *placement.Command) error {
	done := make(chan struct{})
	c.Done = func(*placement.Command) { close(done) }
	m.post(c)
	select {
	case <-done:
		return c.Err
	case <-ctx.Done():
		return fmt.Errorf("the meta group did not respond: %w", ctx.Err())
	}
}

// errNoLeader tells that nobody is known to lead the meta group.
var errNoLeader = errors.New("the meta group has no known leader")
