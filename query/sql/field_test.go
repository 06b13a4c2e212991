package sql

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
	_ "google.golang.org/protobuf/types/known/durationpb"
	_ "google.golang.org/protobuf/types/known/structpb"
	_ "google.golang.org/protobuf/types/known/timestamppb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/catalog"
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

// sample has a field of every shape.
var sample = func() protoreflect.MessageType {
	var fields string
	for i, f := range []string{
		"key STRING", "order SINT32", "small INT32", "big UINT64", "hash FIXED64", "ratio FLOAT", "score DOUBLE",
		"flag BOOL", "raw BYTES", "color ENUM type_name: '.t.Color'", "at MESSAGE type_name: '.google.protobuf.Timestamp'",
		"wait MESSAGE type_name: '.google.protobuf.Duration'", "boxed MESSAGE type_name: '.google.protobuf.Int64Value'",
		"extra MESSAGE type_name: '.google.protobuf.Struct'", "list DOUBLE label: LABEL_REPEATED",
		"tags MESSAGE type_name: '.t.Sample.TagsEntry' label: LABEL_REPEATED", "part MESSAGE type_name: '.t.Part'",
		"left INT64 oneof_index: 0", "right STRING oneof_index: 0", "maybe INT64 oneof_index: 1 proto3_optional: true",
	} {
		name, rest, _ := strings.Cut(f, " ")
		fields += fmt.Sprintf("field {name: %q number: %d type: TYPE_%s}", name, i+1, rest)
	}
	var file descriptorpb.FileDescriptorProto
	err := prototext.Unmarshal([]byte(`name: "t.proto" package: "t" syntax: "proto3"
		dependency: ["google/protobuf/timestamp.proto", "google/protobuf/duration.proto",
			"google/protobuf/wrappers.proto", "google/protobuf/struct.proto"]
		enum_type {name: "Color" value {name: "NONE" number: 0} value {name: "RED" number: 1}}
		message_type {name: "Sample" oneof_decl {name: "side"} oneof_decl {name: "_maybe"} `+fields+`
			nested_type {name: "TagsEntry" options {map_entry: true}
				field {name: "key" number: 1 type: TYPE_STRING} field {name: "value" number: 2 type: TYPE_UINT64}}}
		message_type {name: "Part" field {name: "unit_count" number: 1 type: TYPE_INT64}
			field {name: "at" number: 2 type: TYPE_MESSAGE type_name: ".google.protobuf.Timestamp"}}`), &file)
	if err != nil {
		panic(err)
	}
	d, err := protodesc.NewFile(&file, protoregistry.GlobalFiles)
	if err != nil {
		panic(err)
	}
	return dynamicpb.NewMessageType(d.Messages().Get(0))
}()

func sampleTable() *Table {
	t := &Table{Scan: scan.Request{Source: scan.States}, columns: []column{keyColumn}}
	t.addFields(sample)
	return t
}

// encode concatenates messages, as a client may.
func encode(t testing.TB, texts ...string) (data []byte) {
	for _, text := range texts {
		m := sample.New().Interface()
		if err := prototext.Unmarshal([]byte(text), m); err != nil {
			t.Fatal(err)
		}
		data, _ = proto.MarshalOptions{}.MarshalAppend(data, m)
	}
	return data
}

const fullSample = `key: "k" order: -2 small: -3 big: 18446744073709551615 hash: 18446744073709551614 ratio: 0.1
	score: nan flag: true raw: "\xff" color: RED at {seconds: 86400 nanos: 250000000} wait {seconds: 1 nanos: 500000000}
	boxed {} extra {fields {key: "a" value {number_value: 1}}} list: [1, 0.5, nan, inf] left: 0 maybe: 0
	tags {key: "b\"" value: 9223372036854775808} tags {key: "a" value: 1} part {at {}}`

