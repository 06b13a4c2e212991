package columns

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/tidwall/gjson"

	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/app/wire"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence/archive"
	"github.com/granary-dev/granary/persistence/archive/layout"
	"github.com/granary-dev/granary/persistence/segment"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	scanv1 "github.com/granary-dev/granary/proto/granary/scan/v1"
)

const file = `
app: a
edition: 2
events:
  e:
    fields:
      text: {type: string, from: [s, a.b]}
      number: {type: int, from: [n, a.l.1]}
      deep: {type: string, from: a.a.a.a.a.a.a.a.a.b}
entities: {k: {key: text, features: {n: {count: e}}}}
`

var info = segment.Info{Name: "local/1/1-0000000000000001.seg", Checksum: 7}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func declared(t testing.TB) *plan.Event {
	s, err := spec.Parse(file)
	must(t, err)
	draft, err := plan.Draft(s)
	must(t, err)
	return draft.Event("e")
}

func copyOf(t testing.TB, events []string) []byte {
	w := &writer{index: scanv1.CopyIndex{Segment: info.Checksum}}
	for i, json := range events {
		payload, err := (&pb.Event{Type: "e", Json: json}).MarshalVT()
		must(t, err)
		must(t, w.addRecord(&entry.Header{Index: 1}, &entry.Record{Type: entry.Input, Kind: app.EntityKind,
			Key: []byte("a/k/x"), Event: app.EventType, Seq: uint64(i), Payload: payload}))
	}
	w.closeGroup(t.Context(), 1)
	data, err := w.finish()
	must(t, err)
	return data
}

// read returns the JSON of each row that a selection gets, by seq, and the decoded bytes.
func read(t testing.TB, data []byte, selected *scanv1.Columns) (events map[uint64]string, bytes int, _ error) {
	store := archive.NewDir(vfs.NewMem(), "archive")
	must(t, archive.PutBytes(t.Context(), store, layout.ColumnsOf(info.Name), data))
	r, err := Open(t.Context(), store, info)
	if err != nil {
		return nil, 0, err
	}
	defer r.Close()
	table, err := r.Table(t.Context(), r.Groups()[0].Tables[0], &Selection{Columns: selected, AllEventFields: true})
	events = map[uint64]string{}
	for ; table != nil && !table.Done(); table.Next() {
		payload, err := table.Payload()
		must(t, err)
		e := &pb.Event{}
		must(t, e.UnmarshalVT(payload))
		events[table.Row().Seq] = e.Json
	}
	return events, r.Bytes, err
}

// check compares the JSON, the fields and the matches of a copy with those of the events.
func check(t testing.TB, e *plan.Event, events []string) {
	data := copyOf(t, events)
	whole, _, err := read(t, data, All())
	must(t, err)
	for field := range e.Fields {
		paths := Paths(e.PathsOf([]int{field}))
		selected, _, err := read(t, data, &scanv1.Columns{Paths: paths})
		must(t, err)
		for i, json := range events {
			want := e.Read(json)[field]
			if got := e.Read(selected[uint64(i)])[field]; whole[uint64(i)] != json || got != want {
				t.Fatalf("%s became %s, and %s with %v instead of %v", json, whole[uint64(i)], selected[uint64(i)], got, want)
			}
			if want == nil {
				continue
			}
			_, integer := want.(int64)
			equality := &scanv1.Equality{Paths: paths, Text: fmt.Append(nil, want), Integer: integer}
			found, _, err := read(t, data, &scanv1.Columns{Paths: paths, Equalities: []*scanv1.Equality{equality}})
			if _, ok := found[uint64(i)]; !ok {
				t.Fatalf("the filter for %#v misses %s: %v", want, json, err)
			}
		}
	}
}

var values = []string{`7`, `"7"`, `7.0`, `"07"`, `" 7"`, `7e0`, `"+7"`, `-0`, `"-0"`, `"a"`, `"\u0061"`, `"a "`,
	"\"\u00a0a\"", `""`, `null`, `true`, `{}`, `[]`, `[1, "7"]`, `"née"`, `"\ud800"`, `123456789012345678901234`}

func randomObject(random *rand.Rand, depth int, repeats bool) string {
	var members []string
	for _, name := range []string{"s", "n", "a", "b", "l", `\u0073`, "other"} {
		if random.IntN(2) == 0 || name[0] == '\\' && !repeats {
			continue
		}
		value := values[random.IntN(len(values))]
		if name == "a" && depth < 10 && random.IntN(8) > 0 {
			value = randomObject(random, depth+1, repeats)
		}
		members = append(members, fmt.Sprintf(`"%s":%s%s`, name, " "[:random.IntN(2)], value))
	}
	return "{" + strings.Join(members, ", ") + "}"
}

func TestRowsEqualTheirRecords(t *testing.T) {
	e := declared(t)
	for seed := range uint64(60) {
		random := rand.New(rand.NewPCG(seed, 1))
		events := make([]string, 1+random.IntN(12))
		for i := range events {
			events[i] = randomObject(random, 0, seed%4 == 0)
		}
		check(t, e, events)
	}
	check(t, e, []string{strings.Repeat(`{"a":`, 9) + `{"b":"x"}` + strings.Repeat("}", 9)})
}

