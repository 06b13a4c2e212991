package columns

import (
	"errors"

	"github.com/granary-dev/granary/grains/app/wire"
)

const (
	magic       = "GCOL"
	format      = 1
	headerBytes = 20

	// A group ends with the entry that reaches either limit.
	groupRows  = 8192
	groupBytes = 2 << 20
	// maxRows exceeds the rows of any group.
	maxRows = 1 << 22
)

// ErrCorrupt is the cause of a read of a copy that must be written again.
var ErrCorrupt = errors.New("the columnar copy is corrupt")

// source is the part of a record that a column is from.
type source uint32

const (
	keySource source = iota + 1
	// payloadSource is the whole payload of a Recheck.
	payloadSource
	eventSource
	shapeSource
	memberSource
	routingSource
	// judgedSource has a byte for each record with a judgment.
	judgedSource
	decisionSource
	valueSource
)

// The vectors in the numbers of a table.
const (
	indexVector = iota
	ordinalVector
	lineageVector
	seqVector
	timeVector
	eventTimeVector
	typeVector
	numberVectors
)

// routingFields are those that a copy has.
var routingFields = []int32{wire.RoutingApplied, wire.RoutingTime, wire.RoutingProvisional, wire.RoutingJudgment,
	wire.RoutingID, wire.RoutingUndecided, wire.RoutingRowLabels}
