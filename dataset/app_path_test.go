package dataset

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/parquet-go/parquet-go"
	"github.com/tidwall/gjson"

	"github.com/granary-dev/granary/dataset/tabular"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// importCase is a file for an event with the key k, the label bad if it has an id, and the time at if it has that.
type importCase struct {
	name, fields, file string
	legacy             bool
	options            tabular.Options
	// want has the events, or a part of the error. warning is a part of the only warning.
	want, warning string
}

func (c importCase) read(t *testing.T) (events []AppEvent, warnings []string, err error) {
	t.Helper()
	var event, app string
	if strings.Contains(c.fields, "id: ") {
		event, app = ", id: id", ", labels: {bad: {of: e}}"
	}
	if strings.Contains(c.fields, "at: ") {
		event += ", time: at"
	}
	parsed, err := spec.Parse("{app: a, events: {e: {fields: {" + c.fields + "}" + event +
		"}}, entities: {x: {key: k, features: {n: {count: e}}}}" + app + "}")
	if err != nil {
		t.Fatalf("%s: %v", c.fields, err)
	}
	if c.legacy { // as an earlier release stored a file without an edition
		parsed.Edition, parsed.Defaults = 0, 0
	}
	schema := &AppSchema{Warn: func(text string) { warnings = append(warnings, text) }}
	if err := schema.Use(&appv1.App{Active: &appv1.AppVersion{Spec: parsed}}, "e"); err != nil {
		t.Fatalf("%s: %v", c.fields, err)
	}
	schema.Labels = LabelsOf(schema.Event())
	set, err := schema.Read(t.Context(), strings.NewReader(c.file), Options{Options: c.options})
	if err != nil {
		return nil, warnings, err
	}
	defer set.Close()
	for e, err := range set.All() {
		if err != nil {
			t.Fatal(err)
		}
		events = append(events, e)
	}
	return events, warnings, nil
}

func checkImports(t *testing.T, cases []importCase) {
	t.Helper()
	for _, c := range cases {
		events, warnings, err := c.read(t)
		got := ""
		for _, e := range events {
			got += e.JSON
		}
		if c.want == "" {
			c.want = c.file
		}
		if err == nil && got != c.want || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s:\ngot  %s %v\nwant %s", c.name, got, err, c.want)
		}
		if len(warnings) != min(1, len(c.warning)) || !strings.Contains(strings.Join(warnings, ""), c.warning) {
			t.Errorf("%s: got the warnings %q, want %q", c.name, warnings, c.warning)
		}
	}
}

func mapping(field, column string) tabular.Options {
	return tabular.Options{Map: map[string]string{field: column}}
}

func TestJSONObjectsStayAsTheyCame(t *testing.T) {
	const card = "k: {type: string, from: card.number}"
	checkImports(t, []importCase{
		{name: "values", fields: "k: string, s: string, e: string, z: int, n: double, b: bool, at: time",
			file: `{"at":1706691600123,"b":"yes","e":"","k":11.0,"n":"1.200","s":" NULL ","z":null}`},
		{name: "words for missing values", fields: "k: string, s: string", file: `{"k":"NA","s":"NULL"}`},
		{name: "nested", fields: card, file: `{"card":{"z":1,"number":" 7"},"k":"other"}`},
		{name: "named like its parent", fields: "k: {type: string, from: k.number}", file: `{"k":{"number":7}}`},
		{name: "deep", fields: "k: {type: string, from: a.b.c.d.e.f}", file: `{"a":{"b":{"c":{"d":{"e":{"f":1}}}}}}`},
		{name: "item", fields: "k: {type: string, from: items.1.sku}", file: `{"items":[{"sku":"a"},{"sku":"b"}]}`},
		{name: "dot in a name", fields: `k: {type: string, from: 'a\.b'}`, file: `{"a.b":1}`},
		{name: "alternatives", fields: "k: string, at: {type: time, from: [a.t, t]}",
			file: `{"a":{"t":1700000001},"k":1}` + "\n" + `{"a":{"t":""},"k":2,"t":1700000002}`,
			want: `{"a":{"t":1700000001},"k":1}{"a":{"t":""},"k":2,"t":1700000002}`},
		{name: "exact name", fields: "k: string, at: time, a_b: int",
			file: `{"a_b":1,"ab":2,"at":1700000000,"date":"2020-01-01","k":1,"time":"09:00"}`},
		{name: "repeated row", fields: "id: string, k: string, n: double", want: `{"id":1,"k":"a","n":12.5}`,
			file: `{"id":1,"k":"a","n":12.5}` + "\n" + `{"n":"12.50","id":"1","k":"a "}`},
		{name: "changed row", fields: "id: string, k: string, s: string", want: "has the same id as line 1",
			file: `{"id":1,"k":"a","s":"1"}` + "\n" + `{"id":1,"k":"a","s":"true"}`},
		{name: "--null", fields: card + ", s: string", file: `{"card":{"number":7},"s":"-"}`,
			options: tabular.Options{Null: []string{"-"}}, want: `{"card":{"number":7}}`},
		{name: "--timezone", fields: "k: string, at: {type: time, from: a.t}", file: `{"a":{"t":"2024-01-31 09:00"},"k":1}`,
			options: tabular.Options{Location: time.FixedZone("", 3600)}, want: `{"a":{"t":"2024-01-31T08:00:00Z"},"k":1}`},
		{name: "--set", fields: card, file: `{"card":{"number":7,"z":1}}`, want: `{"card":{"number":"c","z":1}}`,
			options: tabular.Options{Set: map[string]string{"k": "c"}}},
		{name: "--map to nothing", fields: card + ", s: {type: int, from: [card.s, t]}", options: mapping("s", ""),
			file: `{"card":{"number":7,"s":1},"t":2}`, want: `{"card":{"number":7}}`},
		{name: "--ignore", fields: card, file: `{"card":{"cvv":1,"number":7},"pin":2}`, want: `{"card":{"number":7}}`,
			options: tabular.Options{Ignore: []string{"card.cvv", "pin"}}},
		{name: "label", fields: "id: string, k: string, lost: {type: bool, from: r.lost}", options: mapping("bad", "r.lost"),
			file: `{"id":1,"k":1,"r":{"lost":true,"z":1}}`, want: `{"id":1,"k":1,"r":{"z":1}}`, warning: "is a label"},
		{name: "without an edition", legacy: true, fields: card + ", s: string",
			file: `{"card":{"z":1,"number":" 7"},"s":"NULL"}`, want: `{"card":{"z":1,"number":"7"}}`},
	})
}

