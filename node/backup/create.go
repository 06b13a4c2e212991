package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/granary-dev/granary/internal/clusterversion"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence"
	"github.com/granary-dev/granary/persistence/archive"
	"github.com/granary-dev/granary/persistence/segment"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// maxRounds bounds how often splits and rewritten history may send a backup back to copy checkpoints.
const maxRounds = 20

type creation struct {
	*Repository
	cluster  Cluster
	previous *Manifest // may be nil
	stored   sync.Map  // object sizes by name
	uploaded atomic.Int64
	shards   []*Shard // nil where a checkpoint is needed
}

// Create backs up a running cluster. It uploads only the objects that the repository lacks, unless full is set, so
// it also resumes an interrupted backup.
func (r *Repository) Create(ctx context.Context, cluster Cluster, full bool) (*Manifest, error) {
	lock, err := r.lock(ctx, "create", "prune")
	if err != nil {
		return nil, err
	}
	defer lock.Release(ctx)
	c := &creation{Repository: r, cluster: cluster}
	if err := c.loadExisting(ctx, full); err != nil {
		return nil, err
	}
	m, err := c.copyShards(ctx)
	if err != nil {
		return nil, cmp.Or(ctx.Err(), err)
	}
	data, err := m.encode()
	if err := cmp.Or(err, m.validate(), lock.Check()); err != nil {
		return nil, err
	}
	return m, archive.PutBytes(ctx, r.Store, manifestObject(m.ID), data)
}

func (c *creation) loadExisting(ctx context.Context, full bool) error {
	backups, _, err := c.newest(ctx, 1)
	if len(backups) > 0 {
		c.previous = backups[0]
	}
	if err != nil || full {
		return err
	}
	sizes, err := c.sizes(ctx)
	for name, size := range sizes {
		c.stored.Store(name, size)
	}
	return err
}

func (c *creation) copyShards(ctx context.Context) (*Manifest, error) {
	for round := range maxRounds {
		ends, err := c.cluster.journals(ctx)
		if err != nil {
			return nil, err
		}
		if c.cluster.id = cmp.Or(c.cluster.id, ends.GetClusterId()); c.cluster.id != ends.GetClusterId() ||
			len(ends.GetJournals()) < len(c.shards) {
			return nil, errors.New("another cluster answered during the backup")
		}
		if ends.GetVersion() > clusterversion.Latest {
			return nil, errors.New("the cluster runs a later version of Granary: use its binary")
		}
		c.shards = append(c.shards, make([]*Shard, len(ends.GetJournals())-len(c.shards))...)
		// The ends count only if they were read after every checkpoint.
		if slices.Contains(c.shards, nil) {
			err = c.eachShard(ctx, "copying checkpoints", ends, round > 0, c.copyCheckpoint)
		} else if err = c.eachShard(ctx, "copying journals", ends, false, c.copyTail); !slices.Contains(c.shards, nil) {
			return c.manifest(ends), err
		}
		if err != nil {
			return nil, err
		}
	}
	return nil, errors.New("splits or retention changed the shards faster than they could be copied")
}

func (c *creation) eachShard(ctx context.Context, stage string, ends *granaryv1.ListJournalsResponse, fresh bool,
	step func(context.Context, granaryv1.BackupServiceClient, *granaryv1.Journal) error,
) error {
	c.begin(stage, len(c.shards))
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(parallelism)
	for i, j := range ends.GetJournals() {
		g.Go(func() error {
			err := c.cluster.onReplica(ctx, j.GetShard(), fresh,
				func(ctx context.Context, api granaryv1.BackupServiceClient) error { return step(ctx, api, j) })
			if status.Code(err) == codes.OutOfRange { // what the checkpoint needs has been rewritten
				c.shards[i] = nil
			} else if err != nil {
				return fmt.Errorf("shard %d: %w", j.GetShard(), err)
			}
			c.advance(1, 0)
			return nil
		})
	}
	return g.Wait()
}

func (c *creation) manifest(ends *granaryv1.ListJournalsResponse) *Manifest {
	at := ends.GetTime().AsTime().Truncate(time.Microsecond)
	m := &Manifest{ID: at.Format("20060102-150405.000-") + randomText(4), Time: at, ClusterID: ends.GetClusterId(),
		GoArch: ends.GetGoarch(), Version: ends.GetVersion(), Uploaded: c.uploaded.Load(), Shards: c.shards}
	for _, kind := range ends.GetKinds() {
		if m.Kinds == nil {
			m.Kinds = map[string][]string{}
		}
		m.Kinds[kind.GetName()] = kind.GetFields()
	}
	for _, j := range ends.GetJournals() {
		if t := j.GetTime().AsTime(); t.After(m.LastRecord) {
			m.LastRecord = t
		}
	}
	return m
}

