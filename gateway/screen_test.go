package gateway_test

import (
	"bytes"
	"runtime"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/granary-dev/granary/cluster/routing/intake"
	"github.com/granary-dev/granary/grains"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
)

const tooManyValues = intake.MaxValues + 1

// expectCheapRefusal counts the allocations of the whole process, so its tests do not run in parallel. Each request
// has about 1 MiB, which both sides copy a few times. Decoding it would take over 40 MiB.
func expectCheapRefusal(t *testing.T, name, reasons string, call func() failure) {
	t.Helper()
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f := call()
	runtime.ReadMemStats(&after)
	mib := (after.TotalAlloc - before.TotalAlloc) >> 20
	if f.reason == "" || !strings.Contains(reasons, f.reason) || mib > 24 {
		t.Errorf("%s: got %+v after allocating %d MiB, want %s", name, f, mib, reasons)
	}
}

func delimitedField(number protowire.Number, value []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(nil, number, protowire.BytesType), value)
}

// withLongList returns a message with too many empty elements in the first list or map that it can have, or nil.
func withLongList(d protoreflect.MessageDescriptor) []byte {
	for i := range d.Fields().Len() {
		switch f := d.Fields().Get(i); {
		case f.Cardinality() == protoreflect.Repeated:
			return bytes.Repeat(delimitedField(f.Number(), nil), tooManyValues)
		case f.Message() != nil:
			if inner := withLongList(f.Message()); inner != nil {
				return delimitedField(f.Number(), inner)
			}
		}
	}
	return nil
}

func encodedAs(data []byte) proto.Message {
	m := &emptypb.Empty{}
	m.ProtoReflect().SetUnknown(data)
	return m
}

func TestEveryMethodBoundsItsDecoding(t *testing.T) {
	const reasons = "REQUEST_TOO_LARGE TOO_MANY_EVENTS"
	c := startSecured(t).admin
	text := `{"add":[7` + strings.Repeat(",7", tooManyValues) + "]}"
	post := func(pattern, media, body string) {
		expectCheapRefusal(t, pattern+" "+media, reasons, func() failure { return c.fetch(pattern, media, body) })
	}
	rpcs, patterns := c.gateway.Registered()
	for _, path := range rpcs {
		name := protoreflect.FullName(strings.ReplaceAll(path[1:], "/", "."))
		method := orPanic(protoregistry.GlobalFiles.FindDescriptorByName(name)).(protoreflect.MethodDescriptor)
		data := withLongList(method.Input())
		if data == nil {
			continue
		}
		expectCheapRefusal(t, path, reasons, func() failure { return c.call(path, encodedAs(data)) })
		if !method.IsStreamingServer() {
			post(path, "application/json", text)
		}
	}
	edit := withLongList(new(appv1.EditListRequest).ProtoReflect().Descriptor())
	post(appv1.AppService_EditList_FullMethodName, "application/proto", string(edit))
	post(appv1.BacktestService_BacktestApp_FullMethodName, "application/json", text)
	c.expect("", applyApp, sourcesFile())
	for _, pattern := range patterns {
		switch {
		case strings.Contains(pattern, "/sources/"): // it reads no body for an unknown source
			post(sitePath, "application/json", strings.Replace(text, "add", "batch", 1))
		case strings.HasPrefix(pattern, "POST ") || pattern == "/v1/events":
			post(pattern, "application/cloudevents+json", text)
		}
	}
	post("/apps/a/events/e", "application/json", strings.Repeat("{}", tooManyValues))
	expectCheapRefusal(t, "form", "MALFORMED_REQUEST", func() failure {
		return c.fetch("/apps/a/entities/e", "", strings.Repeat("key&", tooManyValues/2))
	})
	expectCheapRefusal(t, "names in one text", reasons, func() failure {
		return c.fetch("/apps/a/entities/e", "", "features="+strings.Repeat(",", 100_000))
	})
}

func TestPayloadsAreCountedBeforeDecoding(t *testing.T) {
	ignore := func(*grains.Turn, *emptypb.Empty, *structpb.ListValue) error { return nil }
	kind := grains.Kind[*emptypb.Empty]{Name: "bag", Version: 1,
		Handlers: grains.Handlers[*emptypb.Empty]{grains.On(ignore)}}
	c := startSecured(t, kind.MustDefine()).admin
	half := &v1.Event{Grain: "bag/1", Type: "ListValue",
		Payload: &v1.Event_Protobuf{Protobuf: bytes.Repeat(delimitedField(1, nil), tooManyValues/2+1)}}
	expectCheapRefusal(t, "two events", "TOO_MANY_EVENTS", func() failure {
		return c.call(publishPath, &v1.PublishRequest{Events: []*v1.Event{half, half}})
	})
}

func TestRoleIsCheckedBeforeDecoding(t *testing.T) {
	const path, rows = appv1.AppService_ReplaceList_FullMethodName, intake.MaxValues - 10
	s := startSecured(t)
	c := s.admin.withToken(s.key("k", "admin:app/other"))
	data := append(bytes.Repeat(delimitedField(3, nil), rows), delimitedField(1, []byte("shop"))...)
	text := `{"rows":[7` + strings.Repeat(",7", rows) + "]"
	for name, call := range map[string]func() failure{
		"gRPC":          func() failure { return c.call(path, encodedAs(data)) },
		"Connect proto": func() failure { return c.fetch(path, "application/proto", string(data)) },
		"Connect JSON":  func() failure { return c.fetch(path, "application/json", text+`,"app":"shop"}`) },
		"route":         func() failure { return c.fetch("/apps/shop/lists/l/replace", "application/json", text+"}") },
	} {
		expectCheapRefusal(t, name, denied, call)
	}
	expectCheapRefusal(t, "outside apps", "TOO_MANY_EVENTS", func() failure {
		return c.fetch(publishPath, "application/json", `{"events":[{"json":`+text+"}}]}")
	})
	c.expect("UNKNOWN_APP", path, &appv1.ReplaceListRequest{App: "other", List: strings.Repeat("l", 64<<10)})
}
