package versions

import (
	"fmt"
	"maps"

	"github.com/granary-dev/granary/cluster/placement"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/runtime/fields"
	"github.com/granary-dev/granary/internal/clusterversion"
	"github.com/granary-dev/granary/persistence"
)

// FloorRelease is the previous release: the oldest whose nodes may run beside this one, and whose versions it can hold.
const FloorRelease = "0.9.0"

// floorKinds are the versions of the built-in kinds in [FloorRelease].
var floorKinds = map[string]uint32{
	"account": 8, "demand": 2, "feed": 1, "heartbeat": 1, "inbox": 1, "instrument": 1, "job": 1, "lane": 1,
	"merchant": 3, "monitor": 2, "portfolio": 1, "probe": 1, "product": 2, "shipment": 1, "user": 3,

	"granary.actor": 2, "granary.app": 5, "granary.apps": 1, "granary.auth": 1, "granary.backfill": 2,
	"granary.broker": 1, "granary.case": 6, "granary.combiner": 1, "granary.deletions": 2, "granary.entity": 7,
	"granary.erasure": 1, "granary.erasures": 1, "granary.faults": 1, "granary.import": 2, "granary.learner": 5,
	"granary.listpart": 1, "granary.lists": 4, "granary.model": 1, "granary.monitor": 2, "granary.order": 1,
	"granary.outbox": 2, "granary.outlet": 2, "granary.policy": 3, "granary.producer": 2, "granary.retention": 3,
	"granary.review": 3, "granary.scorer": 2, "granary.sources": 1, "granary.subscription": 6, "granary.tally": 3,
	"granary.timer": 2, "granary.timerqueue": 2, "granary.top-sellers": 1, "granary.topic": 1, "granary.trainer": 3,
	"granary.trending": 1, "granary.view": 1, "granary.views": 1,
}

// floorMarker is a kind that [FloorRelease] has added. Backups record kinds but no versions, so it shows their release.
const floorMarker = "granary.erasure"

// Floor has the oldest version of each built-in kind that may run new turns.
//
// This binary reads every earlier format and replays every earlier version, but it writes only those of [FloorRelease]
// and later. If the recorded versions are below the floor, a node therefore takes the floor as active from its start,
// without waiting for the meta group, and its shards migrate as after any activation. That is safe only if no node
// will run an older binary on the data again. So such data cannot be held ([Floor.CheckHold]), and its cluster must be
// upgraded with all nodes stopped ([Tracker.BelowFloor]). The versions of users' kinds have no floor.
type Floor map[string]uint32

// FloorOf returns the floor of a binary. It leaves out a user's kind that has the name of a built-in one.
func FloorOf(catalog *grains.Catalog) Floor {
	f := Floor{}
	for _, kind := range catalog.Kinds() {
		version := floorKinds[kind.Name]
		if version != 0 && kind.AtLeast(version).Version == version && fields.Of(kind) == nil {
			f[kind.Name] = version
		}
	}
	return f
}

// exceeds reports whether a release before [FloorRelease] has activated v. A kind that v lacks does not show that,
// because a binary need not have every built-in kind.
func (f Floor) exceeds(v placement.Versions) bool {
	for kind, version := range f {
		if v.Kinds[kind] != 0 && v.Kinds[kind] < version {
			return true
		}
	}
	return v.Cluster < clusterversion.Floor
}

// raise returns the versions that are in force if v is recorded.
func (f Floor) raise(v placement.Versions) placement.Versions {
	if !f.exceeds(v) {
		return v
	}
	kinds := map[string]uint32{}
	maps.Copy(kinds, v.Kinds)
	for kind, version := range f {
		kinds[kind] = max(kinds[kind], version)
	}
	return placement.Versions{Cluster: max(v.Cluster, clusterversion.Floor), Kinds: kinds, Held: v.Held}
}

// exceedsDirectory is [Floor.exceeds] for a data directory.
func (f Floor) exceedsDirectory(id persistence.Identity) bool {
	switch {
	case id.Active != nil:
		return f.exceeds(placement.Versions(*id.Active))
	case id.Restored:
		_, marked := id.Kinds[floorMarker]
		return id.Kinds == nil || f[floorMarker] != 0 && !marked // backups before 0.8.0 record no kinds
	}
	return id.NodeID != 0 // releases up to 0.5.0 record no versions; a node without an id has no data
}

// CheckHold refuses a directory below the floor if it records a hold, or if hold_upgrade asks for one.
func (f Floor) CheckHold(id persistence.Identity, requested bool) error {
	switch {
	case !f.exceedsDirectory(id):
	case id.Active != nil && id.Active.Held:
		return fmt.Errorf("it holds the versions of a release before %s, which this binary cannot keep, so no data was "+
			"changed: start the previous binary, run granary upgrade finalize, and then upgrade again", FloorRelease)
	case requested:
		return fmt.Errorf("cannot hold an upgrade from a release before %s, so no data was changed: stop all nodes, "+
			"copy their data directories to keep a way back, and start them without hold_upgrade", FloorRelease)
	}
	return nil
}
