package templated

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const everything = `{"subject": "cart/{{zipf 50 1.5}}", "type": "{{if chance 0.2}}Removed{{else}}Added{{end}}",
"data": {"id": "{{run}}-{{seq}}", "n": {{int -1 1}}, "f": {{float 2 3}}, "g": {{normal 10 1}},
"note": "{{pick "a\"b" "c\\\n"}}", "text": "{{text 8}}", "uuid": "{{uuid}}"}}`

func generate(t *testing.T, text string, seed uint64) (*Feed, []Event) {
	t.Helper()
	f, err := New("t", text, "r", seed)
	if err != nil {
		t.Fatal(err)
	}
	events := make([]Event, 1000)
	for i := range events {
		if events[i], err = f.Next(); err != nil {
			t.Fatal(err)
		}
	}
	return f, events
}

func TestGenerators(t *testing.T) {
	f, events := generate(t, everything, 1)
	uuid := regexp.MustCompile(`^[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$`)
	seen := map[any]int{}
	for i, e := range events {
		d := e.GetJson().AsMap()
		if d["id"] != fmt.Sprint("r-", i+1) || d["f"].(float64) < 2 || d["f"].(float64) > 3 ||
			len(d["text"].(string)) != 8 || !uuid.MatchString(d["uuid"].(string)) || f.Grain(e.owner) != e.GetGrain() {
			t.Fatalf("event %d: %v", i+1, e)
		}
		for _, v := range []any{e.GetGrain(), e.GetType(), d["n"], d["note"]} {
			seen[v]++
		}
	}
	for v, about := range map[any]int{
		"cart/0": 0, "cart/1": 429, "cart/51": 0, "Removed": 200, -1.0: 333, 1.0: 333, 2.0: 0, `a"b`: 500, "c\\\n": 500,
	} {
		if seen[v] < about*4/5 || seen[v] > about*6/5 {
			t.Errorf("%#v occurs %d times, want about %d", v, seen[v], about)
		}
	}
}

func TestSeed(t *testing.T) {
	same := func(a, b Event) bool { return fmt.Sprint(a.GetJson().AsMap()) == fmt.Sprint(b.GetJson().AsMap()) }
	_, first := generate(t, everything, 1)
	_, again := generate(t, everything, 1)
	_, other := generate(t, everything, 2)
	if !slices.EqualFunc(first, again, same) || slices.EqualFunc(first, other, same) {
		t.Error("the seed must determine the events")
	}
}

// A fixed id in a pasted CloudEvent would make every event after the first a duplicate.
func TestRunSetsIDAndSource(t *testing.T) {
	f, events := generate(t, `{"specversion":"1.0",{{if chance 0.5}}"id":"x",{{end}}"subject":"a/1","type":"T"}`, 0)
	if e := f.Driver().Events("mine", events)[41]; e.GetId() != "42" || e.GetSource() != "mine" {
		t.Errorf("event 42: %v", e)
	}
}

func TestMistakesAreFoundBeforeTheRun(t *testing.T) {
	event := func(data string) string { return "{\"subject\": \"a/1\", \"type\": \"T\",\n\"data\": " + data + "}" }
	for text, want := range map[string]string{
		event(`{{rand}}`):                            `t:2: function "rand" not defined; the generators are chance,`,
		event(`{{.Key}}`):                            `no entry for key "Key"`,
		event(`{"n": {{int 5 1}}}`):                  "ascending order",
		event(`{"n": {{zipf 5 1}}}`):                 "skew above 1",
		event(`{"n": {{pick "x"}}}`):                 "line 2 of the output, at `\"data\": {\"n\": x`",
		event(`{"n": 9007199254740993}`):             "data.n",
		event(`{ {{if eq seq 900}},{{end}} }`):       "event 900",
		event(`{{range 9}}{{text 1000000}}{{end}}1`): "more than 4194304 bytes",
		`{"type": "T"}`:                              "subject: is missing",
		`[{"type": "T"}]`:                            "one JSON object",
	} {
		if _, err := New("t", text, "r", 0); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
}

func FuzzTemplate(f *testing.F) {
	f.Add(`{"subject":"a/{{int 1 9}}","type":"T","data":{"a":"{{pick "x" 1}}"}}`)
	f.Fuzz(func(t *testing.T, text string) {
		if strings.Contains(text, "range") || strings.Contains(text, "template") {
			t.Skip("loops can take arbitrarily long")
		}
		if feed, err := New("t", text, "r", 0); err == nil {
			if e, err := feed.Next(); err != nil || e.GetGrain() == "" {
				t.Errorf("the trial passed, but the first event is %v: %v", e, err)
			}
		}
	})
}
