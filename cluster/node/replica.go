package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/agreement"
	"github.com/granary-dev/granary/cluster/placement"
	"github.com/granary-dev/granary/cluster/transport"
	"github.com/granary-dev/granary/persistence"
)

// An image comes to a replica in these steps, each on the goroutine that owns what it touches: the link's goroutine takes
// the image in (arrival); the commit loop pauses the group and writes what waits of it; the shard's goroutine gives its
// machine up, installs the image and opens what is there (replace); the commit loop opens the group anew (installed).

// arrival is an image that has come whole.
type arrival struct {
	replica     uint64
	index, term uint64
	incoming    *persistence.Incoming
	done        chan error // of capacity 1: nil when it is installed, or not needed
}

// replace hands the driver of a group, which is paused, what it is to begin anew with.
type replace struct {
	*arrival
	hardTerm, hardVote uint64
}

// installed tells the commit loop that a group can go on.
type installed struct {
	*arrival
	log     *persistence.Log
	applied uint64
	err     error
}

// imageWanted asks the driver of a group for an image for a replica that cannot be served from the log any more.
type imageWanted struct{ replica uint64 }

// ownReplica is this node's replica in a configuration; 0 if it has none.
func ownReplica(conf *raftpb.ConfState, node uint64) uint64 {
	for _, list := range [][]uint64{conf.GetVoters(), conf.GetLearners(), conf.GetVotersOutgoing(), conf.GetLearnersNext()} {
		for _, id := range list {
			if placement.NodeOf(id) == node {
				return id
			}
		}
	}
	return 0
}

// checkpointRecords is after how many records a shard writes what it derives, by the options or by how many shards there are.
func (n *Node) checkpointRecords(shards int) int {
	if n.opts.CheckpointRecords != 0 {
		return n.opts.CheckpointRecords
	}
	return min(max(checkpointRecords/shards, 4<<10), 16<<10)
}

// checkpointRecords of all shards of a node together, by default.
const checkpointRecords = 128 << 10

// machine makes the machine of a shard over its index.
func (n *Node) machine(r *runner, index *persistence.Index) *actors.Shard {
	table := n.Table() // it stays this one until the machine hears of another: what is on its way depends on it
	count := uint64(table.Len())
	r.derived = index
	if n.cluster != nil {
		for _, kind := range index.Kinds() {
			for _, era := range index.Eras(kind) {
				n.cluster.inferred.Observe(kind, era.Version)
			}
		}
	}
	return actors.NewShard(actors.Config{Shard: r.id, Shards: count, Catalog: n.opts.Catalog, Index: index, System: n.system,
		Route:        func(kind string, key []byte) uint64 { return table.ShardOf("", kind, key) },
		MemoryBudget: n.opts.MemoryBudget / int64(count), CheckpointRecords: n.checkpointRecords(int(count)),
		MaxStateBytes: n.opts.MaxStateBytes, ClusterVersion: n.clusterVersion, Tracer: n.opts.Tracer,
		OneLog: n.cluster == nil, Scarce: n.scarce.Load, Watch: r.life, Condemned: &r.condemned, Split: r.divide})
}

// replace gives the machine of a shard up, and begins anew with an image. Whoever waited is told to try again.
func (r *runner) replace(in *replace, fx *actors.Effects) {
	n := r.node
	if r.shard != nil && r.failure() == nil {
		r.shard.Abandon(fx)
	}
	r.shard, r.agreement = nil, agreement.Machine{}
	out := &installed{arrival: in.arrival}
	out.err = func() error {
		if err := in.incoming.Install(in.hardTerm, in.hardVote); err != nil {
			return err
		}
		index, err := n.store.OpenIndex(r.id, 0)
		if err != nil {
			return err
		}
		if out.log, err = n.store.OpenLog(r.id, 0); err != nil {
			return err
		}
		out.applied, _ = index.Applied()
		r.shard = n.machine(r, index)
		r.healed()
		return nil
	}()
	n.commit.post(work{shard: r.id, installed: out})
}

// image takes an image of the shard as it is, and sends it.
func (r *runner) image(in *imageWanted) {
	err := func() error {
		switch {
		case r.shard == nil:
			return errors.New("this node has no replica of the shard")
		case !r.node.cluster.links.ImageRoom(): // it is asked for again; a checkpoint each time would be in vain
			return transport.ErrOverloaded
		}
		var none actors.Effects
		return r.shard.Step(r.node.now(), actors.Checkpoint{}, &none)
	}()
	r.node.cluster.sendImage(r.id, in.replica, err)
}

// replace is the same for the meta group.
func (m *metaRunner) replace(in *replace) error {
	c := m.cluster
	if m.machine != nil {
		m.machine.Abandon(&m.fx)
	}
	m.machine = nil
	out := &installed{arrival: in.arrival}
	out.err = func() error {
		if err := in.incoming.Install(in.hardTerm, in.hardVote); err != nil {
			return err
		}
		if err := m.open(0); err != nil {
			return err
		}
		var err error
		if out.log, err = c.node.store.OpenLog(persistence.MetaShard, 0); err != nil {
			return err
		}
		out.applied, _ = m.index.Applied()
		return nil
	}()
	c.node.commit.post(work{shard: persistence.MetaShard, installed: out})
	return nil
}

func (m *metaRunner) image(in *imageWanted) error {
	var err error
	if m.machine == nil {
		err = errors.New("this node has no replica of the shard")
	} else {
		err = m.checkpoint()
	}
	m.cluster.sendImage(persistence.MetaShard, in.replica, err)
	return nil
}

// imageTimeout is how long an image may take at most; what moves nothing for 30 s ends before. Where processors are scarce all day, 200 GB
// get through.
const imageTimeout = 24 * time.Hour

