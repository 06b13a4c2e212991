package fields_test

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/types/known/structpb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app/kinds"
	"github.com/granary-dev/granary/grains/catalog"
	"github.com/granary-dev/granary/grains/runtime/fields"
	"github.com/granary-dev/granary/test/testkit/testkind"
)

func of(t testing.TB, messages string) *fields.Kind {
	return fields.Of(testkind.Purse{Messages: messages}.Define(t))
}

func expect(t *testing.T, what string, err error, want string) {
	t.Helper()
	if (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
		t.Errorf("%s: got %v, want %q", what, err, want)
	}
}

func TestConflict(t *testing.T) {
	for _, c := range []struct{ before, after, want string }{
		{"S { int64 a 1 } E {}", "S { double a 1 } E {}", "field 1 (a) of shop.S was stored as int64, but is double"},
		{"S { int64 a 1 } E {}", "T { sint64 a 1 } E {}", "stored as int64, but is sint64"},
		{"S {} E { double a 1 }", "S {} E { fixed64 a 1 }", "field 1 (a) of shop.E was stored as double"},
		{"S { int64 a 1 } E {}", "S { int32 a 1 } E {}", "but is int32"},
		{"S { bytes a 1 } E {}", "S { string a 1 } E {}", "but is string"},
		{"S { string a 1 } E {}", "S { E a 1 } E {}", "but is message shop.E"},
		{"S { repeated int64 a 1 } E {}", "S { int64 a 1 } E {}", "stored as repeated int64"},
		{"S { S next 1, N n 2 } E {} N { int64 a 1 }", "S { S next 1, M n 2 } E {} M { uint64 a 1 }", "of shop.N was"},
		{"S { int64 a 1 } E {}", "S { int64 a 2 } E {}", "field 1 (a) of shop.S has number 2 in this binary"},
		{"S { int64 a 1 } E {}", "S { reserved 1, double a 2 } E {}", "has number 2"},
		{"S { int64 a 1, int64 b 2 } E {}", "S { int64 b 1, int64 a 2 } E {}", "restore its number"},
		{"S { int64 a 1 } E {}", "S { int64 first 1, int64 a 2 } E {}", "has number 2"},
		{"S { C c 1 } E {} enum C { X 0, Y 1 }", "S { C c 1 } E {} enum C { X 0, Z 1, Y 2 }", "value 1 (Y) of shop.C"},
		{"S { int64 a 1, int64 b 2 } E {}", "S { one int64 a 1, one int64 b 2 } E {}", "is now in a oneof with b"},

		{"S { int64 a 1 } E { int64 a 1 }", "S { int64 a 1, double b 2 } E { int64 a 1, S s 2 }", ""},
		{"S { int64 a 1, int64 b 2 } E {}", "S { int64 a 1 } E {}", ""},
		{"S { N a 1 } E {} N { int64 b 1 }", "T { M c 1 } E {} M { int64 d 1 }", ""},
		{"S { int64 a 1 } E {}", "S { int64 old 1, double a 2 } E {}", ""},
		{"S { int32 a 1, uint32 b 2, string c 3 } E {}", "S { int64 a 1, uint64 b 2, bytes c 3 } E {}", ""},
		{"S { int64 a 1 } E {}", "S { one int64 a 1, one int64 b 2 } E {}", ""},
		{"S { one int64 a 1, one int64 b 2 } E {}", "S { one int64 a 1, one int64 b 2 } E {}", ""},
		{"S { C c 1 } E {} enum C { X 0 }", "S { D c 1 } E {} enum D { W 0, Y 1 }", ""},
	} {
		expect(t, c.before+" to "+c.after, of(t, c.after).Conflict(of(t, c.before).Encoded()), c.want)
	}
}

func TestConflictFollowsAnAlias(t *testing.T) {
	renamed := fields.Of(testkind.Purse{Messages: "S {} F { double a 1 }", Alias: "shop.E"}.Define(t))
	expect(t, "renamed", renamed.Conflict(of(t, "S {} E { int64 a 1 }").Encoded()), "--redefined-kinds=purse")
}

