package plan

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const nested = `
app: a
edition: 2
events:
  e:
    fields:
      card: {type: string, from: [method.card.number, card]}
      cents: {type: int, required: true}
      sku: {type: string, from: items.1.sku}
      mail: {type: string, from: 'user\.mail'}
      op: string
entities:
  card: {key: card, features: {n: {count: e}, total: {sum: e.cents}}}
decide: {e: {rules: []}}
`

func compileText(t testing.TB, text string) *Version {
	t.Helper()
	v, err := Compile(resolve(t, &pb.App{}, text).Version)
	if err != nil {
		t.Fatal(err)
	}
	return v
}

func TestFieldsFollowTheirPaths(t *testing.T) {
	e := compileText(t, nested).Event("e")
	for text, want := range map[string]string{
		`{"cents":1,"method":{"card":{"number":4242}},"card":{"brand":"visa"}}`: "[4242 1 <nil> <nil> <nil>]",
		`{"card":"old","cents":1,"method":{"card":{"number":"new"}}}`:           "[new 1 <nil> <nil> <nil>]",
		`{"card":" old ","cents":" 1","method":{"card":{"number":" "}}}`:        "[old 1 <nil> <nil> <nil>]",
		`{"cents":1,"method":"token","sku":"top","mail":"top"}`:                 "[<nil> 1 <nil> <nil> <nil>]",
		`{"cents":1,"items":[{"sku":"a"},{"sku":"b"}],"user.mail":"m"}`:         "[<nil> 1 b m <nil>]",
		`{"cents":1,"items":[{"sku":"a"},{"sku":"b","sku":"c"}]}`:               "sku: appears twice",
		`{"cents":1,"method":{"card":{"number":[1]}}}`:                          "card: want a string, got [1]",
		`{"card":"c","cents":""}`:                                               "cents: is required, but has no value",
		`{"Card":"c","Cents":1}`:                                                "the event has no value for any field of e",
		`{"card":null}`:                                                         "the event has no value for any field of e",
		`{"before":null,"after":{"cents":1},"source":{},"op":"c"}`:              "the event is a Debezium change record",
	} {
		row, fault := e.Check(text, now)
		got := fmt.Sprint(row)
		if fault != nil {
			got = fault.Error()
		} else if stored := e.Read(text); !reflect.DeepEqual(stored, row) {
			t.Errorf("%s: is read as %v once it is stored, but was %v", text, stored, row)
		}
		if !strings.HasPrefix(got, want) {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}

func TestChangeRecordIsReadWithPaths(t *testing.T) {
	e := compileText(t, strings.Replace(nested, "int, required", "int, from: after.cents, required", 1)).Event("e")
	if row, fault := e.Check(`{"after":{"cents":7},"source":{},"op":"c"}`, now); fault != nil || row[1] != int64(7) {
		t.Errorf("an insert: got %v, %v", row, fault)
	}
	for text, want := range map[string]string{
		`{"after":{},"source":{},"op":"c"}`:                                  "cents: is required, but after.cents has no",
		`{"before":{"cents":7},"after":null,"source":{},"op":"d"}`:           "without a new row",
		`{"schema":{},"op":"x","payload":{"after":{},"source":{},"op":"c"}}`: "from: payload.after.card",
	} {
		if _, fault := e.Check(text, now); !strings.Contains(fmt.Sprint(fault), want) {
			t.Errorf("%s: got %v, want %s", text, fault, want)
		}
	}
}

func TestOtherSpellings(t *testing.T) {
	e := compileSource(t).Event("e")
	for plain, others := range map[string][]string{
		`{"at":"2026-03-01T11:00:00.25Z"}`: {`{"at":1772362800250}`, `{"at":"1772362800250"}`, `{"at":1772362800250000}`,
			`{"at":1772362800250000999}`, `{"at":"2026-03-01 12:00:00.25+01"}`, `{"at":"2026-03-01T12:30:00.250+0130"}`},
		`{"user":"11"}`:                   {`{"user":11}`, `{"user":11.0}`, `{"user":1.1e1}`},
		`{"user":"12345678901234567890"}`: {`{"user":12345678901234567890}`},
		`{"x":12.5}`:                      {`{"x":"12.50"}`},
		`{"ok":true}`:                     {`{"ok":"TRUE"}`, `{"ok":1}`, `{"ok":"yes"}`},
	} {
		want, _ := e.Check(plain, now)
		for _, text := range others {
			if got, fault := e.Check(text, now); fault != nil || !reflect.DeepEqual(got, want) {
				t.Errorf("%s: got %v, %v; want %v", text, got, fault, want)
			}
		}
	}
}

func TestOnlyEdition2TrimsText(t *testing.T) {
	const text = `{"card":" c ","cents":1,"op":""}`
	for edition, want := range map[uint32]Row{1: {" c ", int64(1), nil, nil, ""}, 2: {"c", int64(1), nil, nil, nil}} {
		stored := resolve(t, &pb.App{}, nested).Version
		stored.Spec.Edition = edition
		v, err := Compile(stored)
		if err != nil {
			t.Fatal(err)
		}
		got := v.Event("e").Read(text)
		if !reflect.DeepEqual(got, want) {
			t.Errorf("edition %d: got %q, want %q", edition, got, want)
		}
		parse, _ := v.ListKeyParser("card")
		if key, _ := parse(" c "); key != want[0] {
			t.Errorf("edition %d: the listed key %q matches no event", edition, key)
		}
	}
}

func TestEqualComparesValues(t *testing.T) {
	e := compileText(t, nested).Event("e")
	const first = `{"method":{"card":{"number":"42","brand":"v"}},"cents":5,"tags":[1,"a"],"ok":true}`
	for retry, want := range map[string]bool{
		`{ "ok": true, "tags": [1.0, "\u0061"], "cents": "5", "method": {"card": {"brand": "v", "number": 42}} }`: true,
		`{"card":"42","method":{"card":{"brand":"v"}},"cents":5.0,"tags":["1","a"],"ok":"true","note":null}`:      true,
		strings.Replace(first, "5", "6", 1):             false,
		strings.Replace(first, `"v"`, `"m"`, 1):         false,
		strings.Replace(first, `1,"a"`, `"a",1`, 1):     false,
		strings.Replace(first, `,"ok":true`, ``, 1):     false,
		strings.Replace(first, `"number":"42",`, ``, 1): false,
	} {
		if e.Equal(first, retry) != want || e.Equal(retry, first) != want {
			t.Errorf("%s: want equal to be %t", retry, want)
		}
	}
}

func TestNewPathRefillsFeaturesAndKeepsModelInputs(t *testing.T) {
	app := &pb.App{Active: resolve(t, &pb.App{}, nested).Version, EventTypes: []string{"e"}, LastSeries: 2}
	moved := strings.Replace(nested, "int, required", "int, from: amount, required", 1)
	r := resolve(t, app, moved)
	if got := fmt.Sprint(r.Backfilled); got != "[card.total]" {
		t.Errorf("backfilled %s, want only card.total", got)
	}
	before, after := compileText(t, nested).Event("e").Columns, compileText(t, moved).Event("e").Columns
	if !reflect.DeepEqual(before, after) {
		t.Errorf("the columns change from %v to %v", before, after)
	}
}

func FuzzNestedEvent(f *testing.F) {
	f.Add(`{"cents":1e2,"method":{"card":{"number":4.20}},"items":[0,{"sku":" b"}],"x":[{}]}`)
	e := compileText(f, nested).Event("e")
	f.Fuzz(func(t *testing.T, text string) {
		row, fault := e.Check(text, now)
		if fault != nil {
			return
		}
		if stored := e.Read(text); !reflect.DeepEqual(stored, row) {
			t.Fatalf("checked as %v, and read as %v", row, stored)
		}
		if len(text) < 10_000 && !e.Equal(text, " "+text) {
			t.Fatal("spacing makes a retry differ")
		}
	})
}
