package replication

import (
	"encoding/binary"
	"slices"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence"
)

// node is one host with its disk, and the machine of its shard.
type node struct {
	c       *cluster
	id      uint64
	fs      *vfs.MemFS
	store   *persistence.Store
	host    *Host
	loop    *Loop
	replica uint64 // 0: has none
	machine *machine
	inbox   []any
	down    bool
	cut     map[uint64]bool   // nodes it hears nothing of
	durable map[uint64]uint64 // term by index: what its disk holds
	want    []ImageWanted
}

// promise is what a replica told others: it must know of it behind any crash and image.
type promise struct{ term, vote, index uint64 }

// image is an image of the shard on its way.
type image struct {
	from, to, replica uint64
	index, term       uint64
	lastData          uint64
	lastTime          int64
	digest            uint64
	conf              *raftpb.ConfState
	entries           []*raftpb.Entry
}

func (n *node) founder() bool { return n.replica == 1 }

// start opens what is on the disk.
func (n *node) start() {
	store, err := persistence.Open(persistence.Options{Dir: "data", FS: n.fs, Shards: 1, NodeID: n.id, CacheBytes: 1 << 20, TailBytes: n.c.tail})
	n.c.must(err)
	n.store, n.host, n.down = store, NewHost(n.id), false
	n.loop = NewLoop(n.host, store)
	n.inbox, n.want = nil, nil
	if n.replica != 0 {
		n.add()
	}
}

// open reads the shard.
func (n *node) open() (*machine, *persistence.Log) {
	voter := uint64(0)
	if n.founder() {
		voter = 1
	}
	index, err := n.store.OpenIndex(1, voter)
	n.c.must(err)
	log, err := n.store.OpenLog(1, voter)
	n.c.must(err)
	applied, _ := index.Applied()
	n.c.checkConf(applied, index.Conf())
	n.durable = map[uint64]uint64{}
	n.look(log)
	hard, _, err := log.InitialState()
	n.c.must(err)
	last, _ := log.LastIndex()
	if p := n.c.promises[n.replica]; hard.GetTerm() < p.term || hard.GetTerm() == p.term && (p.vote != 0 && hard.GetVote() != p.vote || last < p.index) {
		n.c.fail("n%d promised %+v, and has forgotten: %v, the log ends at %d", n.id, p, hard, last)
	}
	return &machine{n: n, index: index, asks: map[uint64]ask{}}, log
}

func (n *node) add() {
	m, log := n.open()
	n.machine = m
	applied, _ := m.index.Applied()
	n.c.must(n.host.Add(1, n.replica, log, applied))
}

func (n *node) stop() {
	if n.store != nil {
		_ = n.loop.Close()
		_ = n.store.Close()
		n.store, n.host, n.machine = nil, nil, nil
	}
	n.down = true
}

// crash ends a node, with all that was not synced.
func (n *node) crash() {
	n.c.trace("n%d crashes", n.id)
	n.c.seen["crash"]++
	if n.host != nil && n.host.groups[1] != nil {
		n.look(n.host.groups[1].log) // others may have heard of what this node has made durable and not told of yet
	}
	fs := n.fs.CrashClone(vfs.CrashCloneCfg{}) // nothing of what was not synced: a part of it would be another one each time
	n.stop()
	n.fs = fs
}

// exist gives a node a new replica.
func (n *node) exist(replica uint64) {
	n.replica = replica
	n.wipeShard()
	if !n.down {
		n.add()
	}
}

// leave takes the replica off a node.
func (n *node) leave() {
	n.host.Remove(1)
	n.replica, n.machine, n.inbox = 0, nil, nil
	n.wipeShard()
}

func (n *node) wipeShard() {
	if n.down {
		return
	}
	n.c.must(n.loop.flush())
	b := n.store.NewBatch()
	n.c.must(b.DeleteRange(span(1, 0), span(2, 0), nil))
	n.c.must(b.Commit(pebble.Sync))
}

func span(shard uint64, typ byte) []byte {
	return append(binary.BigEndian.AppendUint64(nil, shard), typ)
}

// tick moves the clock of a node on.
func (n *node) tick() { n.c.must(n.host.Tick()) }

// round is a round of the commit loop. It may be the node's last: then it ends at one of the first things that leave it.
func (n *node) round(crash bool) {
	left := -1
	if crash {
		left = n.c.rng.IntN(6)
	}
	type died struct{}
	dies := func() {
		if left == 0 {
			panic(died{})
		}
		left--
	}
	defer func() {
		if p := recover(); p != nil {
			if _, ok := p.(died); !ok {
				panic(p)
			}
		}
		if crash {
			n.crash()
		}
	}()
	n.c.must(n.loop.Round(func(e Event) {
		dies()
		n.tell(e)
	}, func(all []Message) {
		for _, m := range all {
			dies()
			n.send(m)
		}
	}))
}

// look reads what the disk holds of the log. Whatever the loop commits it syncs.
func (n *node) look(log *persistence.Log) {
	last, _ := log.LastIndex()
	first, _ := log.FirstIndex()
	for i := last + 1; n.durable[i] != 0; i++ {
		delete(n.durable, i)
	}
	for i := last; i > 0; i-- {
		e, err := log.Read(i)
		if err != nil { // it is in no batch that was committed
			delete(n.durable, i)
			continue
		}
		if i < first && n.durable[i] == e.GetTerm() {
			break
		}
		if n.durable[i] == e.GetTerm() && i+4 < last { // what was rewritten has other terms, down to where they are the same
			break
		}
		n.durable[i] = e.GetTerm()
	}
}