// sendImage sends the last checkpoint of a shard to a replica, beside all else, and tells the group what became of it.
func (c *cluster) sendImage(shard, replica uint64, failed error) {
	tell := func(ok bool) { c.node.commit.post(work{shard: shard, imageSent: &imageSent{replica, ok}}) }
	if failed != nil && errors.Is(failed, transport.ErrOverloaded) {
		tell(false)
		return
	}
	if failed != nil {
		c.node.opts.Logger.Warn("cannot create Raft snapshot", "shard", shardName(shard), "error", failed)
		tell(false)
		return
	}
	image, err := c.node.store.Image(shard)
	if err != nil {
		c.node.opts.Logger.Warn("cannot create Raft snapshot", "shard", shardName(shard), "error", err)
		tell(false)
		return
	}
	c.node.spawn(func() {
		ctx, cancel := context.WithTimeout(context.Background(), imageTimeout)
		defer cancel()
		stop := context.AfterFunc(c.node.context(), cancel)
		defer stop()
		meta := image.Meta()
		start := time.Now()
		var sent uint64
		err := c.links.SendImage(ctx, placement.NodeOf(replica), transport.ImageHeader{Shard: shard, Replica: replica, Index: meta.Index, Term: meta.Term, Estimate: meta.Bytes},
			func(w io.Writer) error {
				return image.Write(func(chunk []byte) error {
					if err := c.images.wait(ctx, len(chunk)); err != nil {
						return err
					}
					return writeChunk(w, chunk)
				})
			}, func(n uint64) { sent = n; c.progress(shard, replica, n, meta.Bytes) })
		c.progress(shard, replica, 0, 0)
		if e := image.Close(); err == nil {
			err = e
		}
		switch {
		case err != nil && !busy(err) && ctx.Err() == nil:
			c.node.opts.Logger.Warn("cannot send Raft snapshot", "shard", shardName(shard), "node",
				placement.NodeOf(replica), "bytes", sent, "error", err)
		case err == nil:
			c.node.opts.Logger.Debug("sent Raft snapshot", "shard", shardName(shard), "node",
				placement.NodeOf(replica), "index", meta.Index, "bytes", sent, "took", time.Since(start))
		}
		tell(err == nil)
	})
}

// writeChunk writes a chunk of the store with its length before it: what carries it may cut it elsewhere.
func writeChunk(w io.Writer, chunk []byte) error {
	n := len(chunk)
	if _, err := w.Write([]byte{byte(n >> 24), byte(n >> 16), byte(n >> 8), byte(n)}); err != nil {
		return err
	}
	_, err := w.Write(chunk)
	return err
}

// chunks cuts what came into the chunks of the store again.
type chunks struct {
	buf []byte
}

func (c *chunks) take(data []byte, fn func([]byte) error) error {
	c.buf = append(c.buf, data...)
	for len(c.buf) >= 4 {
		n := int(c.buf[0])<<24 | int(c.buf[1])<<16 | int(c.buf[2])<<8 | int(c.buf[3])
		if n > persistence.MaxImageChunk {
			return fmt.Errorf("chunk of %d bytes exceeds the limit of %d", n, persistence.MaxImageChunk)
		}
		if len(c.buf) < 4+n {
			return nil
		}
		if err := fn(c.buf[4 : 4+n]); err != nil {
			return err
		}
		c.buf = append(c.buf[:0], c.buf[4+n:]...)
	}
	return nil
}

// Image implements [transport.Receiver].
func (c *cluster) Image(ctx context.Context, _ transport.Hello, h transport.ImageHeader, next func() ([]byte, error)) error {
	if !c.open.Load() {
		return errors.New("the node is still starting")
	}
	if placement.NodeOf(h.Replica) != c.node.id {
		return fmt.Errorf("replica %d.%d does not belong to this node", placement.NodeOf(h.Replica),
			placement.SerialOf(h.Replica))
	}
	if h.Shard != persistence.MetaShard && (h.Shard < 1 || h.Shard > uint64(c.node.Table().Len())) {
		return fmt.Errorf("shard %d does not exist: valid shards are 1 to %d", h.Shard, c.node.Table().Len())
	}
	if c.node.store.Full() {
		return errors.New("free disk space is down to the reserve")
	}
	if h.Shard != persistence.MetaShard { // it may have been split off
		if err := c.node.store.SplitOff(h.Shard); err != nil {
			return err
		}
	}
	in, err := c.node.store.NewIncoming(h.Shard)
	if err != nil {
		return err
	}
	in.Rest = func() error { return c.images.rest(ctx, 0) }
	var cut chunks
	for {
		data, err := next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err == nil {
			err = cut.take(data, in.Write)
		}
		if err != nil {
			return errors.Join(err, in.Abort())
		}
	}
	if !in.Complete() || len(cut.buf) > 0 {
		return errors.Join(errors.New("the Raft snapshot is incomplete"), in.Abort())
	}
	a := &arrival{replica: h.Replica, index: h.Index, term: h.Term, incoming: in, done: make(chan error, 1)}
	c.node.commit.post(work{shard: h.Shard, arrival: a})
	select {
	case err := <-a.done:
		return err
	case <-c.node.stop:
		return errors.New("the node is stopping")
	}
}

// shardName is for people.
func shardName(shard uint64) string {
	if shard == persistence.MetaShard {
		return "meta group"
	}
	return fmt.Sprint(shard)
}

// busy tells whether a node takes no image just now: it is sent again soon.
func busy(err error) bool {
	var r *transport.Refusal
	return errors.Is(err, transport.ErrOverloaded) || errors.As(err, &r) && r.Reason == transport.Busy
}
