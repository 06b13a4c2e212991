package archiver

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/internal/problem"
	"github.com/granary-dev/granary/persistence"
	"github.com/granary-dev/granary/persistence/archive"
	"github.com/granary-dev/granary/persistence/archive/layout"
	"github.com/granary-dev/granary/persistence/segment"
	peerv1 "github.com/granary-dev/granary/proto/granary/peer/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// loss marks a segment of which no intact copy exists. Maintenance skips it, but stays prepared for its return.
type loss struct{ corrupt bool }

func (a *Archiver) isLost(s entry.Segment) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	_, lost := a.lost[s.Name]
	return lost
}

func (a *Archiver) lostAmong(segments []entry.Segment) (lost []entry.Segment) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for i := 0; i < len(segments) && len(a.lost) > 0; i++ {
		if _, ok := a.lost[segments[i].Name]; ok {
			lost = append(lost, segments[i])
		}
	}
	return lost
}

// ConfirmLost has the members verify their copies of a segment. It returns nil if none is intact, and otherwise says
// why the segment is not known to be lost. Any member may have a local segment, so all must respond; for a shared one,
// most must have reached the archive.
func (a *Archiver) ConfirmLost(ctx context.Context, s entry.Segment) error {
	if layout.IsLocal(s.Name) {
		return a.confirmLost(ctx, s, every)
	}
	return a.confirmLost(ctx, s, quorum)
}

// confirmLost is ConfirmLost, given which members must have found no intact copy.
func (a *Archiver) confirmLost(ctx context.Context, s entry.Segment, enough func([]uint64, func(uint64) bool) bool,
) error {
	if len(a.census(ctx, []string{s.Name}).users[s.Name]) == 0 {
		return errors.New("it has been replaced")
	}
	members, absent, found := a.members(), map[uint64]bool{}, loss{}
	var unsure error
	for _, node := range members {
		response, err := a.call(ctx, node, &peerv1.ArchiveRequest{Check: holdRequest(segment.Info(s)).Hold})
		switch {
		case err != nil:
			unsure = fmt.Errorf("node %d cannot check it: %w", node, err)
		case !response.NotFound && !response.Corrupt:
			return fmt.Errorf("node %d can read it", node)
		}
		absent[node], found.corrupt = err == nil, found.corrupt || response.GetCorrupt()
	}
	if unsure != nil && !enough(members, func(node uint64) bool { return absent[node] }) {
		return unsure
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if _, known := a.lost[s.Name]; !known {
		a.cfg.Logger.Error("segment is lost: put it back, or run granary storage abandon", "segment", s.Name)
	}
	a.copies[s.Name], a.lost[s.Name] = missing, found
	return nil
}

// check verifies a segment as this node sees it.
func (a *Archiver) check(ctx context.Context, info segment.Info) (*peerv1.ArchiveResponse, error) {
	if _, ok := layout.Parse(info.Name); !ok {
		return nil, fmt.Errorf("invalid segment name %q", info.Name)
	}
	damage := segment.Verify(ctx, a.tiers, info)
	if damage == nil {
		a.setCopy(info.Name, held)
		return &peerv1.ArchiveResponse{}, nil
	}
	if !errors.Is(damage, entry.ErrCorrupt) {
		return nil, damage
	}
	absent := errors.Is(damage, archive.ErrNotFound)
	if absent && !layout.IsLocal(info.Name) {
		if err := a.checkUsedArchive(ctx, info.Name); err != nil {
			return nil, err
		}
	}
	a.suspect(info.Name)
	for _, noSummary := range []bool{false, true} { // an older release may have sealed it
		if data := a.sealAgain(info, noSummary); data != nil {
			return &peerv1.ArchiveResponse{}, a.putBack(ctx, info, data)
		}
	}
	return &peerv1.ArchiveResponse{NotFound: absent, Corrupt: !absent}, nil
}

// sealAgain returns the bytes of a segment if a local log still gives them.
func (a *Archiver) sealAgain(info segment.Info, noSummary bool) []byte {
	for _, h := range a.histories() {
		i := slices.IndexFunc(h.Segments, func(s entry.Segment) bool { return s.Name == info.Name })
		if i < 0 || h.Segments[i].First <= h.Truncated {
			continue
		}
		var data bytes.Buffer
		s, w := h.Segments[i], segment.NewWriter(&data)
		w.NoSummary = noSummary
		from := persistence.Place{Lineage: h.Shard, Index: s.First - 1, Data: persistence.AnyData}
		if _, err := a.cfg.Store.WriteSegment(w, h.Shard, from, s.Last, math.MaxInt); err != nil {
			continue
		}
		if again, err := w.Finish(s.Name); err == nil && again == segment.Info(s) { // not so after a rewrite
			return data.Bytes()
		}
	}
	return nil
}

func (a *Archiver) putBack(ctx context.Context, info segment.Info, data []byte) (err error) {
	if !layout.IsLocal(info.Name) {
		err = a.renewClaim(ctx)
	}
	if err == nil {
		err = a.store(ctx, info, bytes.NewReader(data))
	}
	if err == nil {
		a.setCopy(info.Name, held)
	}
	return err
}

// recheckLost looks for lost segments that were put back, and forgets those that were abandoned.
func (r *repairer) recheckLost(ctx context.Context, all []entry.Segment) {
	if !r.elapsed(r.recheckedAt, maxBackoff*r.cfg.RetryInterval) {
		return
	}
	for _, s := range r.lostAmong(all) {
		_ = r.repair(ctx, segment.Info(s), missing) // it stays lost
	}
	r.recheckedAt = r.now()
	listed := r.listed()
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.lost, func(name string, _ loss) bool { return !listed[name] })
}