func TestColumnValues(t *testing.T) {
	c := builtin.WithTopics()
	c.add(sampleTable(), "sample")
	for _, test := range []struct {
		columns, want string
		messages      []string
	}{
		{"*", `'' '' 0 0 0 0 0r 0r 0 x'' 'NONE' NULL NULL NULL NULL '[]' '{}' NULL NULL NULL NULL`, nil},
		{"*", `'' 'k' -2 -3 '18446744073709551615' '18446744073709551614' 0.1r NULL 1 x'ff' 'RED' ` +
			`'1970-01-02 00:00:00.25' 1.5r 0 '{"a":1}' '[1.0,0.5,null,9e999]' '{"a":1,"b\"":"9223372036854775808"}' ` +
			`'{"unit_count":0,"at":"1970-01-01 00:00:00"}' 0 NULL 0`, []string{fullSample}},
		{"key_2, big > 5, ratio = 0.1, date(at), list ->> 3", "'k' 1 1 '1970-01-02' +Infr", []string{fullSample}},
		{"(WITH m AS MATERIALIZED (SELECT hash FROM sample) SELECT hash FROM m)", "'18446744073709551614'",
			[]string{fullSample}},
		{`color, "order", "left", at`, "'5' 2 NULL '1970-01-01 00:00:01.000000002'",
			[]string{"color: 5 order: 1 left: 1 at {seconds: 1}", "order: 2 right: 'r' at {nanos: 2}"}},
	} {
		m := &memory{}
		m.add(scan.States, scan.Row{Data: encode(t, test.messages...)}, nil)
		expect(t, c, Input{Scanner: m}, "SELECT "+test.columns+" FROM sample", test.want)
	}
}

// FuzzColumns checks that reading a column from any encoding gives what decoding the whole message gives.
func FuzzColumns(f *testing.F) {
	f.Add(encode(f, fullSample))
	f.Add(encode(f, fullSample, "right: 'r' part {unit_count: 1} list: 2 boxed {value: 3}"))
	table := sampleTable()
	f.Fuzz(func(t *testing.T, data []byte) {
		var canonical []byte
		m, invalid := decode(sample, data)
		if invalid == nil {
			canonical, _ = proto.MarshalOptions{AllowPartial: true}.Marshal(m.Interface())
		}
		for _, c := range table.columns {
			got, err := c.get(&scan.Row{Data: data}, new([]byte))
			if invalid != nil {
				continue
			}
			want, _ := c.get(&scan.Row{Data: canonical}, new([]byte))
			if err != nil || fmt.Sprint(got) != fmt.Sprint(want) {
				t.Errorf("%s: got %v, %v; want %v", c.name, got, err, want)
			}
			if c.declared == typeJSON && got.class != 0 && !json.Valid(got.bytes) {
				t.Errorf("%s: invalid JSON %s", c.name, got.bytes)
			}
		}
	})
}

func ignore[E proto.Message](*grains.Turn, *accountv1.Account, E) error { return nil }

