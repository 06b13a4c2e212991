package sql

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"
)

func nested(depth int, inner string) string {
	return strings.Repeat("[", depth) + inner + strings.Repeat("]", depth)
}

func TestReadableJSON(t *testing.T) {
	brackets := `"` + strings.Repeat(`[{\"`, 300) + `"`
	for event, want := range map[string]string{
		nested(maxEventDepth, "1"):                  nested(maxEventDepth, "1"),
		nested(maxEventDepth, `1,{"a":["]"]},[],2`): nested(maxEventDepth, `1,"{\"a\":[\"]\"]}","[]",2`),
		brackets:                              brackets,
		`"\ud83d\ude00 \u00e9 \\ud800"`:       `"\ud83d\ude00 \u00e9 \\ud800"`,
		`"\ud800 \uDC00 \ud800\u0041 \ud800"`: `"\ufffd \ufffd \ufffd\u0041 \ufffd"`,
	} {
		if got := string(readableJSON([]byte(event))); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func FuzzReadableJSON(f *testing.F) {
	for _, seed := range []string{`{"a":"\ud800\ud800\udc00\\"}`, nested(maxEventDepth+2, `"\""`), `"\u`, `]\`} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, event []byte) {
		var before, after any
		out := readableJSON(event)
		if json.Unmarshal(event, &before) != nil {
			return
		}
		err := json.Unmarshal(out, &after)
		if err != nil || len(event) <= 2*maxEventDepth && !reflect.DeepEqual(before, after) {
			t.Errorf("%s became %s: %v", event, out, err)
		}
	})
}