// reportLost posts the lost segments of the shards that this node leads.
func (a *Archiver) reportLost() {
	const condition = "segment_lost"
	for _, r := range a.cfg.Replicas.All() {
		h, _ := r.History()
		subject, lost := fmt.Sprint("shard ", r.Shard), a.lostAmong(h.Segments)
		if !h.Leading || len(lost) == 0 {
			a.cfg.Problems.Clear(condition, subject)
			continue
		}
		message := fmt.Sprintf("%s has no intact copy of segment %s", subject, lost[0].Name)
		if len(lost) > 1 {
			message += fmt.Sprintf(" and %d more", len(lost)-1)
		}
		a.cfg.Problems.Set(problem.Problem{Condition: condition, Subject: subject, Message: message,
			Remedy: "put the file back, or run granary storage abandon " + lost[0].Name})
	}
}

func (a *Archiver) describeLost(s entry.Segment) *granaryv1.LostSegment {
	a.mu.Lock()
	defer a.mu.Unlock()
	out := &granaryv1.LostSegment{Name: s.Name, FirstIndex: s.First, LastIndex: s.Last, Corrupt: a.lost[s.Name].corrupt}
	if s.MaxTime != 0 {
		out.FirstTime, out.LastTime = timestamppb.New(time.UnixMicro(s.MinTime)), timestamppb.New(time.UnixMicro(s.MaxTime))
	}
	return out
}

// lostSegments returns what any replica with the same manifest has found to be lost.
func (c *census) lostSegments(of *peerv1.ReplicaInventory) (lost []*granaryv1.LostSegment) {
	for _, n := range c.nodes {
		for _, r := range n.GetReplicas() {
			if r.GetStorage().GetShard() == of.Storage.Shard && r.Version == of.Version {
				lost = append(lost, r.GetStorage().GetLostSegments()...)
			}
		}
	}
	slices.SortFunc(lost, func(a, b *granaryv1.LostSegment) int { return cmp.Compare(a.FirstIndex, b.FirstIndex) })
	return slices.CompactFunc(lost, func(a, b *granaryv1.LostSegment) bool { return a.Name == b.Name })
}
