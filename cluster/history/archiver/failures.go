package archiver

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/granary-dev/granary/persistence/archive"
)

// reportAfter is how many consecutive failures make a problem. Single ones are normal while leaders change.
const reportAfter = 3

// maxBackoff is the longest pause between two attempts, in units of [Policy.RetryInterval].
const maxBackoff = 10

// slowFailure is the duration from which one failure of the archive makes a problem.
const slowFailure = 10 * time.Second

// errWaiting fails a job without making it a problem: its cause is reported elsewhere.
var errWaiting = errors.New("waiting for a node, shard or segment")

type failure struct {
	err   error
	count int
	at    int64
}

// attempt runs a job unless it has just failed, and reports whether it succeeded.
func (a *Archiver) attempt(ctx context.Context, job string, run func() error) bool {
	a.mu.Lock()
	last := a.failures[job]
	a.mu.Unlock()
	backoff := time.Duration(min(max(last.count-reportAfter, 1), maxBackoff))
	if last.err != nil && !a.elapsed(last.at, backoff*a.cfg.RetryInterval) {
		return false
	}
	start := a.now()
	err := run()
	if err == nil {
		a.resolve(job)
		return true
	}
	next := failure{err: err, at: a.now()}
	if ctx.Err() == nil && !errors.Is(err, errWaiting) {
		next.count = last.count + 1
		if errors.Is(err, archive.ErrUnavailable) && a.elapsed(start, slowFailure) {
			next.count = max(next.count, reportAfter)
		}
	}
	if next.count == reportAfter {
		a.cfg.Logger.Error("cannot "+job+"; retrying", "error", err)
	} else {
		a.cfg.Logger.Debug("cannot "+job, "error", err)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.failures[job] = next
	return false
}

func (a *Archiver) resolve(job string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.failures, job)
}

// Problem describes a job that keeps failing, starting with "cannot", or returns "".
func (a *Archiver) Problem() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, job := range slices.Sorted(maps.Keys(a.failures)) {
		if f := a.failures[job]; f.count >= reportAfter {
			return "cannot " + job + ": " + oneLine(f.err)
		}
	}
	return ""
}

func oneLine(err error) string {
	line, _, _ := strings.Cut(err.Error(), "\n")
	return strings.ToValidUTF8(line, "?")
}
