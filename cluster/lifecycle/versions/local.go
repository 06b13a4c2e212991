package versions

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/placement"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/runtime/fields"
	"github.com/granary-dev/granary/internal/clusterversion"
	"github.com/granary-dev/granary/persistence"
)

// Local has the active versions that a data directory records. They are in force on a standalone node, and a cluster
// that the node bootstraps starts with them. It is safe for concurrent use.
type Local struct {
	catalog  *grains.Catalog
	store    *persistence.Store
	settings Settings
	floor    Floor
	fields   map[string]*fields.Kind
	// Unrecorded are the kinds whose fields are too many to record.
	Unrecorded []string

	active      atomic.Pointer[placement.Versions]
	differences atomic.Pointer[differences] // from active
	missing     atomic.Pointer[[]actors.Lack]

	mu        sync.Mutex        // also serializes the changes of active
	journaled map[string]uint32 // the newest version of each kind in any journal
	stranded  map[string]bool   // the kinds with grains that this binary lacks
}

// NewLocal returns versions that are valid after [Local.Open].
func NewLocal(catalog *grains.Catalog, store *persistence.Store, settings Settings) (*Local, error) {
	l := &Local{catalog: catalog, store: store, settings: settings, journaled: map[string]uint32{},
		stranded: map[string]bool{}, floor: FloorOf(catalog)}
	l.fields, l.Unrecorded = collectFields(catalog)
	l.active.Store(new(l.Supported()))
	l.differences.Store(&noDifferences)
	l.missing.Store(new([]actors.Lack))
	if store.Identity().BootEpoch == 1 { // without versions, a new directory would pass for one below the floor
		return l, l.setActive(l.Supported())
	}
	return l, nil
}

// Floor implements [actors.Guard].
func (l *Local) Floor(kind string) uint32 { return l.floor[kind] }

// Supported returns the newest versions in this binary, and its fields.
func (l *Local) Supported() placement.Versions {
	out := placement.Versions{Cluster: clusterversion.Latest, Kinds: map[string]uint32{}}
	for _, kind := range l.catalog.Kinds() {
		out.Kinds[kind.Name] = kind.Version
	}
	for kind, k := range l.fields {
		for _, field := range k.Encoded() {
			out.Kinds[fieldKey(kind, field)] = fieldActive
		}
	}
	return out
}

// Observe notes the kinds and versions that a shard's journal has used.
func (l *Local) Observe(index *persistence.Index) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, kind := range index.Logic.Kinds() {
		for _, era := range index.Logic.Eras(kind) {
			l.journaled[kind] = max(l.journaled[kind], era.Version)
		}
	}
	l.observeGrains(index)
}

// Open activates the versions of this binary, unless the upgrade to it is held. It must be called after every shard
// was observed, and before any leads. It refuses a binary that would misread the stored fields of a kind.
func (l *Local) Open(standalone bool) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	id, previous := l.store.Identity(), l.Supported()
	err := l.conflict(id.Kinds)
	if err != nil {
		return err
	}
	err = l.remember(l.earlierKinds(id), nil)
	if err != nil {
		return err
	}
	switch {
	case id.Active != nil:
		previous = placement.Versions(*id.Active)
	case id.Restored && l.settings.Hold:
		previous = l.restoredVersions(id.Kinds)
	}
	if l.settings.Hold && len(l.newerThan(previous)) > 0 {
		previous.Held = true
	}
	next := l.Supported()
	if previous.Held {
		next = previous
	}
	if !standalone { // the cluster has yet to activate its kinds and fields
		return l.setActive(next)
	}
	return l.record(next)
}

// restoredVersions infers the versions of a backup, which records only its kinds and their fields. It needs l.mu.
func (l *Local) restoredVersions(recorded map[string][]string) placement.Versions {
	v := placement.Versions{Cluster: clusterversion.Floor, Kinds: map[string]uint32{}}
	for _, kind := range l.catalog.Kinds() {
		known, ok := recorded[kind.Name]
		if ok {
			v.Kinds[kind.Name] = l.inferred(kind)
		}
		for _, field := range known {
			v.Kinds[fieldKey(kind.Name, field)] = fieldActive
		}
	}
	supported := l.Supported().Kinds
	maps.DeleteFunc(v.Kinds, func(name string, _ uint32) bool { return supported[name] == 0 }) // removed fields
	return v
}

// inferred returns the version of a kind to run if none is recorded: the oldest that is neither below the floor nor
// below any in the journals. It needs l.mu.
func (l *Local) inferred(kind *grains.Definition) uint32 {
	return kind.AtLeast(max(l.floor[kind.Name], l.journaled[kind.Name])).Version
}

// earlierKinds returns the kinds that ran before this start. After the restore of a backup that does not record
// them, only the journals show them.
func (l *Local) earlierKinds(id persistence.Identity) []string {
	switch {
	case id.Active != nil:
		return kindsOf(placement.Versions(*id.Active))
	case id.Restored && id.Kinds == nil:
		return slices.Collect(maps.Keys(l.journaled))
	}
	return nil
}

// record stores versions that are in force. It needs l.mu.
func (l *Local) record(v placement.Versions) error {
	err := l.remember(kindsOf(v), fieldsOf(v, fieldActive))
	if err != nil {
		return err
	}
	return l.setActive(v)
}

func (l *Local) setActive(v placement.Versions) error {
	err := l.store.SetActiveVersions(persistence.Versions(v))
	if err != nil {
		return fmt.Errorf("cannot record the active versions: %w", err)
	}
	l.active.Store(&v)
	l.differences.Store(l.compare(v))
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
	if v.Cluster < clusterversion.Latest {
		names = append(names, fmt.Sprintf("cluster version %d", clusterversion.Latest))
	}
	for _, kind := range l.catalog.Kinds() {
		if v.Kinds[kind.Name] < kind.Version {
			names = append(names, fmt.Sprintf("%s version %d", kind.Name, kind.Version))
		}
	}
	return append(names, l.compare(v).inactive()...)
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
