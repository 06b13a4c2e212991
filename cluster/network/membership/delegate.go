package membership

import (
	"fmt"
	"time"

	"github.com/hashicorp/memberlist"
)

// delegate is what memberlist calls. It does so with its own lock held, so nothing here calls memberlist back.
type delegate struct{ m *Membership }

// maxMembers bounds the processes that are listened to, dead ones included.
const maxMembers = 1024

// NodeMeta gives memberlist what this node says of itself. That it fits was seen to at the start.
func (d delegate) NodeMeta(int) []byte {
	d.m.mu.Lock()
	defer d.m.mu.Unlock()
	return d.m.self.encode()
}

// NotifyAlive refuses what cannot be a node of ours before it enters any list.
func (d delegate) NotifyAlive(n *memberlist.Node) error {
	if len(n.Addr) != 4 && len(n.Addr) != 16 || n.Port == 0 {
		return fmt.Errorf("invalid member address: %d bytes, port %d", len(n.Addr), n.Port)
	}
	meta, err := decode(n.Meta)
	if err != nil {
		return err
	}
	if !meta.named(n.Name) {
		return fmt.Errorf("member name does not match its metadata: store %.8s, epoch %d", meta.store, meta.epoch)
	}
	d.m.mu.Lock()
	defer d.m.mu.Unlock()
	if _, known := d.m.view.lives[n.Name]; !known && len(d.m.view.lives) >= maxMembers {
		return fmt.Errorf("limit of %d gossip members reached", maxMembers)
	}
	return nil
}

// NotifyJoin is called for a process that is new, or was held dead and is not.
func (d delegate) NotifyJoin(n *memberlist.Node) { d.alive(n, true) }

// NotifyUpdate is called when a process says something new of itself.
func (d delegate) NotifyUpdate(n *memberlist.Node) { d.alive(n, false) }

func (d delegate) alive(n *memberlist.Node, joined bool) {
	meta, err := decode(n.Meta)
	if err != nil {
		return // NotifyAlive let it not come so far
	}
	m := d.m
	m.mu.Lock()
	if m.closed {
		m.mu.Unlock()
		return
	}
	changed := m.view.alive(m.o.Now(), n.Name, n.Address(), meta, joined)
	stranger := m.view.stranger(n.Name, m.self.cluster)
	twin := joined && m.view.twin(n.Name)
	m.mu.Unlock()
	switch {
	case stranger:
		m.log.Warn("gossip: found a node of a different cluster with the same name; "+
			"give each cluster its own name or gossip key",
			"name", m.o.Cluster, "cluster", fmt.Sprintf("%016x", meta.cluster), "node", meta.node, "address", n.Address())
	case twin:
		m.log.Warn("gossip: two processes are running on copies of the same data directory", "store", meta.store,
			"epoch", meta.epoch, "address", n.Address())
	case joined && n.Name != m.name:
		m.log.Debug("gossip: discovered a node", "name", n.Name, "node", meta.node, "address", n.Address())
	}
	m.changed(changed)
	if joined && n.Name != m.name {
		signal(m.wake)
	}
}

// NotifyLeave is called for a process that is dead or left. Which of them, memberlist does not say.
func (d delegate) NotifyLeave(n *memberlist.Node) {
	m := d.m
	m.mu.Lock()
	if m.closed {
		m.mu.Unlock()
		return
	}
	status, changed := m.view.gone(m.o.Now(), n.Name)
	m.mu.Unlock()
	if changed {
		m.log.Debug("gossip: node left or failed", "name", n.Name, "status", status, "address", n.Address())
	}
	m.changed(changed)
	signal(m.wake)
}

// NotifyPingComplete is called when a process answered.
func (d delegate) NotifyPingComplete(n *memberlist.Node, _ time.Duration, _ []byte) {
	d.m.heard(n.Name)
}

// NotifyConflict is called when a process has the name of another one. As a name holds a random number, somebody forges it.
func (d delegate) NotifyConflict(existing, other *memberlist.Node) {
	d.m.log.Warn("gossip: two addresses claim the same name; ignoring the second", "name", existing.Name, "first",
		existing.Address(), "second", other.Address())
}

// AckPayload, NotifyMsg, GetBroadcasts, LocalState and MergeRemoteState are for messages of one's own, which there are none of.
func (delegate) AckPayload() []byte              { return nil }
func (delegate) NotifyMsg([]byte)                {}
func (delegate) GetBroadcasts(_, _ int) [][]byte { return nil }
func (delegate) LocalState(bool) []byte          { return nil }
func (delegate) MergeRemoteState([]byte, bool)   {}
