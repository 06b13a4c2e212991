package replica

import (
	"encoding/binary"
	"errors"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/placement"
	"github.com/granary-dev/granary/cluster/replication"
	"github.com/granary-dev/granary/cluster/routing/remote"
	peerv1 "github.com/granary-dev/granary/proto/granary/peer/v1"
)

// Kinds of messages between replicas. The values are part of the peer protocol.
const (
	kindSends    = 1
	kindAck      = 2
	kindQuestion = 3
	kindAnswer   = 4
	kindVerdict  = 5
	kindTakenIn  = 6
	kindCopied   = 7
)

// Send routes sends to their shard's leader. If they cannot leave it refuses them, because the outbox retries a
// refusal much sooner than a loss.
func (s *Set) Send(in *actors.Inbound) {
	switch leader, ok := s.Leader(in.To); {
	case ok && leader == s.cfg.Node:
		s.Get(in.To).ReceiveSends(in)
	case !ok || s.cfg.Send(leader, in.To, kindSends, remote.EncodeInbound(in)) != nil:
		s.Ack(refusal(in))
	}
}

// Ack routes an acknowledgement to the sending shard's leader.
func (s *Set) Ack(a *actors.Ack) {
	switch leader, ok := s.Leader(a.To); {
	case ok && leader == s.cfg.Node:
		s.Deliver([]replication.Event{{Shard: a.To, Input: a}})
	case ok:
		_ = s.cfg.Send(leader, a.To, kindAck, remote.EncodeAck(a)) // the outbox retries
	}
}

// LinkLost repeats the sends that a lost link may have carried, and hastens the search for new leaders.
func (s *Set) LinkLost() {
	s.cfg.Directory.LinkLost()
	for _, r := range s.All() {
		r.Post(actors.Resend{})
	}
}

func refusal(in *actors.Inbound) *actors.Ack {
	return &actors.Ack{From: in.To, To: in.From, Lineage: in.Lineage, Refused: true}
}

// ReceiveSends queues sends, holds them during a leadership transfer, or forwards them to the leader. Forwarding
// cannot loop, because a former leader follows only leaders of later terms.
func (r *Replica) ReceiveSends(in *actors.Inbound) {
	r.mu.Lock()
	paused, evacuating := r.status.Paused, r.status.Evacuating
	if paused {
		r.held = append(r.held, in)
	}
	r.mu.Unlock()
	switch leader := r.cfg.Directory.Following(r.Shard); {
	case paused:
	case leader != 0 && r.cfg.Send(leader, r.Shard, kindSends, remote.EncodeInbound(in)) == nil:
	case evacuating:
		r.set.Ack(refusal(in))
	default:
		r.Post(in)
	}
}

// receiveAck queues an acknowledgement, or forwards it if its sender has yet to learn of a new leader.
func (r *Replica) receiveAck(a *actors.Ack) {
	leader := r.cfg.Directory.Following(r.Shard)
	if leader == 0 {
		r.Post(a)
		return
	}
	r.send(leader, kindAck, remote.EncodeAck(a))
}

// Pause makes requests wait in the router for a leadership transfer. It returns false if one is in progress.
func (r *Replica) Pause() bool {
	r.mu.Lock()
	if r.status.Paused {
		r.mu.Unlock()
		return false
	}
	r.status.Paused, r.status.Drained = true, false
	r.accepting.Store(false)
	r.pushAndUnlock(wakeUp{})
	return true
}

// Resume ends a pause and passes the held sends to the current leader.
func (r *Replica) Resume() {
	r.mu.Lock()
	held := r.held
	r.status.Paused, r.held = false, nil
	r.pushAndUnlock(actors.Tick{})
	for _, in := range held {
		r.set.Send(in)
	}
}

// send delivers a message to this shard's replica on any node. Senders repeat what is lost.
func (r *Replica) send(node uint64, kind uint32, data []byte) {
	if node == r.cfg.Node {
		_ = r.set.Receive(node, r.Shard, kind, data)
	} else {
		_ = r.cfg.Send(node, r.Shard, kind, data)
	}
}

func (r *Replica) sendProto(to uint64, kind uint32, m proto.Message) {
	data, err := proto.Marshal(m)
	if err != nil {
		r.log.Error("cannot encode a consistency check message", "error", err)
		return
	}
	r.send(placement.NodeOf(to), kind, data)
}

// broadcastTakenIn spares a future leader from scanning the log for undelivered sends.
func (r *Replica) broadcastTakenIn(index uint64) {
	data, conf := binary.BigEndian.AppendUint64(nil, index), r.index.Conf()
	for _, id := range slices.Concat(conf.GetVoters(), conf.GetLearners()) {
		if node := placement.NodeOf(id); node != r.cfg.Node {
			r.send(node, kindTakenIn, data)
		}
	}
}

// Receive handles a message from a node. One for an unknown shard is dropped.
func (s *Set) Receive(from, shard uint64, kind uint32, data []byte) error {
	if shard < 1 || shard > uint64(s.Table().Len()) {
		return nil
	}
	message, valid := decode(from, shard, kind, data)
	if !valid {
		return errors.New("malformed, misaddressed or of an unknown kind")
	}
	switch m := message.(type) {
	case *actors.Inbound:
		s.Get(shard).ReceiveSends(m)
	case *actors.Ack:
		s.Get(shard).receiveAck(m)
	case copied:
		s.Splits.Copied(s.cfg.Directory.Now(), from, uint64(m))
	default:
		s.Get(shard).Post(m)
	}
	return nil
}

// copied is the future shard for which the sender has a current copy.
type copied uint64

func decode(from, shard uint64, kind uint32, data []byte) (message any, valid bool) {
	switch {
	case kind == kindSends:
		m, err := remote.DecodeInbound(data)
		return m, err == nil && m.To == shard
	case kind == kindAck:
		m, err := remote.DecodeAck(data)
		return m, err == nil && m.To == shard
	case kind == kindQuestion:
		m := &peerv1.AgreementQuestion{}
		return m, proto.Unmarshal(data, m) == nil && placement.NodeOf(m.GetFrom()) == from
	case kind == kindAnswer:
		m := &peerv1.AgreementAnswer{}
		return m, proto.Unmarshal(data, m) == nil && placement.NodeOf(m.GetReplica()) == from
	case kind == kindVerdict:
		m := &peerv1.AgreementVerdict{}
		return m, proto.Unmarshal(data, m) == nil && placement.NodeOf(m.GetFrom()) == from
	case kind == kindTakenIn && len(data) == 8:
		return actors.TakenIn{Index: binary.BigEndian.Uint64(data)}, true
	case kind == kindCopied && len(data) == 8:
		return copied(binary.BigEndian.Uint64(data)), true
	}
	return nil, false
}
