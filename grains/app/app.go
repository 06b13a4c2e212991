// Package app has what all kinds of an app share: their names, the addresses of their grains, and their streams.
// It imports none of those kinds, so any package can use it to recognize an app's records.
//
// An event is journaled by its owner, one of the entities that it reaches. That turn reads the app's version, decides,
// and sends samples to the other entities. The event's case then keeps the decision, and passes its labels on.
//
// # Kinds
//
// Each kind has a package under kinds, which lists them all. The services in apps publish to them and read them.
//
//	package       job                                       sends to
//	registrykind  an app's versions; the list of apps       backfills, trainers
//	entitykind    events, features, decisions; combiners    entities, cases, tallies, timers, actors, the registry
//	casekind      joins an event with its labels            its owner, trainers, tallies, reviews, its aliases
//	trainerkind   trains a label's models, and serves them
//	listkind      block, allow and named lists
//	tallykind     counts decisions and labels
//	timerkind     a key's timers; queues of the due ones
//	actorkind     scripted actors, outlets and outboxes     actors
//	backfillkind  the progress of a backfill                entities, cases, the registry
//	deletionkind  which keys were deleted
//	erasurekind   the erasures that have not finished
//	orderkind     which history was loaded out of order
//	sourcekind    the secrets and counts of sources
//	faultkind     rates of refused events and failed rules
//
// # Libraries
//
// The other packages define no kind.
//
//	spec, schema, warning        parse an app file, describe its keys, and find the harms of an edit
//	limits                       refuses a limit that cannot hold
//	plan                         compiles a version into what turns execute
//	aggregate                    the series from which features are computed
//	eval                         evaluates features and labels, in turns and in backtests
//	ranking, rollout             rank items; decide which trained model goes live
//	table, tally, timer, faults  the states of lists, tallies, timers and faults
//	script, document, actorjson  run Starlark; actors' values, and their JSON
//	wire, decided                read stored events, and derive the stream of decisions from them
package app

import (
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains/app/decided"
	"github.com/granary-dev/granary/grains/runtime/rerun"
	"github.com/granary-dev/granary/grains/system/review"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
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
	// ErasureKind has the keys APP/ID, and ErasuresKind one grain that lists them.
	ErasureKind  = "granary.erasure"
	ErasuresKind = "granary.erasures"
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
	// ActorKind has the keys APP/ACTOR/KEY.
	ActorKind = rerun.ActorKind
	// OutletKind has the keys APP/N.
	OutletKind = "granary.outlet"
	// OutboxKind has the keys APP/LANE/ID.
	OutboxKind = "granary.outbox"

	// DecisionStream has the decisions of all apps.
	DecisionStream = decided.Stream
	// LabelStream has the verdicts and labels of all apps.
	LabelStream = review.LabelStream
	// ActorStream has the messages of all apps' actors. The outlets publish them.
	ActorStream = "app.actors"

	// IndexGrain, with the key IndexKey, is the only grain of IndexKind.
	IndexGrain = IndexKind + "/" + IndexKey
	IndexKey   = "all"
	// ErasuresGrain is the only grain of ErasuresKind.
	ErasuresGrain = ErasuresKind + "/" + IndexKey
)

const (
	// MaxAge is how old a node's copy of an app may be.
	MaxAge = time.Second
	// MaxWaited is how long an event may wait after its copy was taken. Beyond that, its turn is provisional.
	MaxWaited = 2 * time.Second
	// Fence is the time after an Apply's commit from which every turn knows the version, or is provisional.
	Fence = MaxAge + MaxWaited
)

// HoldsUserData reports whether a kind has the keys APP/TYPE/KEY, whose grains clients may read but not publish to.
func HoldsUserData(kind string) bool { return kind == EntityKind || kind == ActorKind }

// Streams are shared by all apps. The keys of the grains that publish to them start with APP/.
var Streams = []string{DecisionStream, LabelStream, ActorStream}

// IsStream reports whether a name is one of [Streams].
func IsStream(name string) bool { return slices.Contains(Streams, name) }

// BookkeepingKinds are those whose old history is not needed. It is large or copies keys, so it expires soon.
var BookkeepingKinds = []string{CombinerKind, BackfillKind, TallyKind, LearnerKind, ModelKind, FaultsKind, OrderKind,
	SourcesKind, TimerKind, TimerQueueKind, OutletKind, OutboxKind, ErasuresKind}

// BoundedStateBytes covers the kinds that limit their own states. Only a sample of very wide events exceeds it.
const BoundedStateBytes = 16 << 20

// Full names of the messages in an entity's records.
var (
	EventType        = string(proto.MessageName(&pb.Event{}))
	RecheckType      = string(proto.MessageName(&pb.Recheck{}))
	UpdateType       = string(proto.MessageName(&pb.Update{}))
	CombinedType     = string(proto.MessageName(&pb.Combined{}))
	RetractEventType = string(proto.MessageName(&pb.RetractEvent{}))
)
