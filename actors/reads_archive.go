package actors

import (
	"context"
	"errors"
	"fmt"

	"github.com/granary-dev/granary/persistence"
)

// Outcomes that only reads of history have. [Outcomes] does not count them.
const (
	Expired            Outcome = 64 // retention removed the records; see [Read].Oldest
	ArchiveUnavailable Outcome = 65 // the records are in an archive that cannot be reached; the caller may retry
)

// offShardWork is the part of a read that must not run on the shard's goroutine. Its only implementation is
// *archiveRead. The interface keeps Pebble's types out of [Read], which most packages of a node mention: the compiler
// instantiates Pebble's generic types again in each package that can reach them, at about a second each.
type offShardWork interface {
	isDue() bool
	run(context.Context)
}

// archiveRead reads a grain's records from the archive, or does the background work of a job.
type archiveRead struct {
	grain *persistence.ArchivedGrain
	fetch func(context.Context, *persistence.ArchivedGrain) error // nil once it has run
	err   error
	// Either resume continues the read on the shard, or job does.
	resume func(*historyReader) (*archiveRead, error)
	job    *runningJob
}

func (a *archiveRead) isDue() bool { return a != nil && a.fetch != nil }

func (a *archiveRead) run(ctx context.Context) { a.err, a.fetch = a.fetch(ctx, a.grain), nil }

// NeedsArchive reports whether a read in [Effects] is unfinished. Instead of calling Done, the driver then calls
// FetchArchive and passes the read to the shard again.
func (r *Read) NeedsArchive() bool { return r.archive != nil && r.archive.isDue() }

// FetchArchive reads from the archive. It blocks, and may run on any goroutine.
func (r *Read) FetchArchive(ctx context.Context) { r.archive.run(ctx) }

// read starts or continues a read of a grain's records or past state.
func (hr *historyReader) read(r *Read) (err error) {
	a, _ := r.archive.(*archiveRead)
	current := a != nil && !r.NeedsArchive() && !hr.index.Archive.Outdated(a.grain, a.err)
	switch r.archive = nil; {
	case current && errors.Is(a.err, persistence.ErrArchiveUnavailable):
		err = failf(ArchiveUnavailable, "shard %d: %w", hr.cfg.Shard, a.err)
	case current && a.err != nil:
		err = failf(Corrupt, "shard %d: %w", hr.cfg.Shard, a.err)
	case current:
		r.archive, err = a.resume(hr)
	case r.History != nil:
		r.archive, err = hr.page(r.History)
	default:
		r.archive, err = hr.pastState(r.Get)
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