func TestMembersBeyondTheLimitAreKept(t *testing.T) {
	var wide strings.Builder
	for i := range maxMembers + 10 {
		fmt.Fprintf(&wide, `"m%d":%[1]d,`, i)
	}
	check(t, declared(t), []string{`{"n":1}`, "{" + wide.String() + `"s":"late","n":2}`})
}

func FuzzJSON(f *testing.F) {
	e := declared(f)
	f.Add(`{"s":"a","a":{"b":1,"l":[1,2]}}`, ` {"n" : "7", "n": 8 }`)
	f.Fuzz(func(t *testing.T, first, second string) {
		if gjson.Valid(first) && gjson.Valid(second) && plan.CheckObject(first) == nil && plan.CheckObject(second) == nil {
			check(t, e, []string{first, second})
		}
	})
}

func FuzzCells(f *testing.F) {
	c := &cells{}
	for row, cell := range []string{"a", "", "a long cell", "a", "a", "a"} {
		c.add(row, []byte(cell))
	}
	f.Add(c.encode(), uint8(6))
	f.Add(c.dictionary().encode(), uint8(6))
	f.Fuzz(func(_ *testing.T, section []byte, rows uint8) {
		c, err := decodeCells(new(segment.VectorDecoder), section, int(rows))
		for row := 0; err == nil && row < int(rows); row++ {
			c.at(row)
		}
	})
}

func numbered(n int) (events []string) {
	for i := range n {
		events = append(events, fmt.Sprintf(`{"s":"key%d","other":"%s%[1]d"}`, i, strings.Repeat("x", 100)))
	}
	return events
}

func TestReadsOnlyWhatIsSelected(t *testing.T) {
	data, paths := copyOf(t, numbered(1000)), Paths([][]string{{"s"}})
	_, all, _ := read(t, data, All())
	_, one, _ := read(t, data, &scanv1.Columns{Paths: paths})
	if one == 0 || one > all/4 {
		t.Errorf("one short member takes %d bytes, and all take %d", one, all)
	}
	skipped := 0
	for i := range 100 {
		equality := &scanv1.Equality{Paths: paths, Text: fmt.Append(nil, "absent", i)}
		found, bytes, err := read(t, data, &scanv1.Columns{Paths: paths, Equalities: []*scanv1.Equality{equality}})
		if len(found) > 0 || err != nil {
			t.Fatal(found, err)
		}
		if bytes == 0 {
			skipped++
		}
	}
	if skipped < 90 {
		t.Errorf("the filter spared %d of 100 reads", skipped)
	}
}

func TestCorruptionIsDetected(t *testing.T) {
	data, selected := copyOf(t, numbered(20)), All()
	selected.Equalities = []*scanv1.Equality{{Paths: Paths([][]string{{"s"}}), Text: []byte("key3")}}
	want, _, _ := read(t, data, selected)
	for i := range data {
		flipped := slices.Clone(data)
		flipped[i] ^= 0x10
		for _, corrupt := range [][]byte{flipped, data[:i]} {
			got, _, err := read(t, corrupt, selected)
			if !errors.Is(err, ErrCorrupt) && (len(want) != 1 || !reflect.DeepEqual(got, want)) {
				t.Fatalf("corruption at byte %d gives %v, %v", i, got, err)
			}
		}
	}
}

func TestValuesKeepTheirStampAndSampling(t *testing.T) {
	const stamp, feature, sampled = 1, 77, 0x80
	value := func(id uint32, flags byte, n int64) []byte {
		return plan.AppendValue(append(binary.LittleEndian.AppendUint32(nil, id), flags), n)
	}
	all := [][]byte{
		value(feature, sampled, 5),
		slices.Concat(value(stamp, sampled, 2), value(feature, sampled, 6)),
		slices.Concat(value(feature, 0, 7), value(feature, sampled, 7)),
	}
	w := &writer{index: scanv1.CopyIndex{Segment: info.Checksum}}
	for _, values := range all {
		routing, err := (&pb.Routing{Judgment: &pb.Judgment{Values: values}}).MarshalVT()
		must(t, err)
		must(t, w.addRecord(&entry.Header{Index: 1}, &entry.Record{Type: entry.Input, Kind: app.EntityKind,
			Key: []byte("a/k/x"), Event: app.EventType,
			Extensions: []entry.Extension{{ID: entry.ExtensionValue, Data: routing}}}))
	}
	w.closeGroup(t.Context(), 1)
	data, err := w.finish()
	must(t, err)
	store := archive.NewDir(vfs.NewMem(), "archive")
	must(t, archive.PutBytes(t.Context(), store, layout.ColumnsOf(info.Name), data))
	r, err := Open(t.Context(), store, info)
	must(t, err)
	defer r.Close()
	table, err := r.Table(t.Context(), r.Groups()[0].Tables[0],
		&Selection{Columns: All(), RoutingFields: []int32{wire.RoutingJudgment}})
	must(t, err)
	for _, values := range all {
		routing := &pb.Routing{}
		must(t, routing.UnmarshalVT(table.Value()))
		if got, want := plan.Example(routing.Judgment.Values), plan.Example(values); !slices.Equal(got, want) {
			t.Errorf("got the example %x, want %x", got, want)
		}
		table.Next()
	}
}