func (n *node) send(m Message) {
	c := n.c
	p := c.promises[n.replica]
	switch typ, term := m.M.GetType(), m.M.GetTerm(); {
	case m.M.GetReject():
	case typ == raftpb.MsgVoteResp:
		key := [2]uint64{m.M.GetFrom(), term}
		if other, ok := c.votes[key]; ok && other != m.M.GetTo() {
			c.fail("replica %x votes twice in term %d: for %x and for %x", key[0], term, other, m.M.GetTo())
		}
		c.votes[key] = m.M.GetTo()
		if term > p.term {
			p = promise{term: term}
		}
		p.vote = m.M.GetTo()
	case typ == raftpb.MsgAppResp && m.M.GetIndex() > 0:
		g := n.host.groups[1]
		n.look(g.log)
		for i := m.M.GetIndex(); i > 0 && i+8 > m.M.GetIndex(); i-- {
			if n.durable[i] == 0 {
				c.fail("n%d answers for the entries up to %d, and %d is not on its disk", n.id, m.M.GetIndex(), i)
			}
		}
		if term > p.term {
			p = promise{term: term}
		}
		p.index = max(p.index, m.M.GetIndex())
	}
	c.promises[n.replica] = p
	data, err := proto.Marshal(m.M)
	c.must(err)
	m.M = &raftpb.Message{}
	c.must(proto.Unmarshal(data, m.M))
	c.network = append(c.network, m)
}

func (n *node) tell(e Event) {
	switch in := e.Input.(type) {
	case ImageWanted:
		n.c.trace("n%d wants an image for %x at %d", n.id, in.Replica, in.Index)
	case Failed:
		n.c.fail("n%d: %v", n.id, in.Err)
	case actors.Lead:
		if other, ok := n.c.leaders[in.Term]; ok && other != n.replica {
			n.c.fail("term %d has two leaders, %x and %x", in.Term, other, n.replica)
		}
		n.c.leaders[in.Term] = n.replica
		n.c.trace("n%d leads %d.%d", n.id, in.Term, in.Round)
		n.c.seen["lead"]++
	case *actors.Committed:
		for _, o := range n.c.nodes {
			if !o.down && o.host.groups[1] != nil {
				o.look(o.host.groups[1].log)
			}
		}
		for _, e := range in.Entries {
			n.c.checkCommitted(n, e, in.Confs[e.GetIndex()])
		}
	}
	n.inbox = append(n.inbox, e.Input)
}

// run lets the machine of a node take its inbox.
func (n *node) run() {
	for len(n.inbox) > 0 && n.machine != nil {
		in := n.inbox[0]
		n.inbox = n.inbox[1:]
		n.machine.step(in)
	}
}

// install does what a node does with an image that has arrived, in the order of Loop.Pause.
func (n *node) install(i *image) (ok bool) {
	c := n.c
	if n.replica != i.replica || !n.host.MayInstall(1, i.index, i.term) {
		return n.replica == i.replica
	}
	c.must(n.loop.Pause(1))
	if c.rng.IntN(4) == 0 && n.machine != nil { // it comes to nothing
		n.host.Resume(1)
		return false
	}
	term, vote := n.host.Vote(1)
	if i.term > term {
		term, vote = i.term, 0
	}
	b := n.store.NewBatch()
	c.must(b.DeleteRange(span(1, 0), span(2, 0), nil))
	for _, e := range i.entries {
		c.must(b.Set(binary.BigEndian.AppendUint64(span(1, 1), e.GetIndex()), entry.AppendFrame(nil, 1, e.GetIndex(), e.GetTerm(), byte(e.GetType()), e.GetData()), nil))
	}
	uvs := func(vs ...uint64) (out []byte) {
		for _, v := range vs {
			out = binary.AppendUvarint(out, v)
		}
		return out
	}
	c.must(b.Set(span(1, 2), uvs(term, vote, i.index), nil))
	conf, err := proto.Marshal(i.conf)
	c.must(err)
	applied := binary.LittleEndian.AppendUint64(uvs(i.index, i.term, 0, 1, i.lastData, uint64(i.lastTime)), i.digest)
	c.must(b.Set(span(1, 3), append(applied, conf...), nil))
	c.must(b.Commit(pebble.Sync))
	m, log := n.open()
	m.deaf = true
	n.machine = m
	c.must(n.host.Reopen(1, n.replica, log, i.index))
	c.trace("n%d has an image at %d", n.id, i.index)
	c.seen["image"]++
	return true
}

// reconcile takes the next step towards what is wished, where a node leads.
func (n *node) reconcile() {
	c := n.c
	st, ok := n.host.Status(1)
	if !ok || !n.machine.leading {
		return
	}
	stay := c.voters
	if len(st.Conf.GetVotersOutgoing()) > 0 {
		stay = st.Conf.GetVoters() // whoever is to go does not leave the joint configuration
	}
	if !slices.Contains(stay, n.replica) {
		for _, id := range stay { // hand over before it is removed
			if slices.Contains(st.Conf.GetVoters(), id) && n.host.Transfer(1, id) == nil {
				c.seen["transfer"]++
				return
			}
		}
	}
	if change := nextChange(st.Conf, n.replica, c.voters, c.learners, caughtUp(&st)); change != nil {
		c.trace("n%d changes %v", n.id, st.Conf)
		n.machine.change(change)
	}
}
