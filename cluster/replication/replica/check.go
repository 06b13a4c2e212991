package replica

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/placement"
	"github.com/granary-dev/granary/cluster/replication/agreement"
	"github.com/granary-dev/granary/cluster/replication/multiraft"
	"github.com/granary-dev/granary/persistence"
	peerv1 "github.com/granary-dev/granary/proto/granary/peer/v1"
)

// checksPerCore is about how many checks a node starts per interval and CPU. Each costs every replica a checkpoint and
// a read of its log.
const checksPerCore = 4

// Check is the part of a consistency check that reads the disk.
type Check struct {
	question *peerv1.AgreementQuestion
	reply    *peerv1.AgreementAnswer
	data     *persistence.Sight
	soleCopy bool
}

// startCheck lets a leader query its replicas when a check is due.
func (r *Replica) startCheck(now int64) {
	if r.cfg.Standalone || !r.machine.Leading() {
		r.checker.Rest()
		return
	}
	r.announce(r.checker.Due(now))
	stretch := len(r.cfg.Directory.Groups().Led) / (checksPerCore * max(r.cfg.Cores, 1))
	q, replicas := r.checker.Ask(now, agreement.Leader{Every: r.cfg.CheckInterval, Stretch: stretch, Shard: int(r.Shard),
		Shards: len(r.set.All()), Own: r.Status().ID, Conf: r.index.Conf(), Proposed: r.machine.Proposed()})
	if q != nil {
		r.set.Checks.Add(1)
	}
	for _, id := range replicas {
		r.sendProto(id, kindQuestion, q)
	}
}

// apply applies committed entries, pausing at each index that a check asks about.
func (r *Replica) apply(now int64, in *actors.Committed) {
	for _, part := range r.checker.Parts(in) {
		r.step(now, part)
		for _, q := range r.checker.Waiting() {
			if r.machine != nil {
				r.answerCheck(now, q)
			}
		}
	}
}

func (r *Replica) answerCheck(now int64, q *peerv1.AgreementQuestion) {
	reply := &peerv1.AgreementAnswer{Replica: r.Status().ID, Index: q.GetIndex()}
	switch r.checker.Question(q, r.machine.Applied()) {
	case agreement.Wait:
	case agreement.Late:
		reply.Late = true
		r.sendProto(q.GetFrom(), kindAnswer, reply)
	case agreement.Look:
		reply.Digest = r.index.Digest()
		if !r.step(now, actors.Checkpoint{}) {
			return
		}
		data, err := r.cfg.Store.Sight(r.Shard)
		if err != nil {
			r.fail(err)
			return
		}
		soleCopy := slices.Equal(r.index.Conf().GetVoters(), []uint64{reply.Replica})
		r.fx.Checks = append(r.fx.Checks, Check{q, reply, data, soleCopy})
	}
}

// Verify computes the digests of a check and answers the leader. It may run on any goroutine.
func (r *Replica) Verify(c Check) {
	log, err := c.data.Log(c.question.GetLogFrom(), c.question.GetIndex())
	c.reply.LogDigest, c.reply.LogNext = log.Digest, log.NextIndex
	if err == nil {
		var keys persistence.Slice
		keys, err = c.data.Keys(c.question.GetKeysFrom())
		c.reply.KeysDigest, c.reply.KeysNext = keys.Digest, keys.NextKey
	}
	if err = cmp.Or(err, c.data.Close()); err != nil {
		c.reply.Damage = err.Error()
		if c.soleCopy {
			r.log.Error("shard data is corrupt and no other replica can replace it", "error", err)
		} else {
			r.Post(fmt.Errorf("consistency check: %w", err))
		}
	}
	r.sendProto(c.question.GetFrom(), kindAnswer, c.reply)
}

// Skip abstains from a check. It may run on any goroutine.
func (r *Replica) Skip(c Check) {
	_ = c.data.Close() // nothing was read
	c.reply.Late = true
	r.sendProto(c.question.GetFrom(), kindAnswer, c.reply)
}

// announce logs divergent replicas and, if a majority agrees, notifies them.
func (r *Replica) announce(v *agreement.Verdict) {
	if v == nil {
		return
	}
	r.fx.Verdicts = append(r.fx.Verdicts, v)
	for _, w := range v.Wrong {
		id := w.GetReplica()
		r.set.Differences.Add(1)
		r.log.Error("consistency check failed: replicas differ", "index", v.Index, "node", placement.NodeOf(id),
			"replica", multiraft.ReplicaName(id), "what", w.What,
			"digest", fmt.Sprintf("%016x", w.GetDigest()), "keys", fmt.Sprintf("%016x", w.GetKeysDigest()))
		if v.Known {
			r.sendProto(id, kindVerdict,
				&peerv1.AgreementVerdict{From: r.Status().ID, Replica: id, Index: v.Index, What: w.What})
		}
	}
}

func (r *Replica) acceptVerdict(v *peerv1.AgreementVerdict) {
	if v.GetReplica() == r.Status().ID {
		err := fmt.Errorf("this replica differs from the majority at index %d: %s", v.GetIndex(), v.GetWhat())
		r.fail(err)
		r.retire(v.GetReplica(), err)
	}
}
