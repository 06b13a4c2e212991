// Package exporter reads a node's replicas for a backup, within the budget for background work.
//
// It pins nothing between calls. If sealed history is rewritten meanwhile, it fails with OUT_OF_RANGE, and the
// client takes a newer checkpoint.
package exporter

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/capacity/admission"
	"github.com/granary-dev/granary/cluster/replication/engine"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/internal/tasks"
	"github.com/granary-dev/granary/persistence"
	"github.com/granary-dev/granary/persistence/archive"
	"github.com/granary-dev/granary/persistence/journal"
	"github.com/granary-dev/granary/persistence/segment"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
)

const (
	messageBytes = 256 << 10
	// catchUpTimeout is how long a follower may take to apply what the leader has.
	catchUpTimeout = time.Second
)

var errRewritten = errors.New("history was rewritten after the checkpoint; export a newer one")

// Exporter implements gateway.Exporter.
type Exporter struct {
	Engine   *engine.Engine
	Segments archive.Store
}

// ClusterID returns the store's id on a standalone node.
func (x Exporter) ClusterID() string {
	id := x.Engine.Store.Identity()
	if id.ClusterID == 0 {
		return id.StoreID
	}
	return fmt.Sprintf("%016x", id.ClusterID)
}

// Kinds returns what the data directory records of its kinds.
func (x Exporter) Kinds() (kinds []*v1.RecordedKind) {
	recorded := x.Engine.Store.Identity().Kinds
	for _, name := range slices.Sorted(maps.Keys(recorded)) {
		kinds = append(kinds, &v1.RecordedKind{Name: name, Fields: recorded[name]})
	}
	return kinds
}

// withReplica runs read if the local replica is healthy and has applied an index, and keeps the store open for it.
func (x Exporter) withReplica(ctx context.Context, shard, applied uint64, read func() error) error {
	if !x.Engine.Tasks.Enter() {
		return answer.Stopping()
	}
	defer x.Engine.Tasks.Leave()
	r := x.Engine.Get(shard)
	wait, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	if r == nil || r.Status().ID == 0 || r.Status().Err != nil ||
		!tasks.Poll(wait, 10*time.Millisecond, func() bool { return r.Status().Applied >= applied }) {
		return answer.Outcome(actors.Unavailable, fmt.Sprintf("this node has no current replica of shard %d", shard))
	}
	switch err := read(); {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return answer.Routing(ctx.Err())
	case errors.As(err, new(*answer.Refusal)):
		return err
	case errors.Is(err, errRewritten):
		return answer.Outcome(actors.OutOfRange, err.Error())
	case errors.Is(err, entry.ErrCorrupt), errors.Is(err, archive.ErrNotFound):
		return answer.Outcome(actors.Corrupt, err.Error())
	default:
		return answer.Outcome(actors.Unavailable, err.Error())
	}
}

func (x Exporter) pace(ctx context.Context, send func(any) error, m interface{ SizeVT() int }) error {
	if err := x.Engine.Admission.Wait(ctx, admission.Maintenance, m.SizeVT()); err != nil {
		return err
	}
	return send(m)
}

// Checkpoint serves BackupService.ExportCheckpoint.
func (x Exporter) Checkpoint(ctx context.Context, req *v1.ExportCheckpointRequest, send func(any) error) error {
	return x.withReplica(ctx, req.GetShard(), 1, func() error {
		export, err := x.Engine.Store.Export(req.GetShard())
		if err != nil {
			return err
		}
		defer export.Close()
		if export.Place.Index == 0 && req.GetShard() > uint64(x.Engine.Table().Beginning()) {
			return errors.New("the replica has just moved to another node") // a split starts with a checkpoint
		}
		header := &v1.ExportCheckpointResponse{Index: export.Place.Index, DataIndex: export.Place.Data}
		for _, s := range export.Segments {
			header.Segments = append(header.Segments, s.Append(nil))
		}
		if err := send(header); err != nil {
			return err
		}
		return export.Pages(func(page []persistence.Pair) error {
			m := &v1.ExportCheckpointResponse{}
			for _, p := range page {
				m.Keys, m.Values = append(m.Keys, p.Key), append(m.Values, p.Value)
			}
			return x.pace(ctx, send, m)
		})
	})
}