func TestConflictOfAJournaledValue(t *testing.T) {
	type state = *structpb.Value
	before := grains.OnRead(func(string, state) []grains.Lookup { return nil },
		func(*grains.Reader, state, state) (*wrapperspb.Int64Value, error) { return nil, nil },
		func(*grains.Turn, state, state, *wrapperspb.Int64Value) error { return nil })
	after := grains.OnRead(func(string, state) []grains.Lookup { return nil },
		func(*grains.Reader, state, state) (*wrapperspb.BoolValue, error) { return nil, nil },
		func(*grains.Turn, state, state, *wrapperspb.BoolValue) error { return nil })
	kind := func(h grains.Handler[state]) *fields.Kind {
		return fields.Of(grains.Kind[state]{Name: "k", Version: 1, Handlers: grains.Handlers[state]{h}}.MustDefine())
	}
	expect(t, "unchanged", kind(before).Conflict(kind(before).Encoded()), "")
	expect(t, "retyped", kind(after).Conflict(kind(before).Encoded()), "stored as int64, but is bool")
}

func TestRemovedFieldKeepsItsNumber(t *testing.T) {
	var recorded []string
	for _, build := range []string{"S { int64 a 1, int64 b 2 } E {}", "S { int64 a 1 } E {}", "S { int64 c 1 } E {}"} {
		recorded = fields.Merge(recorded, of(t, build).Encoded())
	}
	for build, want := range map[string]string{
		"S { int64 d 1 } E {}":             "",
		"S { int64 c 1, int64 b 2 } E {}":  "",
		"S { int64 c 1, double b 3 } E {}": "",
		"S { int64 c 1, double b 2 } E {}": "stored as int64",
		"S { int64 c 1, int64 x 2 } E {}":  "has the number of the removed b",
	} {
		expect(t, build, of(t, build).Conflict(fields.Merge(recorded, nil)), want)
	}
}

func TestBuiltInKindsRecordNothing(t *testing.T) {
	for _, kind := range slices.Concat(catalog.Builtin().Kinds(), kinds.All()) {
		if k := fields.Of(kind); k != nil {
			t.Errorf("%s records %q, so a new release would be refused or gated by its fields", kind.Name, k.Encoded())
		}
	}
}

const (
	older = "S {} E { int32 a 1, repeated N n 2, repeated C c 3 } N { int64 x 1 } enum C { X 0, Y 1 }"
	newer = "S {} E { int64 a 1, repeated N n 2, repeated C c 3, string b 4 } N { int64 x 1, int64 y 2 } " +
		"enum C { X 0, Y 1, Z 2 }"
)

