package sim

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/cespare/xxhash/v2"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/granary-dev/granary/cluster/replication"
)

// witness hears what the replicas of all nodes say to each other and what they take for committed, and knows what can never be,
// whatever goes wrong: a replica that takes back a vote or an answer, two leaders of one term, two entries at one index.
type witness struct {
	said      map[replicaOf]word
	leaders   map[reign]uint64
	committed map[uint64][]uint64 // by shard: what is at index i+1; 0: not known yet
	confs     map[uint64][]conf   // by shard, in order
	flying    map[flight]int      // appends that left since the last answer
}

// conf is what a group's configuration is from an index on; no text: nobody has shown it yet.
type conf struct {
	index uint64
	text  string
}

// flight is what a leader sends to a replica in one term.
type flight struct{ shard, from, to, term uint64 }

// inflight is how many appends a leader may have on their way to a replica that does not answer. It is so small here that silence
// soon reaches it.
const inflight = 16

type replicaOf struct{ shard, replica uint64 }
type reign struct{ shard, term uint64 }

// word is what a replica has bound itself to: that it will never help in an older term, nor vote for another in this one.
type word struct{ term, vote uint64 }

func newWitness() *witness {
	return &witness{said: map[replicaOf]word{}, leaders: map[reign]uint64{}, committed: map[uint64][]uint64{}, confs: map[uint64][]conf{}, flying: map[flight]int{}}
}

// hears looks at messages that leave a node together. Among them an answer may stand behind a vote in a later term that was given
// after it: what binds a replica is what left before.
func (w *world) hears(messages []replication.Message) {
	x := w.cluster.witness
	for _, m := range messages {
		if m.M.GetType() == raftpb.MsgApp && len(m.M.GetEntries()) > 0 {
			f := flight{m.Shard, m.M.GetFrom(), m.M.GetTo(), m.M.GetTerm()}
			if x.flying[f]++; x.flying[f] > 4*inflight { // answers that come together are each followed by an append
				w.fail("s%d: replica %s has sent %d appends to %s, which has answered none of them", m.Shard, name(f.from), x.flying[f], name(f.to))
			}
		}
		at := replicaOf{m.Shard, m.M.GetFrom()}
		switch m.M.GetType() {
		case raftpb.MsgApp, raftpb.MsgHeartbeat, raftpb.MsgTimeoutNow:
			r := reign{m.Shard, m.M.GetTerm()}
			if x.leaders[r] == 0 {
				x.leaders[r] = at.replica
			}
			if x.leaders[r] != at.replica {
				w.fail("s%d: in term %d both replica %s and %s lead", m.Shard, r.term, name(x.leaders[r]), name(at.replica))
			}
		case raftpb.MsgAppResp: // leaves behind the sync that it tells of; answers to heartbeats do not
			if before := x.said[at]; m.M.GetTerm() < before.term {
				w.fail("s%d: replica %s answers in term %d, and had voted or answered in term %d", m.Shard, name(at.replica), m.M.GetTerm(), before.term)
			}
		}
	}
	for _, m := range messages {
		at, said := replicaOf{m.Shard, m.M.GetFrom()}, word{term: m.M.GetTerm()}
		switch m.M.GetType() {
		case raftpb.MsgVote:
			said.vote = at.replica
		case raftpb.MsgVoteResp:
			if m.M.GetReject() {
				continue
			}
			said.vote = m.M.GetTo()
		case raftpb.MsgAppResp:
		default:
			continue
		}
		switch before := x.said[at]; {
		case said.vote != 0 && said.term < before.term:
			w.fail("s%d: replica %s votes in term %d, and had voted or answered in term %d", m.Shard, name(at.replica), said.term, before.term)
		case said.vote != 0 && said.term == before.term && before.vote != 0 && said.vote != before.vote:
			w.fail("s%d: replica %s votes for %s in term %d, and had voted for %s", m.Shard, name(at.replica), name(said.vote), said.term, name(before.vote))
		case said.term < before.term, said.term == before.term && said.vote == 0:
		default:
			x.said[at] = said
		}
	}
}

// answers looks at a message that has come: whoever sent it may be sent more.
func (x *witness) answers(shard uint64, m *raftpb.Message) {
	delete(x.flying, flight{shard, m.GetTo(), m.GetFrom(), m.GetTerm()})
}

// reconfigured looks at the configuration that a group has behind committed entries.
func (n *node) reconfigured(shard uint64, entries []*raftpb.Entry) {
	x, last := n.world.cluster.witness, uint64(0)
	for _, e := range entries {
		if e.GetType() == raftpb.EntryNormal {
			continue
		}
		last = e.GetIndex()
		if at, ok := x.conf(shard, last); !ok {
			x.confs[shard] = slices.Insert(x.confs[shard], at, conf{index: last})
		}
	}
	if last != 0 {
		n.configured(shard, last)
	}
}

// conf is the place of the configuration of an index among those of its shard, or where it belongs.
func (x *witness) conf(shard, index uint64) (at int, ok bool) {
	return slices.BinarySearchFunc(x.confs[shard], index, func(c conf, index uint64) int { return cmp.Compare(c.index, index) })
}

// configured holds the configuration that a group has at an index against what others had there.
func (n *node) configured(shard, index uint64) {
	x := n.world.cluster.witness
	at, ok := x.conf(shard, index)
	if !ok {
		at--
	}
	if at < 0 {
		return // that which it was made with
	}
	st, _ := n.host.Status(shard)
	text := fmt.Sprint(st.Conf.GetVoters(), st.Conf.GetLearners(), st.Conf.GetVotersOutgoing(), st.Conf.GetLearnersNext())
	if c := &x.confs[shard][at]; c.text == "" {
		c.text = text
	} else if c.text != text {
		n.world.fail("n%d s%d: at index %d it has the configuration %s, and others had %s", n.self, shard, index, text, c.text)
	}
}

// remembers looks at a group that was opened: its replica knows what it has bound itself to, and who is in the group.
func (n *node) remembers(shard uint64) {
	if st, ok := n.host.Status(shard); ok && st.Applied > 0 {
		n.configured(shard, st.Applied)
	}
	replica := n.host.Replica(shard)
	said := n.world.cluster.said[replicaOf{shard, replica}]
	if term, vote := n.host.Vote(shard); term < said.term || term == said.term && said.vote != 0 && vote != said.vote {
		n.world.fail("s%d: replica %s is opened in term %d with a vote for %s, and had answered in term %d, or voted for %s", shard, name(replica), term, name(vote), said.term, name(said.vote))
	}
}

// takes looks at an entry that a node takes for committed.
func (w *world) takes(n *node, shard uint64, e *raftpb.Entry) {
	x := w.cluster.witness
	list := x.committed[shard]
	for uint64(len(list)) < e.GetIndex() {
		list = append(list, 0)
	}
	x.committed[shard] = list
	var head [9]byte
	binary.LittleEndian.PutUint64(head[:], e.GetTerm())
	head[8] = byte(e.GetType())
	var d xxhash.Digest
	d.Reset()
	_, _ = d.Write(head[:]) // takes everything
	_, _ = d.Write(e.GetData())
	sum := d.Sum64() | 1
	if at := &list[e.GetIndex()-1]; *at == 0 {
		*at = sum
	} else if *at != sum {
		w.fail("n%d s%d: index %d is committed with another entry than on other nodes, of term %d", n.self, shard, e.GetIndex(), e.GetTerm())
	}
}

// name of a replica for people: node and serial.
func name(replica uint64) string {
	return fmt.Sprintf("%d.%d", replication.NodeOf(replica), replica>>32)
}
