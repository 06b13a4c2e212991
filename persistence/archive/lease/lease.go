// Package lease excludes concurrent commands from an object store that has no conditional writes.
//
// Each command writes its own lock and then looks for the others', so at least one of two backs off.
package lease

import (
	"context"
	"crypto/rand"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/granary-dev/granary/internal/retry"
	"github.com/granary-dev/granary/persistence/archive"
)

const (
	refreshEvery = 30 * time.Second
	// validFor is when a holder gives up a lock that it could not refresh.
	validFor = 3 * time.Minute
	// Expiry is when the others ignore such a lock.
	Expiry = 5 * time.Minute
)

// Lease is a lock that its holder keeps refreshing.
type Lease struct {
	// Versioned is set if the store keeps deleted objects.
	Versioned bool

	store     archive.Store
	name      string
	refreshed atomic.Int64 // wall clock, which also counts the time that a machine is suspended
	stop      context.CancelFunc
	running   sync.WaitGroup
}

// Acquire writes a lock whose name has a prefix. It fails if another lock has the excluded prefix, and then names the
// command that holds such locks.
func Acquire(ctx context.Context, store archive.Store, prefix, excluded, command string) (*Lease, error) {
	l := &Lease{store: store, name: prefix + strings.ToLower(rand.Text()[:16])}
	if err := l.refresh(ctx); err != nil {
		return nil, err
	}
	ctx, l.stop = context.WithCancel(ctx)
	if err := l.exclude(ctx, excluded, command); err != nil {
		l.Release(ctx)
		return nil, err
	}
	l.running.Go(func() {
		for retry.Sleep(ctx, refreshEvery) {
			if l.Check() == nil {
				_ = l.refresh(ctx) // Check reports a lasting failure
			}
		}
	})
	return l, nil
}

func (l *Lease) refresh(ctx context.Context) error {
	now := time.Now()
	err := archive.PutBytes(ctx, l.store, l.name, []byte(now.UTC().Format(time.RFC3339)))
	if err == nil && (l.refreshed.Load() == 0 || l.Check() == nil) {
		l.refreshed.Store(now.Unix())
	}
	return err
}

// exclude measures the age of other locks against its own, so only the store's clock matters.
func (l *Lease) exclude(ctx context.Context, prefix, command string) error {
	own, err := l.store.Stat(ctx, l.name)
	if err != nil {
		return err
	}
	l.Versioned = own.Versioned
	others, err := l.store.List(ctx, prefix)
	for _, o := range others {
		if o.Name == l.name {
			continue
		}
		if age := own.Modified.Sub(o.Modified); age < Expiry {
			return fmt.Errorf("%s is running on %s; if it was killed, its lock %s expires in %v",
				command, l.store, o.Name, (Expiry - age).Round(time.Second))
		}
		_ = l.store.Delete(ctx, o.Name) // it has expired either way
	}
	return err
}

// Check fails once the lock may expire soon.
func (l *Lease) Check() error {
	if time.Since(time.Unix(l.refreshed.Load(), 0)) > validFor {
		return fmt.Errorf("the lock on %s could not be refreshed", l.store)
	}
	return nil
}

// Release deletes the lock, also if the context has ended.
func (l *Lease) Release(ctx context.Context) {
	l.stop()
	l.running.Wait()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
	defer cancel()
	_ = l.store.Delete(ctx, l.name) // otherwise it expires
}
