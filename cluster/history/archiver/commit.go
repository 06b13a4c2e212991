package archiver

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/placement"
	"github.com/granary-dev/granary/cluster/replication/multiraft"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/internal/pace"
	"github.com/granary-dev/granary/persistence"
	"github.com/granary-dev/granary/persistence/archive/layout"
	"github.com/granary-dev/granary/persistence/segment"
	peerv1 "github.com/granary-dev/granary/proto/granary/peer/v1"
)

// maxAttempts is how often a change is tried before it is made anew.
const maxAttempts = 30

// Compression costs more CPU than I/O, so admission is charged a multiple of the output. A shard with backlogSegments
// of unsealed log pays less: under lasting overload, sealing must still keep the disk from filling.
const (
	compressionCost = 4
	backlogCost     = 1
	backlogSegments = 8
)

// A node that took slowOffer to accept a segment is offered the next ones last. For slowRest it is offered only those
// that need it for a quorum, and copies the others by repair.
const (
	slowOffer = time.Second
	slowRest  = time.Minute
)

// slowness describes the last offer to a slow node, in microseconds.
type slowness struct{ at, took int64 }

// proposal is a manifest change whose segments are stored on this node.
type proposal struct {
	cover     []persistence.GrainSeq
	change    entry.ManifestChange
	committed func()
	attempts  int
	postedAt  int64
}

// write stores and verifies the segment that fill produces.
func (l *leader) write(ctx context.Context, fill func(*segment.Writer) error) (entry.Segment, error) {
	name, err := l.newName(ctx)
	if err != nil {
		return entry.Segment{}, err
	}
	if err := l.cfg.Store.RequireRowSegments(); err != nil {
		return entry.Segment{}, err
	}
	cost := compressionCost
	if l.UnsealedBytes > backlogSegments*uint64(l.cfg.SealBytes) {
		cost = backlogCost
	}
	out := &pacedBuffer{admit: func(n int) error { return l.cfg.Admit(ctx, false, cost*n) }}
	w := segment.NewWriter(out)
	w.YieldWith(func() { pace.Yield(ctx) })
	if err := fill(w); err != nil {
		return entry.Segment{}, err
	}
	info, err := w.Finish(name)
	if err != nil {
		return entry.Segment{}, err
	}
	return entry.Segment(info), l.put(ctx, info, bytes.NewReader(out.data.Bytes()))
}

type pacedBuffer struct {
	data  bytes.Buffer
	admit func(bytes int) error
}

func (b *pacedBuffer) Write(p []byte) (int, error) {
	b.data.Write(p)
	return len(p), b.admit(len(p))
}

// newName names the next segment, unless it could not be stored. That keeps retries cheap during an outage.
func (l *leader) newName(ctx context.Context) (name string, err error) {
	switch {
	case l.cfg.Shared != nil:
		err = l.renewClaim(ctx)
	case slices.ContainsFunc(l.Segments, func(s entry.Segment) bool { return !layout.IsLocal(s.Name) }):
		err = errors.New("the cluster uses a shared archive, but this node has no --archive")
	}
	n := layout.Name{Namespace: l.namespace(), Shard: l.Shard, Version: l.Version + 1, Nonce: l.cfg.Random()}
	return n.String(), err
}

func (l *leader) put(ctx context.Context, info segment.Info, data io.Reader) error {
	err := l.store(ctx, info, data)
	if err == nil {
		err = segment.Verify(ctx, l.tiers, info)
	}
	if err != nil {
		_ = l.tiers.Delete(ctx, info.Name) // otherwise it is collected
		return err
	}
	l.setCopy(info.Name, held)
	l.Written.Add(1)
	return nil
}

func (l *leader) propose(change entry.ManifestChange, committed func()) {
	change.Version = l.Version
	l.proposal = &proposal{change: change, committed: committed}
}