func TestImportWarnsWhereALiveEventWouldDiffer(t *testing.T) {
	checkImports(t, []importCase{
		{name: "nested", fields: "k: string, card_no: int", file: `{"card":{"no":7},"k":1}`,
			want: `{"card":{"no":7},"card_no":7,"k":1}`, warning: "card_no: {type: int, from: card.no}"},
		{name: "other spelling", fields: "k: string", file: `{"K ID":1}`,
			want: `{"K ID":1,"k":"1"}`, warning: `k: {type: string, from: "K ID"}`},
		{name: "without an edition", legacy: true, fields: "k: string, at: time", file: `{"created":1706691600,"k":1}`,
			want: `{"at":"2024-01-31T09:00:00Z","k":"1"}`, warning: "at: {type: time, from: [created, at]}"},
		{name: "flattened", fields: "k: {type: string, from: a.b}", file: `{"a.b":1}`,
			want: `{"a":{"b":"1"},"a.b":1}`, warning: `from: ["a\\.b", a.b]}`},
		{name: "--map", fields: "k: string", file: `{"c":1}`, options: mapping("k", "c"),
			want: `{"c":1,"k":"1"}`, warning: "from: c}"},
		{name: "own name", fields: "k: string, n: {type: int, from: fee.n}", file: `{"k":1,"n":5}`,
			warning: "no column for the field n"},
		{name: "form", fields: "k: string, n: double", file: `{"k":1,"n":"1,200.50"}` + "\n" + `{"k":2,"n":"NA"}`,
			want: `{"k":1,"n":1200.5}{"k":2}`, warning: `line 1, member n: "1,200.50" is imported, but a live event`},
		{name: "zone", fields: "k: string, at: time", file: `{"at":"2024-01-31 09:00","k":1,"timezone":"+09:00"}`,
			warning: `suggests "2024-01-31T00:00:00Z"; for that, pass --map at=at+timezone`},
		{name: "zone with --map", fields: "k: string, at: time", options: mapping("at", "at+timezone"),
			file: `{"at":"2024-01-31 09:00","k":1,"timezone":"+09:00"}`, warning: "send it as one member",
			want: `{"at":"2024-01-31T00:00:00Z","k":1,"timezone":"+09:00"}`},
	})
}

func TestColumnsGoToTheirPaths(t *testing.T) {
	const card, want = "k: {type: string, from: card.number}", `{"card":{"number":"7"}}`
	type nested struct {
		Card struct {
			Number  int    `parquet:"number"`
			Country string `parquet:"country"`
		} `parquet:"card"`
	}
	var row nested
	row.Card.Number, row.Card.Country = 7, "DE"
	var file bytes.Buffer
	if err := parquet.Write(&file, []nested{row}); err != nil {
		t.Fatal(err)
	}
	checkImports(t, []importCase{
		{name: "path", fields: card, file: "card.number\n7", want: want},
		{name: "flattened path", fields: card, file: "Card Number\n7", want: want},
		{name: "name", fields: card, file: "k\n7", want: want},
		{name: "--map", fields: card, file: "x\n7", options: mapping("k", "x"), want: want},
		{name: "parent", fields: card, file: "card,card_number\nvisa,7", want: `{"card":{"number":"7"},"card_2":"visa"}`},
		{name: "alternatives", fields: "k: {type: string, from: [a.k, b]}", file: "a_k,b\n1,\n,2",
			want: `{"a":{"k":"1"}}{"b":"2"}`},
		{name: "similar column", fields: "k: {type: string, from: [a_b, A B]}", file: "A B,ab\n1,2",
			want: `{"A B":"1","ab":"2"}`},
		{name: "name of another path", fields: "k: {type: string, from: n}, n: {type: int, from: m}", file: "n\n7",
			want: `{"n":"7"}`, warning: "no column for the field n"},
		{name: "export", fields: "k: {type: string, from: n}, n: {type: int, from: m}",
			file: "key,seq,event_time,k,n\n,,,a,7", want: `{"m":7,"n":"a"}`},
		{name: "shared path", fields: "k: string, n: {type: int, from: k}", file: "k,x\n1,2", options: mapping("n", "x"),
			want: "the fields k and n are both read from k"},
		{name: "Parquet", fields: card, file: file.String(), want: `{"card":{"country":"DE","number":"7"}}`},
		{name: "Parquet without an edition", legacy: true, fields: "k: string", file: file.String(),
			options: mapping("k", "card.number"), want: `{"card_country":"DE","k":"7"}`},
		{name: "required", fields: "k: string, n: {type: int, required: true}", file: "k\n1", want: "no column for n"},
		{name: "required cell", fields: "k: string, n: {type: int, required: true}", file: "k,n\n1,",
			want: "line 2, column n: is required"},
	})
}

