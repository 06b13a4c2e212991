// Package wire reads single fields of an app's stored events without allocating, and has the rules that say what a
// record is. It does not use the generated types, which would link gRPC into the store. Package eventlog decodes whole
// events.
package wire

// OwnerKind is the kind whose records have decisions.
const OwnerKind = "granary.entity"

// The messages that hold events. A Recheck is a further turn of an event, and decides if the first could not. These
// names and OwnerKind are part of the format of segments.
const (
	EventMessage   = "granary.entity.v1.Event"
	RecheckMessage = "granary.entity.v1.Recheck"
)

// Field numbers, each named after its message and its field.
const (
	EventType          = 1
	EventJSON          = 2
	EventHistory       = 3
	EventMark          = 4
	EventRanked        = 6
	EventTime          = 11
	EventRedacted      = 30
	RecheckEvent       = 1
	RecheckArrived     = 3
	RoutingApplied     = 1
	RoutingTime        = 2
	RoutingProvisional = 3
	RoutingJudgment    = 8
	RoutingID          = 9
	RoutingUndecided   = 12
	RoutingRowLabels   = 21
	JudgmentDecision   = 1
	JudgmentValues     = 2
	DecisionID         = 1

	decisionScores = 5
	rankedRanking  = 1
	rowLabelName   = 2
	scoreModel     = 1
	scoreValue     = 2
)