// commit replicates and posts the proposal until the manifest changes.
func (l *leader) commit(ctx context.Context) error {
	p := l.proposal
	if l.Version != p.change.Version {
		l.proposal = nil
		lost := slices.ContainsFunc(p.change.Add, func(s entry.Segment) bool { return !slices.Contains(l.Segments, s) })
		if lost || l.ErasedThrough < p.change.ErasedThrough {
			l.pass = nil // its plan is stale
		} else {
			p.committed()
		}
		return nil
	}
	if p.postedAt != 0 && !l.elapsed(p.postedAt, l.cfg.RetryInterval) {
		return nil
	}
	if p.attempts++; p.attempts >= maxAttempts {
		l.proposal = nil
	}
	for _, s := range p.change.Add {
		if err := l.replicate(ctx, s); err != nil {
			if l.proposal == nil && p.postedAt == 0 {
				_ = l.tiers.Delete(ctx, s.Name) // otherwise it is collected
			}
			return err
		}
	}
	p.postedAt = l.now()
	l.cfg.Post(l.Shard, actors.ChangeManifest{Term: l.Term, Change: p.change, Cover: p.cover})
	return nil
}

// replicate succeeds if a quorum holds a segment.
func (l *leader) replicate(ctx context.Context, s entry.Segment) error {
	return l.offer(ctx, s, nodesOf(multiraft.Members(l.Conf)), func(holds func(uint64) bool) bool {
		now, _ := l.cfg.Replicas.Get(l.Shard).History() // the voters may change during the transfers
		for _, voters := range [][]uint64{now.Conf.GetVoters(), now.Conf.GetVotersOutgoing()} {
			if len(voters) > 0 && !quorum(nodesOf(voters), holds) {
				return false
			}
		}
		return true
	})
}

// offer asks nodes to hold a segment, and waits only briefly once enough of them do. A single node that looks for it
// in another archive is enough to fail.
func (a *Archiver) offer(ctx context.Context, s entry.Segment, nodes []uint64, enough func(func(uint64) bool) bool,
) error {
	stored := map[uint64]bool{a.cfg.Node: true}
	holds := func(node uint64) bool { return stored[node] }
	a.mu.Lock()
	slow := maps.Clone(a.slow)
	a.mu.Unlock()
	slices.SortStableFunc(nodes, func(x, y uint64) int { return cmp.Compare(slow[x].took, slow[y].took) })
	var cause error
	for _, node := range nodes {
		spare := enough(holds)
		if last, ok := slow[node]; stored[node] || spare && ok && !a.elapsed(last.at, slowRest) {
			continue
		}
		response, err := a.offerTo(ctx, node, s, spare)
		if response.GetNotFound() {
			return fmt.Errorf("node %d does not see what this node writes to %v: set the same --archive on all nodes",
				node, a.cfg.Shared)
		}
		if stored[node] = err == nil; err != nil {
			cause = fmt.Errorf("too few replicas stored it: node %d: %w", node, err)
		}
	}
	if !enough(holds) {
		return cmp.Or(cause, errWaiting)
	}
	return nil
}

// offerTo makes one offer and records whether the node was slow.
func (a *Archiver) offerTo(ctx context.Context, node uint64, s entry.Segment, spare bool,
) (*peerv1.ArchiveResponse, error) {
	if spare && a.cfg.WithTimeout != nil {
		var cancel context.CancelFunc
		ctx, cancel = a.cfg.WithTimeout(ctx, 2*slowOffer)
		defer cancel()
	}
	start := a.now()
	response, err := a.cfg.Call(ctx, node, holdRequest(segment.Info(s)))
	end := a.now()
	a.mu.Lock()
	defer a.mu.Unlock()
	switch {
	case end-start < slowOffer.Microseconds():
		delete(a.slow, node)
	case err != nil:
		a.slow[node] = slowness{end, math.MaxInt64}
	default:
		a.slow[node] = slowness{end, end - start}
	}
	return response, err
}

func nodesOf(replicas []uint64) (nodes []uint64) {
	for _, id := range replicas {
		nodes = append(nodes, placement.NodeOf(id))
	}
	slices.Sort(nodes)
	return slices.Compact(nodes)
}

func quorum(nodes []uint64, ok func(uint64) bool) bool { return count(nodes, ok) > len(nodes)/2 }

func every(nodes []uint64, ok func(uint64) bool) bool { return count(nodes, ok) == len(nodes) }

func count(nodes []uint64, ok func(uint64) bool) (n int) {
	for _, node := range nodes {
		if ok(node) {
			n++
		}
	}
	return n
}
