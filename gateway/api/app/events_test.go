package app

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
)

func FuzzSplitEvents(f *testing.F) {
	for _, seed := range []string{`{}`, `[{"a":"]"}, {}]`, "{}\n{}", `[{},]`, `[{}}`, `[,{}]`, `[{} {}]`, `{},{}`, `]`} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, body string) {
		events, err := splitEvents([]byte(body))
		if body = string(trimBody([]byte(body))); !strings.HasPrefix(body, "[") {
			squeeze := func(text string) string { return strings.Join(strings.Fields(text), "") }
			if err == nil && squeeze(strings.Join(events, " ")) != squeeze(body) {
				t.Errorf("%q became %q", body, events)
			}
			return
		}
		var want []json.RawMessage
		valid := json.Unmarshal([]byte(body), &want) == nil
		same := func(a string, b json.RawMessage) bool { return a == string(b) }
		if valid != (err == nil) || valid && !slices.EqualFunc(events, want, same) {
			t.Errorf("%q became %q, %v", body, events, err)
		}
	})
}