// encode returns an event of a build.
func encode(t testing.TB, build, json string) []byte {
	t.Helper()
	e := testkind.Purse{Messages: build}.Define(t).Events()[0]
	m := e.New()
	if err := protojson.Unmarshal([]byte(json), m); err != nil {
		t.Fatal(err)
	}
	data, err := e.Append(nil, m)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// midDeploy returns the gates of both builds while only the older one is active.
func midDeploy(t testing.TB) map[string]*fields.Gate {
	active := of(t, older).Encoded()
	pending := slices.DeleteFunc(of(t, newer).Encoded(), func(f string) bool { return slices.Contains(active, f) })
	return map[string]*fields.Gate{"old": of(t, older).Gate(active, pending), "new": of(t, newer).Gate(active, nil)}
}

func TestGateRefusesWhatSomeNodeLacks(t *testing.T) {
	for _, c := range []struct{ event, want, rest string }{
		{event: `{"a": -5, "n": [{"x": 1}], "c": ["Y"]}`},
		{`{"a": 1, "b": "new"}`, "field 4 (b) of shop.E is new", `{"a": 1}`},
		{`{"n": [{"x": 1}, {"x": 2, "y": 3}]}`, "field 2 (y) of shop.N is new", `{"n": [{"x": 1}, {"x": 2}]}`},
		{event: `{"c": ["Y", "Z"]}`, want: "value 2 (Z) of shop.C is new"},
		{event: `{"a": 2147483648}`, want: "a 64-bit value in field 1 (a) of shop.E is new"},
	} {
		payload := encode(t, newer, c.event)
		wantRest := payload
		if c.rest != "" {
			wantRest = encode(t, newer, c.rest)
		}
		for node, gate := range midDeploy(t) {
			rest, err := gate.Check("shop.E", payload)
			expect(t, node+" node, "+c.event, err, c.want)
			if !bytes.Equal(rest, wantRest) {
				t.Errorf("%s node, %s: rest %x, want %x", node, c.event, rest, wantRest)
			}
		}
	}
}

func TestGatePassesAFieldThatNoNodeKnows(t *testing.T) {
	for node, gate := range midDeploy(t) {
		_, err := gate.Check("shop.E", encode(t, "S {} E { int64 other 9 }", `{"other": 1}`))
		expect(t, node, err, "")
		if gate.Adds() != (node == "new") || gate.Lacks() != nil {
			t.Errorf("%s node: adds %t, lacks %v", node, gate.Adds(), gate.Lacks())
		}
	}
	if k := of(t, newer); k.Gate(k.Encoded(), nil) != nil || k.Gate(nil, k.Encoded()) != nil {
		t.Error("events are scanned although no recorded field differs")
	}
}

func TestGateTellsARollbackFromARemoval(t *testing.T) {
	const build = "S { int64 s 1 } E { int64 a 1, int64 b 2 }"
	for binary, want := range map[string]string{
		"S { int64 s 1 } E { int64 a 1 }":             "this binary lacks field 2 (b) of shop.E",
		"S { int64 s 1 } E { int64 a 1, reserved 2 }": "",
		"S {} E { int64 a 1, int64 renamed 2 }":       "",
	} {
		gate := of(t, binary).Gate(of(t, build).Encoded(), nil)
		_, err := gate.Check("shop.E", encode(t, build, `{"b": 1}`))
		expect(t, binary, err, want)
		expect(t, binary, gate.Lacks(), want)
	}
}

func TestMisread(t *testing.T) {
	const build = "S {} E { int64 a 1, N n 2, repeated N all 3 } N { int64 x 1 }"
	const retyped = "S {} E { double a 1, N n 2, repeated N all 3 } N { string x 1 }"
	for _, c := range []struct{ reader, event, want string }{
		{retyped, `{"a": 1}`, "field 1 (a) of shop.E has type double"},
		{retyped, `{"n": {"x": 1}}`, "field 1 (x) of shop.N"},
		{retyped, `{"all": [{}, {"x": 1}]}`, "field 1 (x) of shop.N"},
		{retyped, `{"n": {}}`, ""},
		{"S {} E { N n 2 } N {}", `{"a": 1, "n": {"x": 1}}`, ""},
	} {
		m, err := testkind.Purse{Messages: c.reader}.Define(t).Events()[0].Decode(encode(t, build, c.event))
		if err != nil {
			t.Fatal(err)
		}
		expect(t, c.event, fields.Misread(m.ProtoReflect()), c.want)
	}
}

// FuzzGate reads arbitrary records and payloads. What the gate keeps has no refused field left.
func FuzzGate(f *testing.F) {
	kind := of(f, newer)
	f.Add(strings.Join(of(f, older).Encoded(), "\n"), encode(f, newer, `{"b": "x", "n": [{"y": 1}], "c": ["Z"]}`))
	f.Fuzz(func(t *testing.T, record string, payload []byte) {
		active := strings.Split(record, "\n")
		_ = kind.Conflict(fields.Merge(active, active))
		gate := kind.Gate(active, active)
		rest, _ := gate.Check("shop.E", payload)
		if again, _ := gate.Check("shop.E", rest); !bytes.Equal(again, rest) {
			t.Errorf("%x became %x, and then %x", payload, rest, again)
		}
	})
}
