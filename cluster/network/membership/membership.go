// Package membership finds the other nodes of a cluster by gossip, and tells its owner which of them seem to be there. It
// rests on memberlist, and adds what that leaves to its user: coming together again behind a partition, former lives of a
// process, what a node says of itself, and an end to all goroutines.
//
// Here live the gossip port, its key, the loop that joins, and the view: one Member for each data folder that was heard of,
// with a status and since when, by this node's clock. Here never live shards, terms, replicas, nor any rule about what is
// to be done when a node is gone; nor is anything here part of the journal.
//
// Invariant: nothing here decides who owns what. A view may be wrong, late, and another one on each node; whoever acts on
// it must be safe when it is. What a member says of itself is as good as the gossip key: one key for all, no identities.
//
// # Lives
//
// A process takes part under the name STORE-EPOCH-NONCE: the first eight digits of its folder's id, how often that folder
// was started, and a number drawn at this start. So a process that starts again is never taken for the one before, which
// gossip may hold to be alive, dead or gone for a while yet, and two processes on copies of one folder are seen as two. Of
// the lives of one folder the view shows the newest; older ones go from it as soon as a newer one is heard of.
//
// # Status
//
// Alive, Suspect, Dead or Left. Dead is memberlist's word: none of several nodes got an answer. Suspect is this node's own:
// the member is not known to be dead, and for three probes in a row (three seconds; in larger clusters longer, as a node
// probes at most eight others a second) has not answered this node. Left is a member that said that it would go and went.
//
// # What it costs
//
// A node sends some dozen packets a second, whatever the size of the cluster. What it says of itself is spread at once when its
// id changes, in one message of up to 512 bytes that every node passes on to some others.
package membership

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"log"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
)

// Membership is this node's part in the gossip, from Start to Close. Its methods may be called from all goroutines, and
// none of them waits for the network but Close.
type Membership struct {
	started time.Time

	o    Options
	name string
	addr string // where others reach it
	log  *slog.Logger
	wire *wire
	list *memberlist.Memberlist

	mu     sync.Mutex
	view   view
	self   metadata // what this node says of itself
	closed bool

	changes chan struct{} // for the owner: the view is another one
	tell    chan struct{} // what this node says of itself is another, and is to be told now
	wake    chan struct{} // somebody is gone or new: try to join now
	tried   chan struct{} // see SeedsTried

	ctx     context.Context // ends when Close or Kill begins
	cancel  context.CancelFunc
	teller  sync.WaitGroup // the goroutine that tells, ends before this node leaves
	others  sync.WaitGroup // all other goroutines of ours
	failure map[string]string
	once    sync.Once
}

// Start opens the port and looks for others. It does not wait for any: a seed that cannot be reached is tried again for
// ever. An error says what is wrong with the options, or why the port cannot be had.
func Start(o Options) (*Membership, error) {
	if err := o.Check(); err != nil {
		return nil, err
	}
	o = o.complete()
	var err error
	if file := o.Encryption.KeyFile; file != "" {
		if o.Keys, err = ReadKeys(file); err != nil {
			return nil, err
		}
	}
	var nonce [4]byte
	_, _ = rand.Read(nonce[:]) // never fails
	m := &Membership{
		o:       o,
		name:    lifeName(o.Store, o.Epoch, binary.LittleEndian.Uint32(nonce[:])),
		log:     o.Logger,
		self:    o.metadata(),
		changes: make(chan struct{}, 1),
		tell:    make(chan struct{}, 1),
		wake:    make(chan struct{}, 1),
		tried:   make(chan struct{}),
		failure: map[string]string{}, started: o.Now(),
	}
	m.view = newView(m.name, o.Now())
	m.view.remember(o.Known)
	m.ctx, m.cancel = context.WithCancel(context.Background())
	lines := log.New(newLines(m.ctx, o.Logger, o.Cluster, o.Now), "", 0)
	if m.wire, err = listen(o, lines); err != nil {
		m.cancel()
		return nil, err
	}
	config, err := m.config(lines)
	if err == nil {
		m.list, err = memberlist.Create(config)
	}
	if err != nil {
		_ = m.wire.Shutdown()
		m.cancel()
		return nil, fmt.Errorf("gossip at %s: %w", o.Bind, err)
	}
	if host, _, _ := splitHostPort(o.Bind, true); len(o.Keys) == 0 && !Loopback(host) {
		m.log.Warn("gossip has no key: anyone who can reach the port is trusted", "address", o.Bind)
	}
	m.addr = m.list.LocalNode().Address()
	m.teller.Go(m.tellAll)
	m.others.Go(m.beat)
	m.others.Go(m.rejoin)
	if o.Encryption.KeyFile != "" {
		m.others.Go(func() { m.watchKeys(config.Keyring) })
	}
	return m, nil
}

// config is what memberlist is told.
func (m *Membership) config(lines *log.Logger) (*memberlist.Config, error) {
	c := memberlist.DefaultLANConfig()
	c.Name, c.Label, c.Logger = m.name, m.o.Cluster, lines
	var err error
	if c.AdvertiseAddr, c.AdvertisePort, err = m.o.advertise(m.ctx, m.wire.port()); err != nil {
		return nil, err
	}
	c.BindPort = m.wire.port()
	c.Transport = m.wire
	if m.o.wrap != nil {
		c.Transport = m.o.wrap(m.wire)
	}
	if len(m.o.Keys) > 0 {
		if c.Keyring, err = memberlist.NewKeyring(m.o.Keys, m.o.Keys[0]); err != nil {
			return nil, err
		}
	}
	c.GossipVerifyIncoming, c.GossipVerifyOutgoing = !m.o.Encryption.AcceptPlaintext, !m.o.Encryption.SendPlaintext
	p := m.o.pace
	c.ProbeInterval, c.ProbeTimeout, c.SuspicionMult = p.probe, p.probeTimeout, p.suspicion
	c.GossipInterval, c.GossipToTheDeadTime, c.PushPullInterval = p.gossip, p.deadGossip, p.pushPull
	c.TCPTimeout = p.stream
	// A node that thinks itself slow probes more slowly. Not eight times, as is the default: a probe under way is what
	// memberlist leaves behind when it is shut down.
	c.AwarenessMaxMultiplier = 4
	c.EnableCompression = false // packets are small, and its encoder is not
	d := delegate{m}
	c.Delegate, c.Events, c.Alive, c.Ping, c.Conflict = d, d, d, d, d
	return c, nil
}

