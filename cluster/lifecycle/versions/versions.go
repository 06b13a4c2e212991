// Package versions tracks which cluster version and kind versions are active, and holds an upgrade.
package versions

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/cluster/network/peer"
	"github.com/granary-dev/granary/cluster/network/transport"
	"github.com/granary-dev/granary/cluster/placement"
	"github.com/granary-dev/granary/cluster/placement/directory"
	"github.com/granary-dev/granary/internal/clusterversion"
	metav1 "github.com/granary-dev/granary/proto/granary/meta/v1"
)

// Tracker is safe for concurrent use.
type Tracker struct {
	local *Local
	dir   *directory.Directory
	net   *peer.Network

	differences atomic.Pointer[differences]

	mu      sync.Mutex
	reports map[uint64]report // by node, on the meta leader
}

type report struct {
	supported placement.Versions
	epoch     uint64
	at        time.Time
}

// New returns the tracker of a cluster member.
func New(local *Local, dir *directory.Directory, network *peer.Network) *Tracker {
	return &Tracker{local: local, dir: dir, net: network, reports: map[uint64]report{}}
}

// Supported returns the newest versions in this binary.
func (v *Tracker) Supported() placement.Versions { return v.local.Supported() }

// Cluster returns the version that every member supports.
func (v *Tracker) Cluster() uint32 {
	if t := v.dir.Placement(); t != nil {
		return max(t.Active.Cluster, clusterversion.Floor)
	}
	return clusterversion.Floor
}

// Kind returns the version of a kind that the cluster runs, or 0 if some member lacks the kind.
func (v *Tracker) Kind(name string) uint32 {
	kind, _ := v.local.catalog.Kind(name)
	switch t := v.dir.Placement(); {
	case t != nil && v.activatesAtOnce(t):
		return kind.Version
	case t != nil && t.Active.Cluster != 0:
		return v.compareWith(t).active.Kinds[name]
	}
	v.local.mu.Lock()
	defer v.local.mu.Unlock()
	return v.local.inferred(kind)
}

// BelowFloor reports whether the meta group has versions below the [Floor]. A starting node's table may be outdated,
// so until it is current, the data directory must confirm that.
func (v *Tracker) BelowFloor() bool {
	t, floor := v.dir.Placement(), v.local.floor
	return t != nil && floor.exceeds(t.Active) && (v.Current() || floor.exceedsDirectory(v.local.store.Identity()))
}

// Missing describes a kind, or an active version or field of one, that this binary lacks, or returns "".
func (v *Tracker) Missing() string {
	if missing := v.local.Missing(); len(missing) > 0 {
		return missing[0].String()
	}
	for _, kind := range v.local.catalog.Kinds() {
		version := v.Kind(kind.Name)
		if _, ok := kind.At(version); version != 0 && !ok {
			return fmt.Sprintf("the cluster runs version %d of kind %q, which is neither its Version nor in Earlier",
				version, kind.Name)
		}
	}
	return v.compare().lacking()
}

// Inactive lists the versions in this binary that the cluster has not activated.
func (v *Tracker) Inactive() []string {
	active := placement.Versions{Cluster: v.Cluster(), Kinds: map[string]uint32{}}
	for _, kind := range v.local.catalog.Kinds() {
		active.Kinds[kind.Name] = v.Kind(kind.Name)
	}
	return append(v.local.newerThan(active), v.compare().inactive()...)
}

// Check refuses a binary that cannot read what the cluster writes.
func Check(t *placement.Table, supported uint32) error {
	if supported >= t.Active.Cluster {
		return nil
	}
	return &transport.Refusal{Code: codes.FailedPrecondition, Reason: transport.OtherVersion,
		Message: fmt.Sprintf("the cluster version is %d and this binary supports up to %d: upgrade it",
			t.Active.Cluster, supported)}
}

// Record notes what a member has reported to the meta leader.
func (v *Tracker) Record(from transport.Hello, supported placement.Versions) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.reports[from.Node] = report{supported, from.Epoch, time.Now()}
}

// reported ignores old reports, because a stopped node may return with another binary.
func (v *Tracker) reported(n *placement.Node) placement.Versions {
	v.mu.Lock()
	defer v.mu.Unlock()
	if last := v.reports[n.ID]; last.epoch == n.Epoch && time.Since(last.at) < 2*directory.ReportInterval {
		return last.supported
	}
	return placement.Versions{}
}

// Activation returns the command that activates what every member supports, or nil.
func (v *Tracker) Activation() *metav1.Command {
	next := placement.NextVersions(v.dir.Placement(), v.reported)
	if next == nil {
		return nil
	}
	return &metav1.Command{What: &metav1.Command_SetVersions{SetVersions: next}, Why: fmt.Sprintf(
		"activate cluster version %d and the kind versions that every node has", next.Versions.Cluster)}
}
