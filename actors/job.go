package actors

import (
	"context"
	"errors"

	"github.com/granary-dev/granary/persistence"
)

// Job is a read that is too long for one step of its shard. The shard calls it until it returns no [Background], each
// time after all earlier writes are committed. A job must change nothing: after a leader change, a new one starts over.
type Job func(*Shard) (response []byte, next *Background, err error)

// Background is what a [Job] does between two steps, off the shard's goroutine.
type Background struct {
	// Cost in bytes is taken from the node's budget for background work first.
	Cost int
	// Run may be nil. An error fails the job.
	Run func(context.Context) error
	// Unpaced exempts Run from paying for its CPU time.
	Unpaced bool
}

// Pacer admits the background work that runs on a shard's own goroutine. Its methods must not block.
type Pacer interface {
	// Contended reports whether the cluster serves calls, so that steps should be short.
	Contended() bool
	// Admit reports whether a step with a cost in bytes may run. If not, the shard gets an [Idle] once it may.
	Admit(cost int) bool
}

var jobs = map[string]func(request []byte) Job{}

// RegisterJob declares a method of [Call] that starts a job. Register methods only during package initialization.
func RegisterJob(name string, start func(request []byte) Job) { jobs[name] = start }

// Fail returns an error with which a [Job] gives its caller an outcome. Other errors count as corruption.
func Fail(o Outcome, format string, args ...any) error { return failf(o, format, args...) }

type runningJob struct {
	step        Job
	shard       *Shard
	term, round uint64
	work        Background
	err         error // of the background work
}

// JobWork returns the background work that a read waits for, and whether the read is a [Job].
func (r *Read) JobWork() (_ Background, ok bool) {
	j := jobOf(r)
	if j == nil {
		return Background{}, false
	}
	return j.work, true
}

// jobOf returns the job that a read is in the middle of, or nil.
func jobOf(r *Read) *runningJob {
	if a, _ := r.archive.(*archiveRead); a != nil {
		return a.job
	}
	return nil
}

func (s *Shard) runJob(r *Read) (err error) {
	j := jobOf(r)
	if j == nil || j.shard != s || j.term != s.term || j.round != s.round {
		j = &runningJob{step: jobs[r.Call.Method](r.Call.Request), shard: s, term: s.term, round: s.round}
	}
	r.archive = nil
	var next *Background
	if err = j.err; err == nil {
		r.Call.Response, next, err = j.step(s)
	}
	if expired, ok := errors.AsType[*expiredError](err); ok {
		r.Oldest = expired.oldest
	}
	if err != nil || next == nil {
		return err
	}
	j.work, r.Stale = *next, true // leadership was confirmed for the first step
	r.archive = &archiveRead{job: j, fetch: func(ctx context.Context, _ *persistence.ArchivedGrain) error {
		if j.err = ctx.Err(); j.err == nil && next.Run != nil {
			j.err = next.Run(ctx)
		}
		switch {
		case errors.Is(j.err, persistence.ErrArchiveUnavailable):
			j.err = failf(ArchiveUnavailable, "%w", j.err)
		case j.err != nil && ctx.Err() != nil:
			j.err = failf(Overloaded, "the leader's background work is too slow: %w", j.err)
		}
		return nil
	}}
	return nil
}

// Extent is what a shard holds.
type Extent struct {
	// FirstHash and LastHash bound its grains. They cover all hashes until it is split.
	FirstHash, LastHash uint64
	// Applied is the end of the committed journal, which any goroutine may read from Store.
	Applied persistence.Place
	Store   *persistence.Store
	// LogRevision is [persistence.Index.LogRevision].
	LogRevision uint64
}

// Extent returns what the shard holds. It fails while a split is being committed.
func (s *Shard) Extent() (Extent, error) {
	e := Extent{Applied: s.index.Place(), Store: s.index.Store(), LogRevision: s.index.LogRevision()}
	if e.FirstHash, e.LastHash = s.index.Splits.Range(); s.gives != nil {
		return e, failf(Moved, "the shard is being split")
	}
	return e, nil
}
