package columns

import (
	"errors"

	"google.golang.org/protobuf/encoding/protowire"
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

// The fields of an Event, a Routing and a Judgment that a copy takes apart.
const (
	typeField, jsonField       protowire.Number = 1, 2
	judgmentField              protowire.Number = 8
	decisionField, valuesField protowire.Number = 1, 2
)

// routingFields are those that a copy has: applied, time, provisional, judgment, id, undecided and row_labels.
var routingFields = []int32{1, 2, 3, int32(judgmentField), 9, 12, 21}
