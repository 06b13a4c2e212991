package faultcount

import (
	"bytes"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/granary-dev/granary/grains/app/wire"
	"github.com/granary-dev/granary/internal/pbwire"
)

// Numbers of fields.
const (
	anyTypeURL      = 1
	anyValue        = 2
	storedJudgment  = 1
	decisionVersion = 4
	decisionScores  = 5
	decisionFailed  = 9
	scoreValue      = 2
)

// decision is an encoded granary.app.v1.Decision. Decoding it would cost a stream some 20 allocations per event.
type decision []byte

// decisionIn takes a granary.entity.v1.Stored or Routing in an Any.
func decisionIn(reply []byte) decision {
	value := pbwire.Bytes(reply, anyValue)
	if bytes.HasSuffix(pbwire.Bytes(reply, anyTypeURL), []byte(".Routing")) {
		return wire.Decision(value)
	}
	return pbwire.Bytes(pbwire.Bytes(value, storedJudgment), wire.JudgmentDecision)
}

func (d decision) version() uint32 {
	encoded, _ := nextField(d, decisionVersion)
	version, _ := protowire.ConsumeVarint(encoded)
	return uint32(version)
}

// unscored returns a bit for each model without a score.
func (d decision) unscored() (models uint64) {
	score, rest := nextField(d, decisionScores)
	for i := 0; score != nil; i++ {
		value, _ := nextField(score, scoreValue)
		if value == nil {
			models |= 1 << i
		}
		score, rest = nextField(rest, decisionScores)
	}
	return models
}

// nextField returns the first value of a field, without its length, and the data after it. Both are nil without one.
func nextField(data []byte, wanted protowire.Number) (value, rest []byte) {
	for len(data) > 0 {
		number, wireType, size := protowire.ConsumeField(data)
		if size < 0 {
			break
		}
		if number != wanted {
			data = data[size:]
			continue
		}
		value = data[protowire.SizeTag(number):size]
		if wireType == protowire.BytesType {
			value, _ = protowire.ConsumeBytes(value)
		}
		return value, data[size:]
	}
	return nil, nil
}