// Journal serves BackupService.ExportJournal. Unlike a subscription, it must not hide the records of deleted grains.
func (x Exporter) Journal(ctx context.Context, req *v1.ExportJournalRequest, send func(any) error) error {
	shard, after, last := req.GetShard(), req.GetAfterIndex(), req.GetLastIndex()
	chain, m, size := journal.Chain{Data: req.GetAfterDataIndex()}, &v1.ExportJournalResponse{}, 0
	add := func(e *raftpb.Entry) error {
		r, err := chain.Next(e)
		if r != nil {
			m.Entries, size = append(m.Entries, r.Data()), size+r.Size()
		}
		if after = e.GetIndex(); err == nil && (size >= messageBytes || after == last) {
			err = x.pace(ctx, send, m)
			m, size = &v1.ExportJournalResponse{}, 0
		}
		return err
	}
	return x.withReplica(ctx, shard, last, func() (err error) {
		chain.LineageOf, err = x.Engine.Store.Lineages(shard, persistence.Place{Lineage: shard})
		for after < last && err == nil {
			from := after
			if err = x.readLog(shard, after, last, add); err == nil && after == from {
				err = x.readSealed(ctx, shard, after, last, add)
			}
		}
		return err
	})
}

func (x Exporter) readLog(shard, after, last uint64, fn func(*raftpb.Entry) error) error {
	for e, err := range x.Engine.Store.LogEntries(shard, after) {
		if err == nil {
			err = fn(e)
		}
		if err != nil || e.GetIndex() == last {
			return err
		}
	}
	return nil
}

// readSealed reads from the one segment that has the entry after an index.
func (x Exporter) readSealed(ctx context.Context, shard, after, last uint64, fn func(*raftpb.Entry) error) error {
	covers := func(s entry.Segment) bool { return s.First <= after+1 && after < s.Last }
	return x.withSegment(ctx, shard, covers, func(info segment.Info) error {
		r, err := segment.Open(ctx, x.Segments, info, nil)
		if err != nil {
			return err
		}
		for e, err := range r.Entries(ctx, after+1) {
			if err != nil || e.Rewritten {
				return cmp.Or(err, errRewritten)
			}
			err := fn(&raftpb.Entry{Index: &e.Index, Term: &e.Term, Type: new(raftpb.EntryType(e.Type)), Data: e.Data})
			if err != nil || e.Index == last {
				return err
			}
		}
		return nil
	})
}

// withSegment reads a segment of the current manifest, so that a caller cannot name any other object.
func (x Exporter) withSegment(ctx context.Context, shard uint64, match func(entry.Segment) bool,
	read func(segment.Info) error,
) error {
	m, err := x.Engine.Store.Manifest(shard)
	i := slices.IndexFunc(m.Segments, match)
	if err != nil || i < 0 {
		return cmp.Or(err, errRewritten)
	}
	s := m.Segments[i]
	if err = read(segment.Info(s)); err == nil {
		return nil
	}
	if now, _ := x.Engine.Store.Manifest(shard); !slices.Contains(now.Segments, s) {
		return errRewritten
	}
	damaged := errors.Is(err, entry.ErrCorrupt) || errors.Is(err, archive.ErrNotFound) || errors.Is(err, io.EOF) ||
		errors.Is(err, io.ErrUnexpectedEOF)
	if damaged && x.Engine.Archiver.ConfirmLost(ctx, s) == nil {
		return &answer.Refusal{Code: codes.DataLoss, Reason: answer.SegmentLost, Message: fmt.Sprintf(
			"segment %s is lost: put it back, or run granary storage abandon %[1]s", s.Name)}
	}
	return err
}

// Segment serves BackupService.ExportSegment.
func (x Exporter) Segment(ctx context.Context, req *v1.ExportSegmentRequest, send func(any) error) error {
	want, err := entry.ReadSegment(req.GetSegment())
	if err != nil {
		return answer.Invalid(answer.MalformedRequest, "segment", "must be a value from ExportCheckpoint")
	}
	return x.withReplica(ctx, req.GetShard(), 1, func() error {
		return x.withSegment(ctx, req.GetShard(), func(s entry.Segment) bool { return s == want },
			func(info segment.Info) error { return x.sendSegment(ctx, info, send) })
	})
}

func (x Exporter) sendSegment(ctx context.Context, info segment.Info, send func(any) error) error {
	body, err := x.Segments.Get(ctx, info.Name, 0, info.Size)
	if err != nil {
		return err
	}
	defer body.Close()
	checked := segment.Checked(body, info)
	for left := info.Size; left > 0 && err == nil; left -= messageBytes {
		m := &v1.ExportSegmentResponse{Data: make([]byte, min(left, messageBytes))}
		if _, err = io.ReadFull(checked, m.Data); err == nil {
			err = x.pace(ctx, send, m)
		}
	}
	return err
}
