// Package capability names the features of apps that must wait until every node of a cluster has them.
//
// Invariant: an inactive capability never falls back on a wrong result, because an upgrade may be held for days.
package capability

import (
	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/gateway/answer"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/kinds/app"
	"github.com/granary-dev/granary/internal/kinds/review"
)

// Capability is available once a version of a kind is active, which shows that all nodes run the release that added it.
// The table's literals have no keys, so an entry without a fallback does not compile.
type Capability struct {
	kind          string
	version       uint32
	whileInactive fallback
}

// fallback is what happens to work that needs an inactive capability.
type fallback uint8

const (
	// slower work has the same result, but takes more time or space.
	slower fallback = 1 << iota
	// refused work fails with a [Refusal] before it has any effect.
	refused
	// waits means that the app's status shows the work as blocked, and that it completes after the activation.
	waits
	// flagged work goes on, and its response names what it lacks.
	flagged
	// omitted means that the work goes on without an additional record, which the previous release lacks too.
	omitted
)

// Capabilities of release 0.4.0.
var (
	CaseOwners     = Capability{app.EntityKind, 2, slower}  // leaders can name the owners of cases
	Forgetting     = Capability{app.EntityKind, 2, refused} // an erased owner's values leave other entities
	ImportedLabels = Capability{app.EntityKind, 2, omitted} // a label says whether it came with history
	KeyGenerations = Capability{app.EntityKind, 2, refused} // an entity whose key changes gets new grains
	LenientValues  = Capability{app.EntityKind, 2, refused} // events may use the forms that plan.Event.CheckPlain refuses
	LiveEvents     = Capability{app.EntityKind, 2, omitted} // an event says whether it is live
	Prefetch       = Capability{app.EntityKind, 2, slower}  // history may try prechecks and prefetches
	NamedLists     = Capability{app.ListsKind, 2, refused}

	// Verdicts have notes, which are refused, and are published, which is omitted.
	Verdicts = Capability{review.KindName, 2, refused | omitted}
)

// Capabilities of release 0.5.0.
var (
	AnalystRole     = Capability{app.EntityKind, 3, refused}
	ApplyMessages   = Capability{app.EntityKind, 3, refused}  // a version may have a message
	Experiments     = Capability{app.EntityKind, 3, refused}  // an edit of a ranking's lists starts a new experiment
	HoldoutSalt     = Capability{app.EntityKind, 3, refused}  // senders cannot predict a new holdout
	RankPaging      = Capability{app.EntityKind, 3, refused}  // the positions of a list start after its offset
	ReviewIndex     = Capability{app.EntityKind, 3, slower}   // leaders sort and total the review queue
	TableDates      = Capability{app.EntityKind, 3, refused}  // the oldest SQL table keeps a contested name
	BackfillCutoffs = Capability{app.BackfillKind, 2, slower} // a backfill skips events that no window reaches
	KeptTrainings   = Capability{app.LearnerKind, 2, refused} // trainings can be pinned and accepted
	LongerBlocks    = Capability{app.ListsKind, 3, refused}   // a block is shortened only on request

	// Retraction also stores import ids and the origins of labels. An import is flagged as impossible to undo.
	Retraction = Capability{app.EntityKind, 3, refused | flagged}
)

// Capabilities of release 0.6.0.
var (
	ColumnCopies  = Capability{app.EntityKind, 4, slower}    // every node deletes a segment's columnar copy with it
	DisplayNames  = Capability{app.RegistryKind, 2, omitted} // verdicts and versions store the name of their author
	Feeds         = Capability{app.SourcesKind, 1, omitted}  // imports of catalogues are recorded
	LabelMatches  = Capability{app.EntityKind, 4, slower}    // leaders can name the cases that have no event
	Lineage       = Capability{app.RegistryKind, 2, refused} // grains, owners and blocks follow an edited entity
	Merchandising = Capability{app.CaseKind, 3, refused}     // rankings have allocations
	Rebuilds      = Capability{app.CaseKind, 3, refused}     // a case repeats its labels for a rebuild
	RowLabels     = Capability{app.EntityKind, 4, slower}    // an imported row's record can hold its false labels

	// HistoryOrder computes the features of events that came out of order again. Such history is refused, and a late
	// live decision flags its features as incomplete.
	HistoryOrder = Capability{app.OrderKind, 1, refused | flagged}
	// Retraining gives examples their new inputs. An edit of a model's inputs is refused, or waits if an older node took
	// it. A model that takes all inputs omits a new one, which the apply flags.
	Retraining = Capability{app.LearnerKind, 3, refused | waits | flagged}
	// TieOrder orders a backfill's samples of equal times. A new first or last is refused, or waits as for Retraining.
	TieOrder = Capability{app.EntityKind, 4, refused | waits}
)

// Capabilities of release 0.7.0.
var (
	ErasedRetractions = Capability{app.DeletionsKind, 2, refused} // a retraction outlives its owner
	EventTime         = Capability{app.EntityKind, 5, refused}    // events have the time of their message
	KeptEvents        = Capability{app.DeletionsKind, 2, omitted} // a repeated deletion lists the same labels
	LabelPaths        = Capability{app.RegistryKind, 3, refused}  // a label whose paths change is backfilled
	MessageIDs        = Capability{app.EntityKind, 5, omitted}    // an id in a header such as svix-id is stored
	Remnants          = Capability{app.CaseKind, 4, refused}      // labels still adjust an erased owner's recent events
	ReviewAmounts     = Capability{app.CaseKind, 4, slower}       // leaders sort the review queue by major units
)

// SubscribedFeatures lets a subscription to decisions ask for their features. It is of release 0.8.0.
var SubscribedFeatures = Capability{app.RegistryKind, 4, refused}

// Capabilities of timers in release 0.8.0.
var (
	FormerTimers = Capability{app.RegistryKind, 4, omitted}   // a rollback restores the pending timers
	TimerIDs     = Capability{app.TimerKind, 2, omitted}      // a restore keeps the message ids of timers' decisions
	TimerNotes   = Capability{app.TimerQueueKind, 2, omitted} // timers wait for imports, and unstarted ones are counted
)

// Dismissals close a review case without a label. They are of release 0.8.0.
var Dismissals = Capability{app.EntityKind, 6, refused}

// RedefinedReviews follow the labels of a backfill. They are of release 0.8.0.
var RedefinedReviews = Capability{app.CaseKind, 5, omitted}

// Capabilities of feeds, of release 0.8.0.
var (
	FeedSilence = Capability{app.EntityKind, 6, refused} // a subscription states how long its publishers may pause
	TimerMarks  = Capability{app.EntityKind, 6, omitted} // a decision names the timers that it may have missed
)

// Remedy says how to activate a capability.
const Remedy = "finish the upgrade first, with granary upgrade finalize if it is held"

// ActiveIn reports whether every node of a cluster has the capability.
func (c Capability) ActiveIn(catalog *grains.Catalog) bool {
	kind, ok := catalog.Kind(c.kind)
	return ok && catalog.ActiveVersion(kind) >= c.version
}

// Refusal returns UPGRADE_PENDING for some work, such as "renaming the entity card".
func Refusal(work string) error {
	return &answer.Refusal{Code: codes.FailedPrecondition, Reason: answer.UpgradePending,
		Message: work + " is not possible during the upgrade; " + Remedy}
}
