package replication

import (
	"bytes"
	"errors"
	"fmt"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence"
)

// machine stands in for actors.Shard: it proposes, matches what is committed with what it proposed, and starts over where they
// differ.
type machine struct {
	n           *node
	index       *persistence.Index
	term, round uint64
	leading     bool
	next, prev  uint64
	flights     []flight
	changing    bool
	token       uint64
	asks        map[uint64]ask
	deaf        bool   // until Restarted
	led         uint64 // the last term in which it led
	again       bool   // this round is not the first of its term
}

type flight struct {
	index uint64
	data  []byte
	name  string
	conf  bool
}

// ask is a read that waits for a confirmation: its place, and what was acknowledged when it came.
type ask struct{ wait, acked uint64 }

func (m *machine) step(in any) {
	c := m.n.c
	if _, ok := in.(Restarted); !ok && m.deaf {
		return
	}
	switch in := in.(type) {
	case Restarted:
		m.deaf = false
	case actors.Lost:
		c.seen["lost"]++
		m.lose()
	case actors.Lead:
		m.lose()
		m.again = in.Term == m.led
		m.term, m.round, m.led = in.Term, in.Round, in.Term
	case actors.Confirmed:
		if a, ok := m.asks[in.Token]; ok && m.leading {
			if a.wait < a.acked {
				c.fail("n%d: leadership is confirmed for a read at %d, and %d was acknowledged before it", m.n.id, a.wait, a.acked)
			}
			c.seen["confirmed"]++
		}
		delete(m.asks, in.Token)
	case ImageWanted:
		m.image(in)
	case *actors.Committed:
		for _, e := range in.Entries {
			m.apply(e)
			if conf := in.Confs[e.GetIndex()]; conf == nil && e.GetType() != raftpb.EntryNormal {
				c.fail("n%d: no configuration comes with the change at %d", m.n.id, e.GetIndex())
			} else if conf != nil {
				c.checkConf(e.GetIndex(), conf)
			}
			c.checkConf(e.GetIndex(), m.index.Conf())
		}
	default:
		c.fail("n%d is told %T", m.n.id, in)
	}
}

func (m *machine) lose() {
	m.leading, m.term, m.flights, m.changing = false, 0, nil, false
	clear(m.asks)
}

func (m *machine) apply(e *raftpb.Entry) {
	c := m.n.c
	applied, _ := m.index.Applied()
	if e.GetIndex() != applied+1 {
		c.fail("n%d is told index %d behind %d", m.n.id, e.GetIndex(), applied)
	}
	err := m.index.Apply(e, nil)
	if errors.Is(err, persistence.ErrFenced) {
		c.fail("n%d: index %d was made for another place and is in the log", m.n.id, e.GetIndex())
	}
	c.must(err)
	normal := e.GetType() == raftpb.EntryNormal
	if len(m.flights) > 0 {
		f := m.flights[0]
		if f.index != e.GetIndex() || e.GetTerm() != m.term || f.conf && normal && len(e.GetData()) > 0 || !f.conf && (!normal || !bytes.Equal(f.data, e.GetData())) {
			m.startOver("is not what it proposed", e)
			return
		}
		m.flights = m.flights[1:]
		if f.conf {
			m.changing = false
			c.seen["change"]++
		} else {
			c.acked[f.name] = f.index
			c.maxAcked = max(c.maxAcked, f.index)
			c.seen["ack"]++
		}
	} else if m.leading {
		m.startOver("was proposed by nobody", e)
		return
	}
	begins := false
	if m.term != 0 && !m.leading && e.GetTerm() == m.term && len(e.GetData()) == 0 && normal {
		m.leading, begins = true, true
		m.next, m.prev = e.GetIndex()+1, m.index.LastData()
		if e.GetIndex() < c.maxAcked {
			c.fail("n%d leads behind index %d, and %d was acknowledged", m.n.id, e.GetIndex(), c.maxAcked)
		}
	}
	if m.leading && !m.changing && (begins || !normal) && len(m.index.Conf().GetVotersOutgoing()) > 0 {
		data, err := proto.Marshal(&raftpb.ConfChangeV2{Context: []byte("leave")})
		c.must(err)
		c.trace("n%d leaves the joint configuration", m.n.id)
		m.change(data)
	}
}

// startOver is what a shard does with an entry that it did not make. It may take an empty entry of an earlier round in its term, as a change
// becomes that is not allowed, for the one with which its own begins, and what follows is of that round. In the first there is none.
func (m *machine) startOver(why string, e *raftpb.Entry) {
	earlier := m.again
	if len(e.GetData()) > 0 && e.GetType() == raftpb.EntryNormal {
		by := m.n.c.rounds[string(e.GetData())]
		earlier = by.Term == m.term && by.Round < m.round
	}
	if !earlier {
		m.n.c.fail("n%d: index %d of term %d %s, and it leads all the same", m.n.id, e.GetIndex(), e.GetTerm(), why)
	}
	m.n.c.seen["over"]++
	round := actors.Proposal{Term: m.term, Round: m.round}
	m.lose()
	m.n.c.must(m.n.host.Propose(1, round))
}

func (m *machine) propose() { m.bulk(0) }

// bulk proposes an operation with so many bytes.
func (m *machine) bulk(size int) {
	c := m.n.c
	c.names++
	name := fmt.Sprintf("op%d", c.names)
	var b entry.Builder
	b.Reset(int64(c.names))
	b.Append(&entry.Record{Type: entry.Session, Producer: name, Epoch: 1, Time: int64(c.names), Payload: make([]byte, size)})
	data := b.Close(entry.Header{Lineage: 1, Term: m.term, Index: m.next, Previous: m.prev})
	c.rounds[string(data)] = actors.Lead{Term: m.term, Round: m.round}
	m.flights = append(m.flights, flight{index: m.next, data: data, name: name})
	c.must(m.n.host.Propose(1, actors.Proposal{Term: m.term, Round: m.round, Index: m.next, Data: data}))
	m.prev = m.next
	m.next++
}

func (m *machine) change(change []byte) {
	if !m.leading || m.changing {
		return
	}
	m.changing = true
	m.flights = append(m.flights, flight{index: m.next, conf: true})
	m.n.c.must(m.n.host.Propose(1, actors.Proposal{Term: m.term, Round: m.round, Index: m.next, Conf: change}))
	m.next++
}

func (m *machine) confirm() {
	m.token++
	m.asks[m.token] = ask{wait: m.next - 1, acked: m.n.c.maxAcked}
	m.n.host.Confirm(1, m.token)
}

// image makes an image for a replica.
func (m *machine) image(in ImageWanted) {
	c := m.n.c
	c.must(m.index.Checkpoint(0, 0))
	i := &image{from: m.n.id, to: NodeOf(in.Replica), replica: in.Replica, lastData: m.index.LastData(), lastTime: m.index.LastTime(), digest: m.index.Digest(), conf: m.index.Conf()}
	if i.index, i.term = m.index.Applied(); i.index < in.Index {
		c.fail("n%d: an image at %d for one that is wanted at %d", m.n.id, i.index, in.Index)
	}
	for index := uint64(1); index <= i.index; index++ {
		e, err := m.index.Entries.Raft(index)
		c.must(err)
		i.entries = append(i.entries, e)
	}
	for range 1 + c.rng.IntN(2) { // perhaps it comes twice
		c.images = append(c.images, i)
	}
}
