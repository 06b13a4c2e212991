package intake

import (
	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/runtime/fields"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// misread finds a field that the client has encoded with another type, which the decoder has skipped.
func misread(e *actors.Event) *fault {
	if fields.BuiltIn(e.Type.Name) {
		return nil
	}
	err := fields.Misread(e.Message.ProtoReflect())
	if err != nil {
		return &fault{what: err.Error() + "; encode it with the node's definition of the message"}
	}
	return nil
}

// checkFields refuses an event with a field that some node lacks. A kind that ignores unknown JSON goes on discarding
// such a field, because its producers may have always sent it.
func (in *Intake) checkFields(e *granaryv1.Event, out *actors.Event) *answer.Refusal {
	rest, err := in.catalog.CheckEvent(out.Kind.Name, out.Type.Name, out.Payload)
	if err != nil && out.Kind.IgnoreUnknownJSON && e.GetJson() != nil {
		out.Payload = rest
		out.Message, err = out.Type.Decode(rest)
		if err == nil {
			_, err = in.catalog.CheckEvent(out.Kind.Name, out.Type.Name, rest)
		}
	}
	if err == nil {
		return nil
	}
	refusal := answer.InvalidCode(codes.FailedPrecondition, answer.LogicMissing, "payload", "%v", err)
	return refusal.With("kind", out.Kind.Name)
}
