// Package registry checks and applies the versions of apps, and keeps this node's compiled copy of each.
package registry

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps/registry/faultcount"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/internal/excerpt"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// refreshTimeout is how long a call waits for an app's grain before it uses an old copy.
const refreshTimeout = 500 * time.Millisecond

// Registry is safe for concurrent use.
type Registry struct {
	Grains *shardcall.Grains
	// Now is the clock of all apps.
	Now func() time.Time
	// StartClock, if set, is called before a time to live is stored, so that retention can detect gaps in time.
	StartClock func(context.Context) error
	// CheckEndpoints, if set, refuses a version with endpoints that the node cannot call.
	CheckEndpoints func(before, next *appv1.Spec) error
	// LastCopy, if set, supplies the apps that this registry has not read lately and cannot read now.
	LastCopy func(grains.Ref) (proto.Message, actors.Revision)
	// Kept, if set, spares a call the read of an app.
	Kept Copies

	tasks shardcall.Tasks // nil on a standalone node
	cache sync.Map        // name to *cacheEntry, for apps that exist
	index atomic.Pointer[pb.Index]
}

// Copies has the states that a node refreshes in the background.
type Copies interface {
	// LastWithAge returns a state or nil, and how long ago its linearizable read started.
	LastWithAge(grains.Ref) (proto.Message, actors.Revision, time.Duration)
}

// App is a copy of an app's state. It must not be modified.
type App struct {
	State *pb.App
	// App is nil if the app does not exist.
	*plan.App

	revision actors.Revision
	read     time.Time // when the read started
}

type cacheEntry struct {
	app atomic.Pointer[App]
	// refreshing lets one call refresh a copy while the others use it. failed is when that last failed.
	refreshing atomic.Bool
	failed     atomic.Pointer[time.Time]
	counts     [counters]atomic.Uint64
	faults     faultcount.App
}

// Load returns an app that exists, as it was at most [app.MaxAge] ago. While its shard is unavailable, it returns the
// node's last copy.
func (r *Registry) Load(ctx context.Context, name string) (*App, error) {
	found, ok := r.cache.Load(name)
	if !ok {
		if last := r.newest(name, &App{}); last.App != nil {
			r.remember(name, last)
			found, ok = r.cache.Load(name)
		}
	}
	if !ok {
		return r.LoadFresh(ctx, name)
	}
	entry, now := found.(*cacheEntry), r.Grains.Clock.Now()
	a, failed := entry.app.Load(), entry.failed.Load()
	age := now.Sub(a.read)
	if age < app.MaxAge/2 {
		return a, nil
	}
	if entry.refreshing.CompareAndSwap(false, true) {
		defer entry.refreshing.Store(false)
	} else if age < app.MaxAge {
		return a, nil
	}
	if kept := r.recentCopy(name, a); kept != nil {
		r.remember(name, kept)
		return kept, nil
	}
	if failed != nil && failed.After(a.read) && now.Sub(*failed) < app.MaxAge {
		return existing(name, r.newest(name, a), nil)
	}
	fresh, err := r.read(ctx, name, refreshTimeout)
	if err != nil && ctx.Err() == nil {
		now = r.Grains.Clock.Now()
		entry.failed.Store(&now)
		return existing(name, r.newest(name, a), nil)
	}
	return existing(name, fresh, err)
}

// recentCopy returns the node's copy of an app, or nil if that is too old. It is at least as new as own.
func (r *Registry) recentCopy(name string, own *App) *App {
	if r.Kept == nil {
		return nil
	}
	now := r.Grains.Clock.Now()
	last, revision, age := r.Kept.LastWithAge(grains.Ref{Kind: app.RegistryKind, Key: name})
	state, _ := last.(*pb.App)
	if state.GetActive() == nil || age >= app.MaxAge {
		return nil
	}
	a := *own
	a.read = now.Add(-age)
	if revision.Index <= own.revision.Index {
		return &a
	}
	compiled, err := plan.Of(state)
	if err != nil {
		return nil
	}
	a.State, a.App, a.revision = state, compiled, revision
	return &a
}

// newest returns the node's copy of an app if that is newer than the registry's own. It counts as read long ago.
func (r *Registry) newest(name string, own *App) *App {
	if r.LastCopy == nil {
		return own
	}
	last, revision := r.LastCopy(grains.Ref{Kind: app.RegistryKind, Key: name})
	state, _ := last.(*pb.App)
	if state.GetRevision() <= own.State.GetRevision() {
		return own
	}
	compiled, err := plan.Of(state)
	if err != nil {
		return own
	}
	return &App{State: state, App: compiled, revision: revision}
}

// LoadFresh returns the current state of an app that exists.
func (r *Registry) LoadFresh(ctx context.Context, name string) (*App, error) {
	a, err := r.Read(ctx, name)
	return existing(name, a, err)
}

func existing(name string, a *App, err error) (*App, error) {
	if err == nil && a.App == nil {
		return nil, answer.InvalidCode(codes.NotFound, answer.UnknownApp, "app",
			"unknown app %q; granary app ls lists the apps", name)
	}
	return a, err
}

