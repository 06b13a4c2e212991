package plan

import (
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/granary-dev/granary/grains/app/spec"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const file = `
app: a
events:
  e: {fields: {id: string, at: time, user: string, n: int, x: double, ok: bool}, id: id, time: at}
entities:
  user: {key: user, features: {total: {sum: e.n, over: 1d, where: x > 0}}}
  pair: {key: [user, n], features: {seen: {count: e}}}
`

var now = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)

func resolve(t testing.TB, app *pb.App, text string) Resolution {
	t.Helper()
	s, err := spec.Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	return Resolve(app, WithGenerations(app, s), app.Changed+10)
}

func compileSource(t testing.TB) *Version {
	v, err := Compile(resolve(t, &pb.App{}, file).Version)
	if err != nil {
		t.Fatal(err)
	}
	return v
}

func TestCheckConverts(t *testing.T) {
	e := compileSource(t).Event("e")
	for text, want := range map[string]Row{
		`{"n":"9007199254740993","x":1,"ok":true,"user":"\u00e9","more":{"n":[1]}}`: {
			nil, nil, "é", int64(1<<53 + 1), 1.0, true},
		` {"at":"2026-03-01T13:00:00.0000009+01:00","n":1e3,"id":null}`: {nil, now, nil, int64(1000), nil, nil},
		`{"at":"2026-03-01 12:00:00"}`:                                  {nil, now, nil, nil, nil, nil},
		fmt.Sprintf(`{"\u0061t":%d}`, now.Unix()):                       {nil, now, nil, nil, nil, nil},
	} {
		if got, fault := e.Check(text, now); fault != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %v, %v; want %v", text, got, fault, want)
		}
	}
}

func TestCheckNamesTheField(t *testing.T) {
	e, long := compileSource(t).Event("e"), strings.Repeat("x", 600)
	for text, want := range map[string]string{
		`{"n":1.5}`:                     "n: want a 64-bit integer, got 1.5",
		`{"n":9223372036854775808}`:     "n: want a 64-bit integer",
		`{"x":1e999}`:                   "x: want a finite number",
		`{"x":"NaN"}`:                   "x: want a finite number",
		`{"user":{}}`:                   "user: want a string, got {}",
		`{"ok":[true]}`:                 "ok: want true or false",
		`{"at":17723664000000}`:         "at: want a time",
		`{"at":"20240301"}`:             "at: want a time",
		`{"at":"2026-03-01T12:06:00Z"}`: "at: is more than 5m0s in the future",
		`{"at":"1969-12-31"}`:           "at: is before 1970",
		`{"n":1,"n":2}`:                 "n: appears twice",
		`{"user":"a\nb"}`:               "user: the key of user must be UTF-8 without control characters",
		`{"user":"` + long + `"}`:       "user: the key of user has 600 bytes; at most 505",
		`{"id":"` + long + `"}`:         "id: an id must be at most 256 bytes",
		`[{}]`:                          "the event must be a JSON object",
		`{"n":1`:                        "the event is not valid JSON",
		"{\"other\":\"\xff\"}":          "the event is not UTF-8",
		strings.Repeat(long, 7000):      "the event has 4200000 bytes",
	} {
		if _, fault := e.Check(text, now); fault == nil || !strings.HasPrefix(fault.Error(), want) {
			t.Errorf("%.40s: got %v, want %s", text, fault, want)
		}
	}
}

const labelled = file + `
labels: {bad: {of: e, otherwise: false}}
models: {risk: {learn: bad}}
decide: {e: {rules: []}}
`

func TestLabelDefaultsToTrueOnlyWithoutOtherMembers(t *testing.T) {
	v, err := Compile(resolve(t, &pb.App{}, labelled).Version)
	if err != nil {
		t.Fatal(err)
	}
	for text, want := range map[string]string{
		`{"id":"1","at":null}`:                "<nil>",
		`{"id":"1","value":false,"by":"ann"}`: "<nil>",
		`{"id":"1","value":null}`:             "value: want true or false, got null",
		`{"id":"1","bad":false}`:              `value: is missing; give true or false, because the member "bad" is not read`,
	} {
		if _, fault := v.Event("bad_label").Check(text, now); fmt.Sprint(fault) != want {
			t.Errorf("%s: got %v, want %s", text, fault, want)
		}
	}
}

func TestReadConvertsWhatWasUndeclared(t *testing.T) {
	got := compileSource(t).Event("e").Read(`{"user":5,"x":"2.5","ok":"1","n":"many","at":"1960-01-01"}`)
	if want := (Row{nil, nil, "5", nil, 2.5, true}); !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// FuzzCheck compares with encoding/json, and checks that a stored event reads as it was checked.
func FuzzCheck(f *testing.F) {
	f.Add(`{"id":"1","at":"2024-01-01T00:00:00Z","user":"a/%2F\ud83d\ude00","n":-3,"x":1e-2,"ok":false,"z":[{}]}`)
	f.Add(`{"user":"\ud800x","n":"07"}`)
	v := compileSource(f)
	f.Fuzz(func(t *testing.T, text string) {
		e := v.Event("e")
		row, fault := e.Check(text, now)
		if stored := e.Read(text); fault != nil {
			return
		} else if !reflect.DeepEqual(row, stored) || !json.Valid([]byte(text)) {
			t.Fatalf("checked as %v, read as %v", row, stored)
		}
		for _, target := range e.Targets {
			if key := target.GrainKey(row); key != "" {
				if parsed, err := target.ParseKey(strings.TrimPrefix(key, target.Prefix)); parsed != key {
					t.Fatalf("%q is parsed as %q, %v", key, parsed, err)
				}
			}
		}
	})
}

func TestCompositeKeys(t *testing.T) {
	pair := compileSource(t).Entity("pair")
	for key, want := range map[string]string{
		"a%2fb/007": "a/pair/a%2Fb/7", "100%/1": "a/pair/100%25/1",
		"a": "the key of pair has 2 parts; write USER/N", "a/b": `"b" is not a valid int for n`,
	} {
		got, err := pair.ParseKey(key)
		if err != nil {
			got = err.Error()
		}
		if got != want {
			t.Errorf("%s: got %s, want %s", key, got, want)
		}
	}
}

func TestFeaturesAreIdentifiedByDefinition(t *testing.T) {
	first := resolve(t, &pb.App{}, file).Version
	app := &pb.App{Active: first, Changed: first.Applied, LastSeries: 2, EventTypes: []string{"e"}}
	for _, c := range []struct{ from, to, backfilled string }{
		{"total:", "renamed:", ""},
		{"where: x > 0", "where: (x>0)", ""},
		{"over: 1d", "over: 24h", ""},
		{"key: user,", "key: user, ttl: 90d,", ""},
		{"ok: bool", "ok: int", ""},
		{"entities:", "  f: {fields: {u: int}}\nentities:\n  u: {key: u, features: {n: {count: f}}}", ""},
		{"over: 1d", "over: 2d", "user.total"},
		{"x > 0", "x > 1", "user.total"},
		{"x: double", "x: int", "user.total"},
		{"sum:", "avg:", "user.total"},
		{"[user, n]", "[n, user]", "pair.seen"},
		{"  pair:", "  couple:", "couple.seen"},
		{", time: at", "", "user.total pair.seen"},
	} {
		r := resolve(t, app, strings.Replace(file, c.from, c.to, 1))
		if got := strings.Join(r.Backfilled, " "); got != c.backfilled || (r.Since != 0) != (got != "") {
			t.Errorf("%s to %s: backfills %q since %d, want %q", c.from, c.to, got, r.Since, c.backfilled)
		}
	}
}

func TestOwners(t *testing.T) {
	first := resolve(t, &pb.App{}, file).Version
	for _, c := range []struct {
		app            *pb.App
		from, to, want string
	}{
		{&pb.App{}, "", "", "user pair"},
		{&pb.App{}, "key: user,", "key: user, ttl: 1d,", "pair"},
		{&pb.App{}, "key: user,", "key: user, stale: 1s,", "pair"},
		{&pb.App{}, "id: id,", "id: id, owner: pair,", "pair user"},
		{&pb.App{Active: first}, "entities:", "entities:\n  new: {key: ok, features: {n: {count: e}}}", "user pair"},
	} {
		r := resolve(t, c.app, strings.Replace(file, c.from, c.to, 1))
		if got := strings.Join(r.Version.Owners[0].Entities, " "); got != c.want {
			t.Errorf("%s: got %q, want %q", c.to, got, c.want)
		}
	}
}
