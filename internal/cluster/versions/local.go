package versions

import (
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/granary-dev/granary/cluster/placement"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/base/clusterversion"
	"github.com/granary-dev/granary/persistence"
)

// Local has the active versions that a data directory records. They are in force on a standalone node, and a cluster
// that the node bootstraps starts with them. It is safe for concurrent use.
type Local struct {
	catalog *grains.Catalog
	store   *persistence.Store
	// holdUpgrades is the setting hold_upgrade.
	holdUpgrades bool
	active       atomic.Pointer[placement.Versions]

	mu        sync.Mutex        // also serializes the changes of active
	journaled map[string]uint32 // the newest version of each kind in any journal
}

// NewLocal returns versions that are valid after [Local.Open].
func NewLocal(catalog *grains.Catalog, store *persistence.Store, holdUpgrades bool) *Local {
	l := &Local{catalog: catalog, store: store, holdUpgrades: holdUpgrades, journaled: map[string]uint32{}}
	l.active.Store(new(l.Supported()))
	return l
}

// Supported returns the newest versions in this binary.
func (l *Local) Supported() placement.Versions {
	out := placement.Versions{Cluster: clusterversion.Latest, Kinds: map[string]uint32{}}
	for _, kind := range l.catalog.Kinds() {
		out.Kinds[kind.Name] = kind.Version
	}
	return out
}

// Observe notes the kind versions that a shard's journal has used.
func (l *Local) Observe(index *persistence.Index) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, kind := range index.Kinds() {
		for _, era := range index.Eras(kind) {
			l.journaled[kind] = max(l.journaled[kind], era.Version)
		}
	}
}

// Open activates the versions of this binary, unless the upgrade to it is held. It must be called after every shard
// was observed, and before any leads.
func (l *Local) Open(standalone bool) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	id, previous := l.store.Identity(), l.Supported()
	switch {
	case id.Active != nil:
		previous = placement.Versions(*id.Active)
	case id.BootEpoch == 1 || !l.holdUpgrades:
	case standalone && predatesUnrecorded(id, l.journaled):
		return fmt.Errorf("cannot hold the upgrade of a single node from a release before %s: "+
			"upgrade to that release first, or start without hold_upgrade", unrecordedRelease)
	case !followsUnrecorded(l.journaled):
		previous = unrecordedVersions(l.journaled)
	}
	if l.holdUpgrades && len(l.newerThan(previous)) > 0 {
		previous.Held = true
	}
	if previous.Held {
		return l.record(previous)
	}
	return l.record(l.Supported())
}

// record needs l.mu.
func (l *Local) record(v placement.Versions) error {
	err := l.store.SetActiveVersions(persistence.Versions(v))
	if err != nil {
		return fmt.Errorf("cannot record the active versions: %w", err)
	}
	l.active.Store(&v)
	return nil
}

// Active returns the recorded versions. The caller must not modify their map.
func (l *Local) Active() placement.Versions { return *l.active.Load() }

// Cluster returns the active cluster version.
func (l *Local) Cluster() uint32 { return l.Active().Cluster }

// Kind returns the active version of a kind, or 0 if the previous binary lacked the kind.
func (l *Local) Kind(name string) uint32 { return l.Active().Kinds[name] }

// Inactive lists the versions in this binary that are not active.
func (l *Local) Inactive() []string { return l.newerThan(l.Active()) }

func (l *Local) newerThan(v placement.Versions) (names []string) {
	if v.ClusterVersion() < clusterversion.Latest {
		names = append(names, fmt.Sprintf("cluster version %d", clusterversion.Latest))
	}
	for _, kind := range l.catalog.Kinds() {
		if v.Kinds[kind.Name] < kind.Version {
			names = append(names, fmt.Sprintf("%s version %d", kind.Name, kind.Version))
		}
	}
	return names
}

// Hold keeps the active versions of a standalone node when it starts with another binary.
func (l *Local) Hold() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	held := l.Active()
	held.Held = true
	return l.record(held)
}

// Finalize ends the hold of a standalone node, and activates the versions of this binary.
func (l *Local) Finalize() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.record(l.Supported())
}
