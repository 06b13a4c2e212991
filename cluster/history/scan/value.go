package scan

import (
	"slices"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/granary-dev/granary/grains/app/wire"
)

// projectValue appends what ValueFields and DecisionFields keep of a value. Malformed data stays.
func (r *Request) projectValue(dst, value []byte) []byte {
	for len(value) > 0 {
		number, _, n := protowire.ConsumeField(value)
		switch {
		case n < 0:
			return append(dst, value...)
		case !slices.Contains(r.ValueFields, int32(number)):
		case number == wire.RoutingJudgment && len(r.DecisionFields) > 0:
			dst = r.appendJudgment(dst, wire.Decision(value[:n]))
		default:
			dst = append(dst, value[:n]...)
		}
		value = value[n:]
	}
	return dst
}

func (r *Request) appendJudgment(dst, whole []byte) []byte {
	decision := appendFields(make([]byte, 0, 256), whole, r.DecisionFields)
	dst = protowire.AppendTag(dst, wire.RoutingJudgment, protowire.BytesType)
	dst = protowire.AppendVarint(dst, uint64(protowire.SizeTag(wire.JudgmentDecision)+protowire.SizeBytes(len(decision))))
	dst = protowire.AppendTag(dst, wire.JudgmentDecision, protowire.BytesType)
	return protowire.AppendBytes(dst, decision)
}
