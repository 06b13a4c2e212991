package replay

import (
	"encoding/base64"
	"strconv"
	"time"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/entry"
)

// render returns a message as JSON, with its bytes under "protobuf" if this binary cannot decode them.
func render(name string, data []byte) *structpb.Struct {
	t, err := protoregistry.GlobalTypes.FindMessageByURL(name)
	if err != nil {
		return texts("protobuf", base64.StdEncoding.EncodeToString(data))
	}
	m, value := t.New().Interface(), &structpb.Value{}
	var text []byte
	if err = proto.Unmarshal(data, m); err == nil {
		text, err = protojson.MarshalOptions{EmitDefaultValues: true}.Marshal(m)
	}
	switch {
	case err != nil || protojson.Unmarshal(text, value) != nil:
		return render("", data)
	case value.GetStructValue() == nil: // a well-known type
		return &structpb.Struct{Fields: map[string]*structpb.Value{"value": value}}
	case len(m.ProtoReflect().GetUnknown()) > 0:
		unknown := base64.StdEncoding.EncodeToString(m.ProtoReflect().GetUnknown())
		value.GetStructValue().Fields["(unknown fields)"] = structpb.NewStringValue(unknown)
	}
	return value.GetStructValue()
}

// texts makes an object of names and values. It leaves out empty values.
func texts(pairs ...string) *structpb.Struct {
	s := &structpb.Struct{Fields: map[string]*structpb.Value{}}
	for i := 0; i < len(pairs); i += 2 {
		if pairs[i+1] != "" {
			s.Fields[pairs[i]] = structpb.NewStringValue(pairs[i+1])
		}
	}
	return s
}

func renderOutcome(rejected bool, reason string) *structpb.Struct {
	if rejected {
		return texts("outcome", "rejected", "reason", reason)
	}
	return texts("outcome", "applied")
}

// renderEffect decodes the payload as the named message, because the recorded name may be a former one.
func renderEffect(e *entry.Effect, message string) *structpb.Struct {
	if e == nil {
		return nil
	}
	s := texts()
	set := func(name, value string) { s.Fields[name] = structpb.NewStringValue(value) }
	switch e.Type {
	case entry.Send:
		set("to", e.Kind+"/"+string(e.Key))
	case entry.Remind:
		set("due", time.UnixMicro(e.Due).UTC().Format(time.RFC3339Nano))
		if e.Every != 0 {
			set("every", (time.Duration(e.Every) * time.Microsecond).String())
		}
	case entry.Cancel:
		set("reminder", strconv.FormatUint(e.Timer, 10))
	case entry.Publish:
		if s = texts("key", string(e.Token)); e.Timer == grains.TombstoneMark {
			s.Fields["tombstone"] = structpb.NewBoolValue(true)
		}
	default:
	}
	if message != "" {
		s.Fields["payload"] = structpb.NewStructValue(render(message, e.Payload))
	}
	return s
}