func TestTableNames(t *testing.T) {
	type kind = grains.Kind[*accountv1.Account]
	handlers := grains.Handlers[*accountv1.Account]{grains.On(ignore[*accountv1.Charged])}
	kinds, err := grains.NewCatalog(
		kind{Name: "order", Version: 2, Handlers: handlers, Streams: []string{"order", "order.late"},
			Aliases: map[string]proto.Message{"old.v1.HTTPPaid": &accountv1.Charged{}},
			Earlier: []grains.Logic[*accountv1.Account]{{Version: 1, Handlers: grains.Handlers[*accountv1.Account]{
				grains.On(ignore[*wrapperspb.Int64Value])}}}}.MustDefine(),
		kind{Name: "order-events", Version: 1, Handlers: handlers}.MustDefine(),
		kind{Name: "sqlite_master", Version: 1, Handlers: handlers}.MustDefine())
	if err != nil {
		t.Fatal(err)
	}
	c := NewCatalog(kinds).WithTopics(Topic{Name: "a.b"}, Topic{Name: "a-b"}, Topic{Name: "a_b"})
	var names []string
	for _, table := range c.Tables() {
		names = append(names, table.Name)
		expect(t, c, Input{Scanner: &memory{}}, `SELECT count(*) FROM "`+table.Name+`"`, "0")
	}
	want := strings.Fields(`a-b a_b event:sqlite_master/granary.account.v1.Charged events:order events:sqlite_master
		order order_charged order_events order_events_charged order_events_events order_events_replies order_int64_value
		order_late order_replies replies:sqlite_master state:sqlite_master stream:order topic:a_b`)
	if !slices.Equal(names, want) {
		t.Errorf("got %q\nwant %q", names, want)
	}

	m := &memory{}
	for _, outcome := range []scan.Outcome{scan.Applied, scan.Applied, scan.Rejected, scan.DeadLettered} {
		m.add(scan.Events, scan.Row{Outcome: outcome}, &accountv1.Charged{AmountCents: 5})
	}
	m.rows[scan.Events][0].Type, m.rows[scan.Events][3].Type = "old.v1.HTTPPaid", "gone.v1.Event"
	in := Input{Scanner: m}
	expect(t, c, in, "SELECT sum(amount_cents) FROM order_charged", "10")
	expect(t, c, in, "SELECT sum(amount_cents) FROM order_http_paid", "10")
	expect(t, c, in, `SELECT type, outcome, sum(data ->> 'amount_cents') FROM "events:order" GROUP BY 1, 2`,
		"'gone.v1.Event' 'dead_lettered' NULL",
		"'granary.account.v1.Charged' 'applied' 10", "'granary.account.v1.Charged' 'rejected' 5")
}

func TestTopicsKeepTheirNamesFromNewerBuiltInTables(t *testing.T) {
	base := NewCatalog(catalog.Builtin())
	for topic, name := range map[string]string{
		"fraud_decisions": "fraud_decisions", "fraud-decisions": "fraud_decisions", "fraud.decisions": "fraud_decisions",
		"user.purchased": "user_purchased", "merchant_attempted": "merchant_attempted",
		"granary_scorer_sampler": "granary_scorer_sampler", "granary_scorer_policy_spread": "granary_scorer_policy_spread",
	} {
		if base.Table(name) != nil {
			t.Errorf("%s resolves without the topics", name)
		}
		c, newer := base.WithTopics(Topic{Name: topic}), base.WithTopics().Table(name)
		if got := c.Table(name); got != c.Table("topic:"+topic) || newer == nil || newer.Name != name {
			t.Fatalf("%s is %v with the topic %s, and %v without it", name, got, topic, newer)
		}
		// A view that is older than the topic keeps reading its table.
		if got := c.Pinned([]*sqlv1.Table{newer.Describe()}).Table(name); !got.Is(newer.Describe()) {
			t.Errorf("%s is %q in a view of %q", name, got.Description, newer.Description)
		}
	}
	if got := base.WithTopics(Topic{Name: "fraud_alerts"}).Table("fraud_alerts"); got.Scan.Name != "fraud.alerts" {
		t.Errorf("fraud_alerts is %q", got.Description)
	}
}

func TestTopicKeepsTheNameOfANewerSystemTable(t *testing.T) {
	base := NewCatalog(builtin.types.kinds, SystemTable("system_cases", "", &accountv1.Charged{}, nil))
	c := base.WithTopics(Topic{Name: "system.cases"})
	if c.Table("system_cases") != c.Table("topic:system.cases") || c.Table("system:cases").Name != "system:cases" {
		t.Errorf("system_cases is %q", c.Table("system_cases").Description)
	}
}

func TestUndecodableRowFailsTheQuery(t *testing.T) {
	m := &memory{}
	m.add(scan.States, scan.Row{Key: []byte("k"), Data: []byte{0x10}}, nil)
	_, err := try(t.Context(), builtin, "SELECT cents FROM account", Options{}, Input{Scanner: m})
	if err == nil || !strings.Contains(err.Error(), `account.cents of key "k"`) {
		t.Errorf("got %v", err)
	}
}
