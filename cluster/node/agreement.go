package node

import (
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/agreement"
	"github.com/granary-dev/granary/cluster/placement"
	"github.com/granary-dev/granary/persistence"
	peerv1 "github.com/granary-dev/granary/proto/granary/peer/v1"
)

// What compares the replicas of a shard is in package agreement; here it is given what it asks for, on the shard's goroutine.

// compare lets a shard that leads ask its replicas when it is time to.
func (r *runner) compare(now int64) {
	a, c := &r.agreement, r.node.cluster
	if c == nil || r.shard == nil || r.failure() != nil || !r.shard.Leading() {
		a.Rest()
		return
	}
	r.judged(a.Due(now))
	own, _ := r.holds()
	q, replicas := a.Ask(now, agreement.Leader{Every: c.o.agreeEvery(), Shard: int(r.id), Shards: len(r.node.runners()), //nolint:gosec // not so many
		Own: own, Conf: r.derived.Conf(), Proposed: r.shard.Proposed()})
	if q == nil {
		return
	}
	c.agreement.checks.Add(1)
	for _, id := range replicas {
		r.toReplica(id, inputQuestion, q)
	}
}

// toReplica hands something about agreement to a replica of the shard.
func (r *runner) toReplica(replica uint64, kind uint32, m proto.Message) {
	node := placement.NodeOf(replica)
	if node == r.node.id {
		r.post(m)
		return
	}
	data, err := proto.Marshal(m)
	if err != nil {
		r.node.opts.Logger.Error("cannot encode a consistency check message", "shard", r.id, "error", err)
		return
	}
	_ = r.node.cluster.links.Input(node, r.id, kind, data) // lost: another one will be asked
}

// question takes what a leader asks.
func (r *runner) question(now int64, q *peerv1.AgreementQuestion) error {
	switch r.agreement.Question(q, r.shard.Applied()) {
	case agreement.Look:
		return r.tell(now, q)
	case agreement.Late:
		own, _ := r.holds()
		r.toReplica(q.GetFrom(), inputAnswer, &peerv1.AgreementAnswer{Replica: own, Index: q.GetIndex(), Late: true})
	case agreement.Wait:
	}
	return nil
}

// committed takes committed entries in, and stops at those that were asked about.
func (r *runner) committed(now int64, in *actors.Committed, fx *actors.Effects) error {
	for _, part := range r.agreement.Parts(in) {
		if err := r.shard.Step(now, part, fx); err != nil {
			return err
		}
		for _, q := range r.agreement.Waiting() {
			if err := r.question(now, q); err != nil {
				return err
			}
		}
	}
	return nil
}

// tell looks at what this replica has behind the last entry applied, and answers. The shard waits for no more than a checkpoint.
func (r *runner) tell(now int64, q *peerv1.AgreementQuestion) error {
	n := r.node
	own, _ := r.holds()
	a := &peerv1.AgreementAnswer{Replica: own, Index: q.GetIndex(), Digest: r.derived.Digest()}
	var none actors.Effects
	if err := r.shard.Step(now, actors.Checkpoint{}, &none); err != nil {
		return err
	}
	sight, err := n.store.Sight(r.id)
	if err != nil {
		return err
	}
	alone := !slices.ContainsFunc(r.derived.Conf().GetVoters(), func(id uint64) bool { return id != own })
	n.spawn(func() {
		log, err := sight.Log(q.GetLogFrom(), q.GetIndex())
		a.LogDigest, a.LogNext = log.Digest, log.NextIndex
		if err == nil {
			var keys persistence.Slice
			keys, err = sight.Keys(q.GetKeysFrom())
			a.KeysDigest, a.KeysNext = keys.Digest, keys.NextKey
		}
		if e := sight.Close(); err == nil {
			err = e
		}
		if err != nil {
			a.Damage = err.Error()
			if alone { // nobody could take over
				n.opts.Logger.Error("shard data is corrupt and no other replica can replace it", "shard", r.id,
					"error", err)
			} else {
				r.post(fmt.Errorf("consistency check: %w", err))
			}
		}
		r.toReplica(q.GetFrom(), inputAnswer, a)
	})
	return nil
}

// takeAnswer takes what a replica says.
func (r *runner) takeAnswer(a *peerv1.AgreementAnswer) { r.judged(r.agreement.Answer(a)) }

// judged tells of replicas that are wrong, and tells them.
func (r *runner) judged(v *agreement.Verdict) {
	if v == nil {
		return
	}
	c := r.node.cluster
	own, _ := r.holds()
	for _, w := range v.Wrong {
		c.agreement.differences.Add(1)
		r.node.opts.Logger.Error("consistency check failed: replicas differ", "shard", r.id, "index", v.Index, "node",
			placement.NodeOf(w.GetReplica()),
			"replica", replicaName(w.GetReplica()), "what", w.What, "digest", fmt.Sprintf("%016x", w.GetDigest()), "keys", fmt.Sprintf("%016x", w.GetKeysDigest()))
		if v.Known {
			r.toReplica(w.GetReplica(), inputVerdict, &peerv1.AgreementVerdict{From: own, Replica: w.GetReplica(), Index: v.Index, What: w.What})
		}
	}
}

// found takes the verdict of a leader on this replica.
func (r *runner) found(v *peerv1.AgreementVerdict, fx *actors.Effects) {
	own, _ := r.holds()
	if v.GetReplica() != own || r.shard == nil || r.failure() != nil {
		return
	}
	r.shard.Abandon(fx)
	r.condemn(fmt.Errorf("this replica differs from the majority at index %d: %s", v.GetIndex(), v.GetWhat()))
	r.settle()
}

// replicaName is for people: node and serial.
func replicaName(replica uint64) string {
	return fmt.Sprintf("%d.%d", placement.NodeOf(replica), placement.SerialOf(replica))
}

// agreementInput reads what a replica on another node has to say.
func agreementInput(from uint64, kind uint32, data []byte) (any, error) {
	switch kind {
	case inputQuestion:
		q := &peerv1.AgreementQuestion{}
		if err := proto.Unmarshal(data, q); err != nil || placement.NodeOf(q.GetFrom()) != from {
			return nil, err
		}
		return q, nil
	case inputAnswer:
		a := &peerv1.AgreementAnswer{}
		if err := proto.Unmarshal(data, a); err != nil || placement.NodeOf(a.GetReplica()) != from {
			return nil, err
		}
		return a, nil
	case inputVerdict:
		v := &peerv1.AgreementVerdict{}
		if err := proto.Unmarshal(data, v); err != nil || placement.NodeOf(v.GetFrom()) != from {
			return nil, err
		}
		return v, nil
	}
	return nil, nil
}
