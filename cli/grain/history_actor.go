package grain

import (
	"cmp"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/granary-dev/granary/cli"
	actorv1 "github.com/granary-dev/granary/proto/granary/actor/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

var (
	actorCallType    = string(proto.MessageName(&actorv1.Call{}))
	actorOutcomeType = string(proto.MessageName(&actorv1.Outcome{}))
)

// scriptOutcome returns how a script's method has ended, or "" for a record in which none has run. The engine counts
// such a record as applied even if the script has failed.
func scriptOutcome(r *granaryv1.HistoryRecord) (outcome, reason string) {
	if r.GetValue().GetType() != actorOutcomeType {
		return "", ""
	}
	fields := r.GetValue().GetPayload().GetFields()
	if status := fields["status"]; status != nil {
		return cli.EnumName(status.GetStringValue(), "STATUS_"), fields["reason"].GetStringValue()
	}
	return "applied", ""
}

// scriptCall returns a record of a scripted actor as in `deposit {"cents":5} → 5`, or "" for any other record.
func scriptCall(r *granaryv1.HistoryRecord) string {
	if r.GetType() != actorCallType && r.GetValue().GetType() != actorOutcomeType {
		return ""
	}
	event, outcome := r.GetPayload().GetFields(), r.GetValue().GetPayload().GetFields()
	method, args := cmp.Or(event["method"], outcome["method"]), event["args"]
	if method == nil {
		return ""
	}
	if args == nil { // the event is the result of another actor
		args = structpb.NewStructValue(&structpb.Struct{Fields: map[string]*structpb.Value{
			"result": event["result"], "error": event["reason"]}})
	}
	call := method.GetStringValue() + " " + valueText(args)
	switch {
	case outcome["deferred"] != nil:
		return call + " → deferred"
	case outcome["result"] != nil:
		return call + " → " + valueText(outcome["result"])
	}
	return call
}

func valueText(v *structpb.Value) string {
	text, _ := cli.JSONText(v.AsInterface(), "") // AsInterface returns only values that JSON can hold
	return text
}
