package archiver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/internal/entry"
	peerv1 "github.com/granary-dev/granary/proto/granary/peer/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// Errors of [Archiver.Abandon]. Any other error is transient.
var (
	ErrUnknownSegment = errors.New("no shard lists this segment; granary storage status names the lost ones")
	ErrNotLost        = errors.New("the segment is not known to be lost")
)

// abandonTimeout is how long a leader waits for the manifest change.
const abandonTimeout = 5 * time.Second

// Abandon describes a lost segment and, if the request confirms it, removes it from all manifests. Repeating it
// finishes an interrupted call.
func (a *Archiver) Abandon(ctx context.Context, req *granaryv1.AbandonSegmentRequest,
) (*granaryv1.AbandonSegmentResponse, error) {
	out := &granaryv1.AbandonSegmentResponse{Abandoned: req.Confirm}
	for { // a shard that splits meanwhile passes the segment on
		all := a.census(ctx, []string{req.Segment})
		if !all.complete() {
			return nil, errors.New("a shard that may list the segment has no reachable replica")
		}
		users := slices.DeleteFunc(all.users[req.Segment], func(r *peerv1.ReplicaInventory) bool {
			return slices.Contains(out.Shards, r.Storage.Shard)
		})
		if len(users) == 0 {
			break
		}
		for _, r := range users {
			part, err := a.abandonOnLeader(ctx, r, req)
			if err != nil {
				return nil, err
			}
			out.Segment, out.Shards = part.Segment, union(out.Shards, part.Shards)
			out.Kinds, out.Streams = union(out.Kinds, part.Kinds), union(out.Streams, part.Streams)
			out.Grains, out.GrainCount = union(out.Grains, part.Grains), out.GrainCount+part.GrainCount
		}
	}
	if out.Segment == nil {
		return nil, ErrUnknownSegment
	}
	out.Grains = out.Grains[:min(len(out.Grains), maxNamedGrains)]
	return out, nil
}

func union[T cmp.Ordered](a, b []T) []T {
	all := slices.Concat(a, b)
	slices.Sort(all)
	return slices.Compact(all)
}

func (a *Archiver) abandonOnLeader(ctx context.Context, r *peerv1.ReplicaInventory,
	req *granaryv1.AbandonSegmentRequest,
) (*granaryv1.AbandonSegmentResponse, error) {
	cause := errors.New("it has no leader")
	for _, node := range r.Voters {
		q := &peerv1.ArchiveRequest{Abandon: &peerv1.Abandonment{Shard: r.Storage.Shard, Request: req}}
		switch response, err := a.call(ctx, node, q); {
		case err != nil:
			cause = err
		case response.NotLost != "":
			return nil, fmt.Errorf("%w: %s", ErrNotLost, response.NotLost)
		case response.Abandoned != nil:
			return response.Abandoned, nil
		}
	}
	return nil, fmt.Errorf("shard %d: %w", r.Storage.Shard, cause)
}

// abandon does the part of a shard if this node leads it.
func (a *Archiver) abandon(ctx context.Context, shard uint64, req *granaryv1.AbandonSegmentRequest,
) (*peerv1.ArchiveResponse, error) {
	r := a.cfg.Replicas.Get(shard)
	if r == nil {
		return &peerv1.ArchiveResponse{}, nil
	}
	h, _ := r.History()
	i := slices.IndexFunc(h.Segments, func(s entry.Segment) bool { return s.Name == req.GetSegment() })
	if !h.Leading || i < 0 {
		return &peerv1.ArchiveResponse{}, nil
	}
	s := h.Segments[i]
	// A member that cannot check a shared segment may still have its entries in the log.
	if err := a.confirmLost(ctx, s, every); err != nil {
		return &peerv1.ArchiveResponse{NotLost: oneLine(err)}, nil
	}
	response := &peerv1.ArchiveResponse{Abandoned: a.contents(ctx, h, s)}
	if !req.GetConfirm() {
		return response, nil
	}
	// Earlier releases take a gap in the manifest for corruption.
	if err := a.cfg.Store.RequireRowSegments(); err != nil {
		return nil, err
	}
	ctx, cancel := a.cfg.WithTimeout(ctx, abandonTimeout)
	defer cancel()
	for term := h.Term; ; {
		now, ok := r.History()
		switch {
		case ok && !slices.Contains(now.Segments, s):
			return response, nil
		case !now.Leading || now.Term != term || ctx.Err() != nil:
			return nil, errors.New("the manifest change did not commit in time")
		}
		a.cfg.Post(shard, actors.ChangeManifest{Term: term, Change: now.Abandon(s)})
		pause, stop := a.cfg.WithTimeout(ctx, BusyInterval)
		<-pause.Done()
		stop()
	}
}
