package sim

import (
	"bytes"
	"errors"
	"time"

	"github.com/granary-dev/granary/cluster/replication"
	"github.com/granary-dev/granary/cluster/replication/multiraft"
	"github.com/granary-dev/granary/persistence"
)

// sendSnapshot sends a Raft snapshot in two halves, so that a node can crash between them.
func (n *node) sendSnapshot(shard, replica uint64, img *persistence.Image) {
	w := n.world
	tell := func(ok bool) { n.toRaft(multiraft.SnapshotSent{Shard: shard, Replica: replica, OK: ok}) }
	meta := img.Meta()
	var chunks [][]byte
	err := img.Write(func(chunk []byte) error {
		chunks = append(chunks, bytes.Clone(chunk))
		return nil
	})
	if err = errors.Join(err, img.Close()); err != nil {
		w.fail("n%d s%d: an image cannot be written: %v", n.self, shard, err)
		return
	}
	if x := w.cluster.spoiled; x != nil && x.shard == shard && replication.NodeOf(x.replica) == n.self {
		tell(false) // the corruption must not reach a majority
		return
	}
	w.trace("n%d s%d: an image up to %d goes to n%d", n.self, shard, meta.Index, replication.NodeOf(replica))
	if !w.healed && w.chance(0.1) {
		w.count("image lost")
		n.after(w.between(0, time.Second), func() { tell(false) })
		return
	}
	over := false
	done := func(ok bool) {
		n.after(w.between(50*time.Microsecond, w.slowest()), func() {
			if !over {
				over = true
				tell(ok)
			}
		})
	}
	n.after(30*time.Second, func() { done(false) })
	machine, ok := w.cluster.on(replication.NodeOf(replica))
	if !ok || w.nodes[machine] == nil || !w.nodes[machine].alive {
		done(false)
		return
	}
	o := w.nodes[machine]
	lost := func() bool { return w.cluster.cut[n.id][o.id] || w.cluster.cut[o.id][n.id] }
	var in *persistence.Incoming
	half := func(chunks [][]byte) bool {
		if lost() {
			if in != nil {
				_ = in.Abort()
			}
			done(false)
			return false
		}
		var err error
		if in == nil {
			if shard != persistence.MetaShard { // it may have been split off
				err = o.store.SplitOff(shard)
			}
			if err == nil {
				in, err = o.store.NewIncoming(shard)
			}
		}
		for _, chunk := range chunks {
			if err == nil {
				err = in.Write(chunk)
			}
		}
		if err != nil && !errors.Is(err, persistence.ErrNoRoom) {
			w.fail("n%d s%d: an image is refused: %v", o.self, shard, err)
		}
		if err != nil {
			done(false)
		}
		return err == nil
	}
	o.after(w.between(time.Millisecond, 50*time.Millisecond), func() {
		if !half(chunks[:len(chunks)/2]) {
			return
		}
		o.after(w.between(time.Millisecond, 500*time.Millisecond), func() {
			if !half(chunks[len(chunks)/2:]) {
				return
			}
			o.toRaft(multiraft.Snapshot{Shard: shard, Replica: replica, Index: meta.Index, Term: meta.Term, Data: in,
				Done: func(err error) { done(errors.Join(err, in.Abort()) == nil) }})
		})
	})
}
