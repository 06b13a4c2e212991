package intake

import (
	"errors"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/internal/pbwire"
)

// MaxValues is the most list elements and map entries in one batch. Each may take a hundred times its size in memory.
const MaxValues = 1 << 19

// TooManyValues refuses a request that would take too much memory to decode.
func TooManyValues(reason string, limit int) *answer.Refusal {
	return answer.Invalid(reason, "request", "has more than %d values in lists and objects; split it", limit)
}

// CheckPayloads refuses a batch whose protobuf payloads have too many values. It decodes none of them.
func (in *Intake) CheckPayloads(req *Request, limit int) *answer.Refusal {
	if req.Bytes <= 2*limit || checkBatch(req) != nil { // Take refuses such a batch first
		return nil
	}
	values := 0
	for _, e := range req.Events {
		kind, _, refusal := in.Grain("grain", e.GetGrain())
		if refusal != nil { // Take reports it
			continue
		}
		typ, refusal := in.eventType(kind, e.GetType())
		if refusal == nil {
			values += valuesIn(typ.Descriptor(), e.GetProtobuf())
		}
	}
	if values > limit {
		return TooManyValues(answer.TooManyEvents, limit)
	}
	return nil
}

// valuesIn assumes the worst of malformed data. What nests too deeply is never decoded.
func valuesIn(d protoreflect.MessageDescriptor, payload []byte) int {
	values, err := pbwire.CountValues(d, payload, MaxNesting+1)
	if err != nil && !errors.Is(err, pbwire.ErrTooDeep) {
		return len(payload) / 2
	}
	return values
}
