package scan

import (
	"slices"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/granary-dev/granary/internal/base/pbwire"
)

// The path from the value of an app's event to its decision.
const judgmentField, decisionField = 8, 1

// projectValue appends what ValueFields and DecisionFields keep of a value. Malformed data stays.
func (r *Request) projectValue(dst, value []byte) []byte {
	for len(value) > 0 {
		number, _, n := protowire.ConsumeField(value)
		switch {
		case n < 0:
			return append(dst, value...)
		case !slices.Contains(r.ValueFields, int32(number)):
		case number == judgmentField && len(r.DecisionFields) > 0:
			dst = r.projectJudgment(dst, pbwire.Bytes(value[:n], judgmentField))
		default:
			dst = append(dst, value[:n]...)
		}
		value = value[n:]
	}
	return dst
}

func (r *Request) projectJudgment(dst, judgment []byte) []byte {
	decision := appendFields(make([]byte, 0, 256), pbwire.Bytes(judgment, decisionField), r.DecisionFields)
	dst = protowire.AppendTag(dst, judgmentField, protowire.BytesType)
	dst = protowire.AppendVarint(dst, uint64(protowire.SizeTag(decisionField)+protowire.SizeBytes(len(decision))))
	dst = protowire.AppendTag(dst, decisionField, protowire.BytesType)
	return protowire.AppendBytes(dst, decision)
}
