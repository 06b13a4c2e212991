package backup

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/granary-dev/granary/internal/archive"
	"github.com/granary-dev/granary/internal/base/retry"
)

const (
	lockRefresh = 30 * time.Second
	// A lock that was not refreshed is given up by its holder after lockLease, and ignored by others after lockExpiry.
	lockLease  = 3 * time.Minute
	lockExpiry = 5 * time.Minute
)

// lock keeps prune from deleting objects that a running create counts on. Each side writes its own lock and then
// looks for the other's, so at least one of them backs off.
type lock struct {
	store     archive.Store
	name      string
	refreshed atomic.Int64 // wall clock, which also counts the time that a machine is suspended
	versioned bool         // the store keeps deleted objects
	stop      context.CancelFunc
	running   sync.WaitGroup
}

func (r *Repository) lock(ctx context.Context, operation, excluded string) (*lock, error) {
	l := &lock{store: r.Store, name: "locks/" + operation + "-" + randomText(16)}
	if err := l.refresh(ctx); err != nil {
		return nil, err
	}
	ctx, l.stop = context.WithCancel(ctx)
	if err := l.exclude(ctx, excluded); err != nil {
		l.release(ctx)
		return nil, err
	}
	l.running.Go(func() {
		for retry.Sleep(ctx, lockRefresh) {
			if l.check() == nil {
				_ = l.refresh(ctx) // check reports a lasting failure
			}
		}
	})
	return l, nil
}

func (l *lock) refresh(ctx context.Context) error {
	now := time.Now()
	err := archive.PutBytes(ctx, l.store, l.name, []byte(now.UTC().Format(time.RFC3339)))
	if err == nil && (l.refreshed.Load() == 0 || l.check() == nil) {
		l.refreshed.Store(now.Unix())
	}
	return err
}

// exclude measures the age of other locks against its own, so only the store's clock matters.
func (l *lock) exclude(ctx context.Context, operation string) error {
	own, err := l.store.Stat(ctx, l.name)
	if err != nil {
		return err
	}
	l.versioned = own.Versioned
	others, err := l.store.List(ctx, "locks/")
	for _, o := range others {
		if !strings.HasPrefix(o.Name, "locks/"+operation+"-") {
			continue
		}
		if age := own.Modified.Sub(o.Modified); age < lockExpiry {
			return fmt.Errorf("backup %s is running on %s; if it was killed, its lock %s expires in %v",
				operation, l.store, o.Name, (lockExpiry - age).Round(time.Second))
		}
		_ = l.store.Delete(ctx, o.Name) // it has expired either way
	}
	return err
}

func (l *lock) check() error {
	if time.Since(time.Unix(l.refreshed.Load(), 0)) > lockLease {
		return errors.New("the lock on the backup location could not be refreshed")
	}
	return nil
}

func (l *lock) release(ctx context.Context) {
	l.stop()
	l.running.Wait()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
	defer cancel()
	_ = l.store.Delete(ctx, l.name) // otherwise it expires
}