func TestDerivedIDGoesToItsPath(t *testing.T) {
	events, _, err := importCase{fields: "id: {type: string, from: a.id}, k: {type: string, from: a.k}",
		file: `{"a":{"k":1},"bad":true}`}.read(t)
	if err != nil || events[0].JSON != fmt.Sprintf(`{"a":{"k":1,"id":%q}}`, events[0].CaseID) {
		t.Errorf("got %+v, %v", events, err)
	}
}

func TestChangeRecords(t *testing.T) {
	const (
		record     = `{"after":{"k":"a"},"before":null,"op":"c","source":{"table":"t"}}`
		withSchema = `{"payload":` + record + `,"schema":{"fields":[{"k":"struct"}]}}`
	)
	checkImports(t, []importCase{
		{name: "from", fields: "k: {type: string, from: after.k}", file: record},
		{name: "from, with a schema", fields: "k: {type: string, from: payload.after.k}", file: withSchema},
		{name: "no change record", legacy: true, fields: "k: string", file: `{"after":1,"k":"a","op":"x","source":{"z":1}}`,
			want: `{"after":1,"k":"a","op":"x","source_2":{"z":1}}`},
		{name: "no from", fields: "k: string, op: string", file: record, want: "k: {type: string, from: after.k}"},
		{name: "no from, with a schema", fields: "k: string", file: withSchema, want: "from: payload.after.k}"},
		{name: "required", fields: "k: {type: string, required: true}", file: record, want: "Debezium"},
		{name: "--map", legacy: true, fields: "k: string", file: record, options: mapping("k", "after.k"),
			want: `{"after":{"k":"a"},"before":null,"k":"a","op":"c","source_2":{"table":"t"}}`, warning: "from: after.k}"},
	})
}

func TestContentSurvivesEditionAndFrom(t *testing.T) {
	const (
		plain = "k: string, at: time, card_no: string, s: string"
		paths = "k: {type: string, from: K}, at: {type: time, from: created}, card_no: {type: string, from: card.no}, " +
			"s: string"
		later = paths + ", ip: {type: string, from: net.ip}, n: {type: int, from: Count}"
	)
	// Clusters store these hashes, which are those of the first release with apps.
	const jsonHash, csvHash = -3010631059269802999, 1415577259149683752
	for file, want := range map[string]int64{
		`{"K":11.0,"created":1706691600,"card":{"no":" 7"},"s":"NULL","net":{"ip":"::1"},"Count":"3"}`: jsonHash,
		"K,created,card.no,s,net.ip,Count\n11.0,1706691600,7,NULL,::1,3":                               csvHash,
	} {
		for _, c := range []importCase{
			{fields: plain, legacy: true}, {fields: plain}, {fields: paths, legacy: true}, {fields: paths}, {fields: later},
		} {
			c.file = file
			events, _, err := c.read(t)
			if err != nil || events[0].Content != want {
				t.Errorf("%s: got %+v, %v; want the content %d", c.fields, events, err, want)
			}
		}
	}
}

func FuzzObjectEdits(f *testing.F) {
	f.Add(`{"a":[1,{"b":2}],"c":"x"}`, "a.1.b")
	f.Add(`{"a":[1],"a":{}}`, "a.7")
	f.Add(`{"c":"x"}`, "c.d.0")
	f.Fuzz(func(t *testing.T, object, path string) {
		steps := strings.Split(path, ".")
		if !gjson.Valid(object) || !gjson.Parse(object).IsObject() || strings.Trim(path, "abcd.017") != "" ||
			strings.Contains("."+path+".", "..") || strings.Contains(object, `\`) {
			return
		}
		n := jsonNode{text: strings.TrimSpace(object)}
		n.remove(steps)
		edited := WithValue(string(n.append(nil)), steps, `"new"`)
		if !gjson.Valid(edited) || gjson.Get(edited, path).Str != "new" {
			t.Errorf("%s with %s is %s", object, path, edited)
		}
	})
}