// Name is what this process is called in gossip.
func (m *Membership) Name() string { return m.name }

// Address is where others reach this node's gossip, HOST:PORT.
func (m *Membership) Address() string { return m.addr }

// Members are this node and all others that it knows or knew of: of each data folder the newest life, those with a node id
// first, by id, then by folder. Those that are dead or left stay for a day, 128 of them at most.
func (m *Membership) Members() []Member {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.view.members()
}

// Changes gets a value when Members are others than they were. There is one for many changes, and one channel for all calls.
func (m *Membership) Changes() <-chan struct{} { return m.changes }

// SetNode says which id this node has, and in which cluster. The others hear it within about a second.
func (m *Membership) SetNode(node, cluster uint64) {
	m.mu.Lock()
	changed := m.self.node != node || m.self.cluster != cluster
	m.self.node, m.self.cluster = node, cluster
	m.mu.Unlock()
	if changed {
		signal(m.tell)
	}
}

// SetLeaving says that this node is about to go on purpose: it is to be given nothing new. The others hear it within about a
// second.
func (m *Membership) SetLeaving() {
	m.mu.Lock()
	m.self.leaving = true
	m.mu.Unlock()
	signal(m.tell)
}

// SetTerminating announces that this node was told to stop, and waits until the cluster can spare it.
func (m *Membership) SetTerminating() {
	m.mu.Lock()
	m.self.terminating = true
	m.mu.Unlock()
	signal(m.tell)
}

// Close says to the others that this node goes, waits for that to be sent (two seconds at most), gives the port
// back and ends what was started. Of memberlist's own goroutines one may live on for up to four seconds, if a probe was
// under way that nobody answered; it touches nothing. Later calls of Close or Kill do nothing.
func (m *Membership) Close() error { return m.end(true) }

// Kill ends like Close and says nothing: to the others it is as if the process had died. It is for tests.
func (m *Membership) Kill() error { return m.end(false) }

func (m *Membership) end(leave bool) error {
	var err error
	m.once.Do(func() {
		m.cancel()
		m.teller.Wait()
		if leave {
			m.mu.Lock()
			m.self.leaving = true
			m.mu.Unlock()
			// Memberlist keeps to itself whether a member left or died, so the metadata says it ahead. It needs to be
			// on its way only: the others pass it on.
			_ = m.list.UpdateNode(3 * m.o.pace.gossip)
			if left := m.list.Leave(m.o.pace.leave); left != nil {
				m.log.Debug("gossip: the leave announcement may not have reached any node", "reason", left)
			}
		}
		m.mu.Lock()
		m.closed = true
		m.mu.Unlock()
		err = m.list.Shutdown() // closes all connections, too, which ends what waits for them
		m.others.Wait()
	})
	return err
}

// tellAll tells the others what this node says of itself when that is another, and the owner which addresses to remember.
func (m *Membership) tellAll() {
	fast := time.NewTicker(m.o.pace.probe)
	defer fast.Stop()
	var kept []string
	for {
		select {
		case <-m.ctx.Done():
			return
		case <-m.tell:
			m.update()
		case <-fast.C:
			if m.o.Remember == nil {
				continue
			}
			m.mu.Lock()
			known := m.view.remembered()
			m.mu.Unlock()
			slices.Sort(known) // their order changes all the time
			if !slices.Equal(known, kept) {
				m.o.Remember(known)
				kept = slices.Clone(known)
			}
		}
	}
}

func (m *Membership) update() {
	// An error says that there was no time to send it as often as it should be. It is on its way.
	_ = m.list.UpdateNode(2 * m.o.pace.gossip)
}

// beat probes those that memberlist's own probes have not reached of late, and lets the view age.
func (m *Membership) beat() {
	tick := time.NewTicker(m.o.pace.probe)
	defer tick.Stop()
	for {
		select {
		case <-m.ctx.Done():
			return
		case <-tick.C:
		}
		m.mu.Lock()
		changed := m.view.beat(m.o.Now(), m.o.pace.probe)
		quiet := m.view.quiet(m.o.Now(), m.o.pace.probe, probesABeat)
		m.mu.Unlock()
		m.changed(changed)
		for _, l := range quiet {
			m.others.Go(func() {
				if _, err := m.list.Ping(l.name, hostPort(l.address)); err == nil {
					m.heard(l.name)
				}
			})
		}
	}
}

// probesABeat bounds how many others a node probes in a beat beside the one that memberlist does.
const probesABeat = 8

func (m *Membership) heard(name string) {
	m.mu.Lock()
	changed := m.view.heard(m.o.Now(), name)
	m.mu.Unlock()
	m.changed(changed)
}

// changed tells the owner.
func (m *Membership) changed(is bool) {
	if is {
		signal(m.changes)
	}
}

// signal leaves a value in a channel that holds one, if none is there.
func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// hostPort is an address as memberlist wants it for a probe.
type hostPort string

func (hostPort) Network() string  { return "udp" }
func (h hostPort) String() string { return string(h) }
