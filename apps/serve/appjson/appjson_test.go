package appjson

import (
	"encoding/json"
	"math"
	"testing"
	"time"

	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/plan"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

func expect(t *testing.T, value any, want string) {
	t.Helper()
	if got, err := json.Marshal(value); string(got) != want {
		t.Errorf("got  %s, %v\nwant %s", got, err, want)
	}
}

func TestRow(t *testing.T) {
	row := &appv1.FeatureRow{}
	plan.Append(row, 0.5, aggregate.Approximate)
	plan.Append(row, time.Unix(1, 0).UTC(), aggregate.Incomplete)
	plan.Append(row, math.Inf(1), aggregate.Approximate)
	expect(t, Object{}.WithRow([]string{"z", "a", "m"}, row),
		`{"features":{"z":0.5,"a":"1970-01-01T00:00:01Z","m":null},"approximate":["z","m"],"incomplete":["a"]}`)
}

func TestLargeDoublesDoNotLookExact(t *testing.T) {
	expect(t, Object{}.With("avg", 0x1p63).With("last", []any{-0x1p53, 0x1p53 - 1, int64(math.MaxInt64)}),
		`{"avg":9.223372036854776e+18,"last":[-9.007199254740992e+15,9007199254740991,9223372036854775807]}`)
}

func TestDecisions(t *testing.T) {
	expect(t, Decisions([]*appv1.Decision{{}, {Outcome: "ok", Version: 1}}),
		`[null,{"outcome":"ok","rule":"","scores":{},"features":{},"contributions":[],"shadow":null,"version":1,`+
			`"featuresUnavailable":true}]`)

	d := &appv1.Decision{Id: `a"`, Outcome: "no", Rule: "block_list", Listed: "card", Version: 2,
		Matched: []string{"m"}, Failed: []string{"f"}, Unavailable: []string{"shop"}, Row: &appv1.FeatureRow{},
		Scores:        []*appv1.Score{{Model: "own"}, {Model: "new", Value: new(0.25), Shadow: true}},
		Contributions: []*appv1.Contribution{{Model: "own", Feature: "x", Value: plan.ToProto(int64(3)), Effect: 0.1}}}
	expect(t, Object{}.WithDecision(d), `{"id":"a\"","outcome":"no","rule":"block_list","listed":"card",`+
		`"matched":["m"],"failed":["f"],"scores":{"own":null,"new":0.25},"features":{},`+
		`"contributions":[{"model":"own","feature":"x","value":3,"effect":0.1}],`+
		`"shadow":{"outcome":"no","rule":"block_list","matched":[],"scores":{"new":0.25}},"version":2,`+
		`"degraded":true,"unavailable":["shop"]}`)
}
