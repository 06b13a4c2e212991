package versions

import (
	"maps"
	"strings"

	"github.com/granary-dev/granary/cluster/placement"
	"github.com/granary-dev/granary/internal/base/clusterversion"
	"github.com/granary-dev/granary/persistence"
)

// unrecordedRelease is the last release whose data directories do not record the active versions.
const unrecordedRelease = "0.5.0"

// unrecordedFormat is the store format that it introduced.
const unrecordedFormat = 5

// unrecordedKinds are the built-in kinds of that release, so they never change. A journal shows only those that ran.
var unrecordedKinds = map[string]uint32{
	"account": 5, "demand": 2, "feed": 1, "heartbeat": 1, "inbox": 1, "instrument": 1, "job": 1, "lane": 1,
	"merchant": 3, "monitor": 2, "portfolio": 1, "probe": 1, "product": 2, "shipment": 1, "user": 3,

	"granary.app": 1, "granary.apps": 1, "granary.auth": 1, "granary.backfill": 2, "granary.broker": 1,
	"granary.case": 2, "granary.combiner": 1, "granary.deletions": 1, "granary.entity": 3, "granary.faults": 1,
	"granary.import": 2, "granary.learner": 2, "granary.listpart": 1, "granary.lists": 3, "granary.model": 1,
	"granary.monitor": 2, "granary.policy": 3, "granary.producer": 2, "granary.retention": 2, "granary.review": 2,
	"granary.scorer": 2, "granary.subscription": 2, "granary.tally": 2, "granary.top-sellers": 1, "granary.topic": 1,
	"granary.trainer": 2, "granary.trending": 1, "granary.view": 1, "granary.views": 1,
}

// unrecordedVersions returns what that release ran. A user's kind without records stays inactive, as it may be new.
func unrecordedVersions(journaled map[string]uint32) placement.Versions {
	kinds := maps.Clone(journaled)
	for name, version := range unrecordedKinds {
		if isReserved(name) || journaled[name] == 0 {
			kinds[name] = version
		}
	}
	return placement.Versions{Cluster: clusterversion.HeadSnapshots, Kinds: kinds}
}

// predatesUnrecorded reports whether an earlier release was the last to write a store.
func predatesUnrecorded(id persistence.Identity, journaled map[string]uint32) bool {
	for name, version := range journaled {
		if id.Format < unrecordedFormat && isReserved(name) && version < unrecordedKinds[name] {
			return true
		}
	}
	return false
}

// followsUnrecorded reports whether a later release has written the journals, as after a restore.
func followsUnrecorded(journaled map[string]uint32) bool {
	for name, version := range journaled {
		if isReserved(name) && version > unrecordedKinds[name] {
			return true
		}
	}
	return false
}

// isReserved is false for the names that a user's kind may have in place of a built-in one.
func isReserved(kind string) bool { return strings.HasPrefix(kind, "granary.") }
