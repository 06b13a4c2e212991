package actors

import (
	"context"
	"errors"
	"fmt"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence"
)

// Outcomes that only reads of history have. [Outcomes] does not count them.
const (
	Expired            Outcome = 64 // retention removed the records; see [Read].Oldest
	ArchiveUnavailable Outcome = 65 // the records are in an archive that cannot be reached; the caller may retry
)

// archiveRead is the part of a read that must not run on the shard's goroutine.
type archiveRead struct {
	grain *persistence.ArchivedGrain
	fetch func(context.Context, *persistence.ArchivedGrain) error // nil once it has run
	err   error
	// resume continues the read on the shard.
	resume func(*Shard) (*archiveRead, error)
}

// NeedsArchive reports whether a read in [Effects] is unfinished. Instead of calling Done, the driver then calls
// FetchArchive and passes the read to the shard again.
func (r *Read) NeedsArchive() bool { return r.archive != nil && r.archive.fetch != nil }

// FetchArchive reads from the archive. It blocks, and may run on any goroutine.
func (r *Read) FetchArchive(ctx context.Context) {
	a := r.archive
	a.err, a.fetch = a.fetch(ctx, a.grain), nil
}

// readHistory starts or continues a read of a grain's records or past state.
func (s *Shard) readHistory(r *Read) (err error) {
	a := r.archive
	current := a != nil && !r.NeedsArchive() && !s.index.Outdated(a.grain, a.err)
	switch r.archive = nil; {
	case current && errors.Is(a.err, persistence.ErrArchiveUnavailable):
		err = failf(ArchiveUnavailable, "shard %d: %w", s.cfg.Shard, a.err)
	case current && a.err != nil:
		err = failf(Corrupt, "shard %d: %w", s.cfg.Shard, a.err)
	case current:
		r.archive, err = a.resume(s)
	case r.History != nil:
		r.archive, err = s.history(r.History)
	default:
		r.archive, err = s.pastState(r.Get)
	}
	if expired := new(expiredError); errors.As(err, &expired) {
		r.Oldest = expired.oldest
	}
	return err
}

// expiredError names the seq from which history continues. gap means that earlier records remain too.
type expiredError struct {
	oldest uint64
	gap    bool
}

func (e *expiredError) Error() string {
	if e.gap {
		return fmt.Sprintf("records before seq %d were lost with an abandoned segment", e.oldest)
	}
	return fmt.Sprintf("history before seq %d has expired", e.oldest)
}

func expiredBefore(kind, key string, oldest uint64, gap bool) error {
	return failf(Expired, "%s/%s: %w", kind, key, &expiredError{oldest, gap})
}

// walkLog is [persistence.Walk] above the floor. If the walk reaches the floor, it returns the rest of the history.
func (f *folder) walkLog(start uint64, fn func(uint64, []entry.Record) bool) (*persistence.ArchivedGrain, error) {
	x, reached := f.shard.index, start
	fetch := x.GrainFetch(persistence.AppendGrain(nil, "", f.kind.Name, f.key))
	err := persistence.Walk(func(index uint64) (*entry.Directory, error) {
		if reached = index; f.shard.belowFloor(index) {
			return nil, persistence.ErrBelowFloor // what is pinned there is only a part of the history
		}
		return fetch(index)
	}, start, "", f.kind.Name, f.key, fn)
	if errors.Is(err, persistence.ErrBelowFloor) {
		return x.Archived(f.kind.Name, f.key, reached)
	}
	return nil, err
}

// walkStart returns the entry from which to walk back to the records before a snapshot, which may be absent.
func (s *Shard) walkStart(above persistence.SnapshotPointer, head persistence.Head) uint64 {
	if above.Index > s.index.Floor().Index {
		return above.Index
	}
	return head.Last
}
