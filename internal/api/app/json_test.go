package app

import (
	"encoding/json"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/granary-dev/granary/internal/kinds/app/aggregate"
	"github.com/granary-dev/granary/internal/kinds/app/plan"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

func TestRowAsJSON(t *testing.T) {
	row := &appv1.FeatureRow{}
	plan.Append(row, 0.5, aggregate.Approximate)
	plan.Append(row, time.Unix(1, 0).UTC(), aggregate.Incomplete)
	plan.Append(row, math.Inf(1), aggregate.Approximate)
	const want = `{"features":{"z":0.5,"a":"1970-01-01T00:00:01Z","m":null},"approximate":["z","m"],"incomplete":["a"]}`
	if got := string(object{}.withRow([]string{"z", "a", "m"}, row).close()); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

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
