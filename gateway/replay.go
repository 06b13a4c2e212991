package gateway

import (
	"context"
	"errors"
	"fmt"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/gateway/answer"
	"github.com/granary-dev/granary/gateway/subscription"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/persistence/entry"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
)

const (
	replayPageBytes = 1 << 20
	maxReplayStates = 1000
	// stateReadCost is charged to the background budget for each state, in addition to its size.
	stateReadCost = 1 << 10
)

// throttle waits until background work may read more.
type throttle = func(ctx context.Context, bytes int) error

// SetThrottle sets the function that ReplayService waits for after reading bytes. Call it before [Gateway.Attach].
func (g *Gateway) SetThrottle(wait throttle) { g.background = wait }

func (g *Gateway) paceReplay(ctx context.Context, bytes int) error {
	if g.background == nil || g.background(ctx, bytes) == nil {
		return nil
	}
	if ctx.Err() != nil {
		return answer.Routing(ctx.Err())
	}
	return answer.Stopping()
}

// listRanges is ReplayService.ListRanges.
func (g *Gateway) listRanges(ctx context.Context, req *v1.ListRangesRequest) (*v1.ListRangesResponse, error) {
	if _, refusal := g.intake.Kind("kind", req.GetKind()); refusal != nil {
		return nil, refusal
	}
	table := g.router.Table()
	call := actors.Call{Method: v1.BackupService_ListJournals_FullMethodName}
	ends, err := g.listJournals(ctx, nil, shardCall[v1.ListJournalsResponse]{g: g, call: call})
	if err != nil {
		return nil, err
	}
	out := &v1.ListRangesResponse{}
	for _, j := range ends.GetJournals() {
		r := &v1.JournalRange{Shard: j.GetShard(), LastIndex: j.GetIndex()}
		r.FirstHash, r.LastHash = table.Range(r.Shard)
		out.Ranges = append(out.Ranges, r)
	}
	return out, g.undivided(table.Len())
}

// readRecords is ReplayService.ReadRecords.
func (g *Gateway) readRecords(ctx context.Context, req *v1.ReadRecordsRequest) (*v1.ReadRecordsResponse, error) {
	kind, refusal := g.intake.Kind("kind", req.GetKind())
	if refusal != nil {
		return nil, refusal
	}
	shard, last := req.GetRange().GetShard(), req.GetRange().GetLastIndex()
	if shard == 0 || shard > uint64(g.router.Table().Len()) {
		return nil, answer.Invalid(answer.InvalidPage, "range", "must come from ListRanges: there is no shard %d", shard)
	}
	tail := &actors.Tail{Filter: routing.Filter{Kind: kind.Name}}
	if err := g.read(ctx, shard, &actors.Read{Tail: tail}); err != nil {
		return nil, err
	}
	if last > tail.Place.Index {
		return nil, answer.Invalid(answer.InvalidPage, "range", "must come from ListRanges: shard %d ends at index %d",
			shard, tail.Place.Index)
	}
	at := routing.Place{Lineage: shard, Index: req.GetAfterIndex(), Data: req.GetAfterDataIndex()}
	out := &v1.ReadRecordsResponse{Expired: at.Index < tail.Expired}
	if out.Expired {
		at.Index, at.Data = min(tail.Expired, last), routing.AnyData
	}
	entries, at, err := g.router.Entries(routing.WithFilter(ctx, tail.Filter), shard, at, last, replayPageBytes)
	if err != nil {
		return nil, unreadableEntry(err)
	}
	out.Index, out.DataIndex = at.Index, at.Data
	var b entry.Builder
	read := 0
	for _, r := range entries {
		read += r.Size()
		if err := selectRecords(&b, r, kind.Name, req.GetRange()); err != nil {
			return nil, unreadableEntry(&routing.EntryError{Shard: shard, Index: r.Header.Index, Err: err})
		}
		if b.Len() > 0 {
			out.Entries = append(out.Entries, b.Close(r.Header))
		}
	}
	return out, g.paceReplay(ctx, read)
}

func unreadableEntry(err error) error {
	var e *routing.EntryError
	switch {
	case !errors.As(err, &e):
		return answer.Routing(err)
	case errors.Is(e, routing.ErrArchiveUnavailable):
		return answer.Outcome(actors.ArchiveUnavailable, e.Error())
	case errors.As(e, new(*routing.ExpiredError)): // during this call; a retry skips it
		return answer.Outcome(actors.Unavailable, e.Error())
	}
	return subscription.Damaged(e)
}

// selectRecords fills b with an entry's records of a kind and hash range, without the fields that no handler sees.
func selectRecords(b *entry.Builder, r *entry.Reader, kind string, hashes *v1.JournalRange) error {
	b.Reset(r.Header.TimeBase)
	var rec entry.Record
	for range r.Count {
		if _, err := r.Next(&rec); err != nil {
			return err
		}
		if rec.Kind != kind || !rec.Type.Numbered() && rec.Type != entry.Snapshot && rec.Type != entry.CompactionMark {
			continue
		}
		if hash := routing.Hash(kind, rec.Key); hashes.GetFirstHash() <= hash && hash <= hashes.GetLastHash() {
			rec.Source, rec.ID, rec.Producer, rec.Trace, rec.Headers = "", nil, "", nil, rec.Headers[:0]
			b.Append(&rec)
		}
	}
	return nil
}

// readStates is ReplayService.ReadStates. It reads one grain at a time, so that other reads of the shard come between.
func (g *Gateway) readStates(ctx context.Context, req *v1.ReadStatesRequest) (*v1.ReadStatesResponse, error) {
	kind, refusal := g.intake.Kind("kind", req.GetKind())
	if refusal != nil {
		return nil, refusal
	}
	if n := len(req.GetGrains()); n > maxReplayStates {
		return nil, answer.Invalid(answer.InvalidPage, "grains", "has %d elements; at most %d are allowed",
			n, maxReplayStates)
	}
	out, read := &v1.ReadStatesResponse{}, 0
	for i, want := range req.GetGrains() {
		if read >= replayPageBytes {
			break
		}
		if grains.CheckKey(want.GetKey()) != nil || want.GetSeq() == 0 {
			return nil, answer.Invalid(answer.InvalidGrain, fmt.Sprintf("grains[%d]", i), "needs a valid key and a seq")
		}
		get := &actors.Get{Kind: kind, Key: want.GetKey(), AtSeq: want.GetSeq()}
		got := &v1.GrainState{Key: get.Key, Seq: get.AtSeq}
		// A committed state is the same under every leader, so a stale read will do.
		err := g.read(ctx, g.router.Table().Shard("", kind.Name, get.Key), &actors.Read{Stale: true, Get: get})
		if err == nil {
			got.State = append([]byte{}, get.State...)
		} else if why := answer.Of(err).Reason; why != answer.LogicMissing && why != answer.SeqOutOfRange &&
			why != answer.HistoryExpired {
			return nil, err
		}
		out.Grains, read = append(out.Grains, got), read+len(got.State)+stateReadCost
	}
	return out, g.paceReplay(ctx, read)
}