// Read returns the current state of an app, which need not exist.
func (r *Registry) Read(ctx context.Context, name string) (*App, error) { return r.read(ctx, name, 0) }

func (r *Registry) read(ctx context.Context, name string, timeout time.Duration) (*App, error) {
	if !spec.ValidApp(name) {
		return nil, answer.InvalidCode(codes.NotFound, answer.UnknownApp, "app", "%q is not the name of an app",
			excerpt.Of(name))
	}
	kind, err := r.Grains.Kind(app.RegistryKind)
	if err != nil {
		return nil, err
	}
	a, get := &App{}, &actors.Get{Kind: kind, Key: name}
	if found, ok := r.cache.Load(name); ok {
		*a = *found.(*cacheEntry).app.Load()
		get.Known = new(a.revision)
	}
	a.read = r.Grains.Clock.Now()
	pending := r.Grains.Start(r.Grains.Table().Shard("", kind.Name, name), &actors.Read{Get: get})
	if err := pending.WaitAtMost(ctx, timeout); err != nil {
		return nil, err
	}
	if !get.Unchanged() {
		a.State, a.revision = &pb.App{}, get.Revision()
		if err := a.State.UnmarshalVT(get.State); err != nil {
			return nil, err
		}
		if a.App, err = plan.Of(a.State); err != nil {
			return nil, err
		}
	}
	r.remember(name, a)
	return a, nil
}

func (r *Registry) remember(name string, a *App) {
	if a.App == nil {
		r.cache.Delete(name)
		return
	}
	fresh := &cacheEntry{}
	fresh.app.Store(a)
	found, _ := r.cache.LoadOrStore(name, fresh)
	for entry := found.(*cacheEntry); ; {
		if last := entry.app.Load(); !last.read.Before(a.read) || entry.app.CompareAndSwap(last, a) {
			return
		}
	}
}

// HasOutdatedCopy reports whether this node has a copy of an app that is older than its listing.
func (r *Registry) HasOutdatedCopy(listing *pb.Listing) bool {
	cached, ok := r.cache.Load(listing.Name)
	return ok && cached.(*cacheEntry).app.Load().State.Revision < listing.Revision
}

// Index returns the apps, including those that are being deleted. A cluster that cannot run apps has none.
func (r *Registry) Index(ctx context.Context) ([]*pb.Listing, error) { return r.readIndex(ctx, 0) }

// LoadIndex is [Registry.Index], but returns the node's last copy while the index's shard is unavailable.
func (r *Registry) LoadIndex(ctx context.Context) ([]*pb.Listing, error) {
	if r.index.Load() == nil {
		return r.Index(ctx)
	} else if index, err := r.readIndex(ctx, refreshTimeout); err == nil || ctx.Err() != nil {
		return index, err
	}
	return r.index.Load().Apps, nil
}

func (r *Registry) readIndex(ctx context.Context, timeout time.Duration) ([]*pb.Listing, error) {
	kind, err := r.Grains.Kind(app.IndexKind)
	if err != nil {
		return nil, nil
	}
	index, get := &pb.Index{}, &actors.Get{Kind: kind, Key: app.IndexKey}
	pending := r.Grains.Start(r.Grains.Table().Shard("", kind.Name, get.Key), &actors.Read{Get: get})
	if err := pending.WaitAtMost(ctx, timeout); err != nil {
		return nil, err
	} else if err := index.UnmarshalVT(get.State); err != nil {
		return nil, err
	}
	r.index.Store(index)
	return index.Apps, nil
}

// EntityNamed returns an entity of the active version.
func (a *App) EntityNamed(name string) (*plan.Entity, error) {
	if e := a.Active.Entity(name); e != nil {
		return e, nil
	} else if a.Pending != nil && a.Pending.Entity(name) != nil {
		return nil, a.ErrPending(UnknownEntity, "entity", name)
	}
	return nil, Unknown(UnknownEntity, "entity", name, spec.Names(a.Active.Entities))
}

// FirstOwner returns the target that stores an event if the event has its key, or nil.
func (a *App) FirstOwner(e *plan.Event) *plan.Target {
	for _, o := range a.Active.Owners {
		if o.Event == e.Name && len(o.Entities) > 0 {
			return e.Target(o.Entities[0])
		}
	}
	return nil
}

// MayRememberEarlierVersion reports whether owners may still know the id of an event that an earlier version accepted.
func (a *App) MayRememberEarlierVersion(now int64) bool {
	return a.Newest().Number > 1 && plan.RemembersIDs(a.State.Changed, now)
}

// FillsLabels reports whether an app's backfill has labels or claims to send to cases.
func (a *App) FillsLabels() bool {
	return slices.ContainsFunc(slices.Concat(a.State.Pending.GetLabels(), a.State.Pending.GetAliasSchemes()),
		func(l *pb.LabelVersion) bool { return l.Since == a.State.Backfill.Since })
}
