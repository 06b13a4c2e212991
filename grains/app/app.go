// Package app has the kinds that run apps: the registry of each app's versions, its entities, and their helpers.
//
// An event is journaled by its owner, one of the entities that it reaches. That turn reads the app's grain, journals
// what each entity takes from the event, and sends it to them. It also reads the other entities and the models, and
// decides. The event's case then keeps the decision, and passes its labels on to the entities and to a trainer.
//
// Invariant: an entity replays from its own records, without any version of its app.
package app

import (
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app/actor"
	"github.com/granary-dev/granary/grains/app/decided"
	"github.com/granary-dev/granary/grains/system/review"
)

// Names of the kinds.
const (
	// RegistryKind has a grain for each app, and IndexKind one that lists them.
	RegistryKind = "granary.app"
	IndexKind    = "granary.apps"
	// EntityKind has the keys APP/ENTITY/KEY.
	EntityKind = "granary.entity"
	// CombinerKind has the keys APP/N.
	CombinerKind = "granary.combiner"
	// BackfillKind has the keys APP/SINCE/PART.
	BackfillKind = "granary.backfill"
	// DeletionsKind has a grain for each app.
	DeletionsKind = "granary.deletions"
	// CaseKind has the keys APP/EVENT/ID.
	CaseKind = "granary.case"
	// LearnerKind has a grain for each label, and ModelKind one for each label and imported model.
	LearnerKind = "granary.learner"
	ModelKind   = "granary.model"
	// ListsKind has a grain for each app.
	ListsKind = "granary.lists"
	// ListPartKind has the keys APP/LIST/ID/N.
	ListPartKind = "granary.listpart"
	// TallyKind has the keys APP/N.
	TallyKind = "granary.tally"
	// FaultsKind has a grain for each app.
	FaultsKind = "granary.faults"
	// OrderKind has a grain for each app.
	OrderKind = "granary.order"
	// SourcesKind has the keys APP/N.
	SourcesKind = "granary.sources"
	// TimerKind has the keys APP/HASH, and TimerQueueKind the keys APP and APP/NAME.
	TimerKind      = "granary.timer"
	TimerQueueKind = "granary.timerqueue"

	// DecisionStream has the decisions of all apps.
	DecisionStream = decided.Stream
	// LabelStream has the verdicts and labels of all apps.
	LabelStream = review.LabelStream

	// IndexGrain, with the key IndexKey, is the only grain of IndexKind.
	IndexGrain = IndexKind + "/" + IndexKey
	IndexKey   = "all"
)

const (
	// MaxAge is how old a node's copy of an app may be.
	MaxAge = time.Second
	// maxWaited is how long an event may wait after its copy was taken. Beyond that, its turn is provisional.
	maxWaited = 2 * time.Second
	// Fence is the time after an Apply's commit from which every turn knows the version, or is provisional.
	Fence = MaxAge + maxWaited
)

// Kinds returns the kinds that apps need.
func Kinds() []*grains.Definition {
	own := []*grains.Definition{registry.MustDefine(), index.MustDefine(), entity.MustDefine(), combiner.MustDefine(),
		part.MustDefine(), deletions.MustDefine(), cases.MustDefine(), trainer.MustDefine(), models.MustDefine(),
		lists.MustDefine(), listParts.MustDefine(), tallies.MustDefine(), faultShares.MustDefine(), order.MustDefine(),
		sources.MustDefine(), timers.MustDefine(), timerQueues.MustDefine()}
	return append(own, ActorKinds(nil)...)
}

// Hidden reports whether a kind is one of [Kinds] that clients reach only through the app service.
func Hidden(kind string) bool {
	return kind == RegistryKind || kind == IndexKind || !HoldsUserData(kind) && slices.Contains(OwnedKinds(), kind)
}

// HoldsUserData reports whether a kind has the keys APP/TYPE/KEY, whose grains clients may read but not publish to.
func HoldsUserData(kind string) bool { return kind == EntityKind || kind == actor.Kind }

// Streams are shared by all apps. The keys of the grains that publish to them start with APP/.
var Streams = []string{DecisionStream, LabelStream, actor.Stream}

// IsStream reports whether a name is one of [Streams].
func IsStream(name string) bool { return slices.Contains(Streams, name) }

// RegistryGrain returns the grain of an app.
func RegistryGrain(app string) string { return RegistryKind + "/" + app }

// EntityGrain returns the grain with a key of [EntityKind].
func EntityGrain(key string) string { return EntityKind + "/" + key }

// KeyHash stands for an entity's grain key where the key itself must not be stored.
func KeyHash(key string) uint64 { return xxhash.Sum64String(key) }
