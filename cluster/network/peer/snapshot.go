package peer

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/granary-dev/granary/cluster/capacity/admission"
	"github.com/granary-dev/granary/cluster/network/transport"
	"github.com/granary-dev/granary/cluster/placement"
	"github.com/granary-dev/granary/cluster/replication/multiraft"
	"github.com/granary-dev/granary/cluster/replication/replica"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/persistence"
)

// snapshotTimeout is a last resort. The transport ends a snapshot that makes no progress much sooner.
const snapshotTimeout = 24 * time.Hour

type snapshotKey struct{ shard, replica uint64 }

// SnapshotProgress is in bytes. Total is an estimate.
type SnapshotProgress struct{ Sent, Total uint64 }

// SnapshotProgress returns zero unless a Raft snapshot is being sent to the replica.
func (p *Endpoint) SnapshotProgress(shard, to uint64) SnapshotProgress {
	value, _ := p.snapshots.Load(snapshotKey{shard, to})
	progress, _ := value.(SnapshotProgress)
	return progress
}

// admit classifies every chunk anew, so that a move becomes a recovery when a node fails.
func (p *Endpoint) admit(ctx context.Context, h transport.ImageHeader, size int) error {
	class := admission.Recovery
	if h.Shard != persistence.MetaShard && p.net.dir.CompleteWithout(h.Shard, h.Replica) {
		class = admission.Rebalance
	}
	return p.engine.Admission.Wait(ctx, class, size)
}

// CanSendSnapshot implements [engine.Peers].
func (p *Endpoint) CanSendSnapshot() bool { return p.net.Links.ImageRoom() }

// SendSnapshot implements [engine.Peers]. Each chunk has a length prefix, because the transport may cut it anywhere.
func (p *Endpoint) SendSnapshot(ctx context.Context, s replica.Snapshot) bool {
	ctx, cancel := context.WithTimeout(ctx, snapshotTimeout)
	defer cancel()
	key, meta, start := snapshotKey{s.Shard, s.To}, s.Data.Meta(), time.Now()
	defer p.snapshots.Delete(key)
	h := transport.ImageHeader{Shard: s.Shard, Replica: s.To, Index: meta.Index, Term: meta.Term, Estimate: meta.Bytes}
	write := func(w io.Writer) error {
		return s.Data.Write(func(chunk []byte) error {
			if err := p.admit(ctx, h, len(chunk)); err != nil {
				return err
			}
			_, err := (&net.Buffers{binary.BigEndian.AppendUint32(nil, uint32(len(chunk))), chunk}).WriteTo(w)
			return err
		})
	}
	err := p.net.Links.SendImage(ctx, placement.NodeOf(s.To), h, write, func(sent uint64) {
		p.snapshots.Store(key, SnapshotProgress{sent, meta.Bytes})
	})
	log := p.net.log.With("shard", multiraft.ShardName(s.Shard), "node", placement.NodeOf(s.To),
		"bytes", p.SnapshotProgress(s.Shard, s.To).Sent)
	if err = cmp.Or(err, s.Data.Close()); err == nil {
		log.Debug("sent Raft snapshot", "index", meta.Index, "took", time.Since(start))
	} else if !busy(err) && ctx.Err() == nil {
		log.Warn("cannot send Raft snapshot", "error", err)
	}
	return err == nil
}

func busy(err error) bool {
	var r *transport.Refusal
	return errors.Is(err, transport.ErrOverloaded) || errors.As(err, &r) && r.Reason == transport.Busy
}

// Image implements [transport.Receiver]. It receives a Raft snapshot and waits until it is installed.
func (p *Endpoint) Image(ctx context.Context, _ transport.Hello, h transport.ImageHeader, next func() ([]byte, error),
) error {
	if err := p.acceptSnapshot(h); err != nil {
		return err
	}
	in, err := p.net.store.NewIncoming(h.Shard)
	if err != nil {
		return err
	}
	in.Rest = func() error { return p.admit(ctx, h, admission.Quantum) }
	if err := readChunks(next, in); err != nil {
		return errors.Join(err, in.Abort())
	}
	done := make(chan error, 1)
	p.engine.Submit(multiraft.Snapshot{Shard: h.Shard, Replica: h.Replica, Index: h.Index, Term: h.Term, Data: in,
		Done: func(err error) { done <- err }})
	select {
	case err := <-done:
		return errors.Join(err, in.Abort())
	case <-p.net.tasks.Done(): // the replica may still be using the files
		return routing.ErrStopping
	}
}

func (p *Endpoint) acceptSnapshot(h transport.ImageHeader) error {
	switch e := p.engine; {
	case !e.Running():
		return errors.New("the node is still starting")
	case placement.NodeOf(h.Replica) != e.Node:
		return fmt.Errorf("replica %s does not belong to this node", multiraft.ReplicaName(h.Replica))
	case h.Shard == persistence.MetaShard:
		return nil
	case h.Shard < 1 || h.Shard > uint64(e.Table().Len()):
		return fmt.Errorf("shard %d does not exist: valid shards are 1 to %d", h.Shard, e.Table().Len())
	}
	return p.net.store.SplitOff(h.Shard) // registers a shard that a split created elsewhere
}

func readChunks(next func() ([]byte, error), in *persistence.Incoming) error {
	const prefix = 4
	var buf bytes.Buffer
	for {
		data, err := next()
		switch {
		case errors.Is(err, io.EOF) && in.Complete() && buf.Len() == 0:
			return nil
		case errors.Is(err, io.EOF):
			return errors.New("the Raft snapshot is incomplete")
		case err != nil:
			return err
		}
		for buf.Write(data); buf.Len() >= prefix; {
			size := binary.BigEndian.Uint32(buf.Bytes())
			if size > persistence.MaxImageChunk {
				return fmt.Errorf("chunk of %d bytes exceeds the limit of %d", size, persistence.MaxImageChunk)
			}
			if buf.Len() < prefix+int(size) {
				break
			}
			if err := in.Write(buf.Next(prefix + int(size))[prefix:]); err != nil {
				return err
			}
		}
	}
}