func (c *creation) copyCheckpoint(ctx context.Context, api granaryv1.BackupServiceClient, j *granaryv1.Journal) error {
	if c.shards[j.GetShard()-1] != nil {
		return nil
	}
	stream, err := api.ExportCheckpoint(ctx, &granaryv1.ExportCheckpointRequest{Shard: j.GetShard()})
	if err != nil {
		return err
	}
	header, err := stream.Recv()
	if err != nil {
		return err
	}
	log, state := c.chunker(ctx, j.GetShard()), c.chunker(ctx, j.GetShard())
	err = receive(stream, func(m *granaryv1.ExportCheckpointResponse) error {
		if len(m.GetKeys()) != len(m.GetValues()) {
			return errors.New("the node sent keys without values")
		}
		for i, key := range m.GetKeys() {
			to, p := state, persistence.Pair{Key: key, Value: m.GetValues()[i]}
			if p.LogIndex() != 0 {
				to = log
			}
			if err := to.add(p); err != nil {
				return err
			}
		}
		return nil
	})
	if err == nil {
		err = cmp.Or(log.flush(), state.flush())
	}
	if err != nil {
		return err
	}
	s := &Shard{ID: j.GetShard(), Parent: j.GetParent(), SplitIndex: j.GetSplitIndex(),
		Checkpoint: Place{header.GetIndex(), header.GetDataIndex()}, Log: log.chunks, State: state.chunks}
	for _, description := range header.GetSegments() {
		if err := c.copySegment(ctx, api, s, description); err != nil {
			return err
		}
	}
	c.shards[s.ID-1] = s
	return nil
}

func (c *creation) copySegment(ctx context.Context, api granaryv1.BackupServiceClient, s *Shard, description []byte,
) error {
	info, err := entry.ReadSegment(description)
	if err != nil {
		return fmt.Errorf("segment description: %w", err)
	}
	name := Segment(info).stored().Name
	err = c.upload(name, info.Size, func() error {
		stream, err := api.ExportSegment(ctx, &granaryv1.ExportSegmentRequest{Shard: s.ID, Segment: description})
		if err != nil {
			return err
		}
		body := &segmentStream{stream: stream}
		err = c.Store.Put(ctx, name, segment.Checked(body, segment.Info(info)), info.Size)
		return cmp.Or(body.err, err)
	})
	if c.cluster.AllowLost && isLost(err) {
		s.Lost = append(s.Lost, Segment(info))
		return nil
	}
	s.Segments = append(s.Segments, Segment(info))
	return err
}

func (c *creation) copyTail(ctx context.Context, api granaryv1.BackupServiceClient, j *granaryv1.Journal) error {
	s := c.shards[j.GetShard()-1]
	stream, err := api.ExportJournal(ctx, &granaryv1.ExportJournalRequest{Shard: s.ID, AfterIndex: s.Checkpoint.Index,
		AfterDataIndex: s.Checkpoint.Data, LastIndex: j.GetIndex()})
	if err != nil {
		return err
	}
	s.End, s.LastRecord = Place{j.GetIndex(), s.Checkpoint.Data}, j.GetTime().AsTime().UnixMicro()
	tail := c.chunker(ctx, s.ID)
	err = receive(stream, func(m *granaryv1.ExportJournalResponse) error {
		for _, data := range m.GetEntries() {
			r, err := entry.Open(data)
			if err != nil {
				return err
			}
			s.End.Data = r.Header.Index
			if err := tail.add(persistence.LogPair(s.ID, r.Header.Index, r.Header.Term, data)); err != nil {
				return err
			}
		}
		return nil
	})
	if err == nil {
		err = tail.flush()
	}
	s.Tail = tail.chunks
	return err
}

func (c *creation) chunker(ctx context.Context, shard uint64) *chunker {
	ends := map[uint64]bool{}
	if s := c.previous.shard(shard); s != nil {
		for _, chunk := range slices.Concat(s.Log, s.Tail) {
			ends[chunk.Last] = true
		}
	}
	return &chunker{ends: ends, put: func(chunk Chunk, data []byte) error {
		return c.upload(chunk.object(), chunk.Size, func() error {
			return archive.PutBytes(ctx, c.Store, chunk.object(), data)
		})
	}}
}

// upload calls put unless the repository has the object.
func (c *creation) upload(name string, size int64, put func() error) error {
	if have, _ := c.stored.Load(name); have != size {
		if err := put(); err != nil {
			return err
		}
		if have, _ := c.stored.Swap(name, size); have != size {
			c.uploaded.Add(size)
		}
	}
	c.advance(0, size)
	return nil
}
