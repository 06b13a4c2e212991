package retention

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/grainstest"
	retentionv1 "github.com/granary-dev/granary/proto/granary/retention/v1"
)

func TestRegistry(t *testing.T) {
	c := grainstest.NewCluster(t, Kind.MustDefine())
	for _, step := range []struct{ sender, policy, rejection string }{
		{"granary.helper", `stream:"a" latest_per_key:true`, ""},
		{"", `kind:"b" max_age{seconds:5}`, ""},
		{"", `kind:"b" latest_per_key:true`, ""},
		{"", `kind:"a" idle_ttl{seconds:5}`, ""},
		{"", `kind:"a"`, ""},
		{"account", `stream:"a"`, "only through RetentionService"},
		{"granary.helper", `kind:"b"`, "only through RetentionService"},
		{"", ``, "exactly one"},
		{"", `kind:"a" stream:"a"`, "exactly one"},
		{"", `app:"a" kind:"a"`, "cannot also name"},
		{"", `app:"a" latest_per_key:true`, "only a maximum age"},
		{"granary.helper", `app:"a"`, "only through RetentionService"},
		{"", `stream:"A"`, "must match"},
		{"", `stream:"a" idle_ttl{seconds:5}`, "only to a kind"},
		{"", `stream:"a" tombstone_age{seconds:5}`, "only to a stream"},
		{"", `kind:"a" max_age{}`, "between 1 second"},
		{"", `kind:"a" idle_ttl{seconds:-5}`, "between 1 second"},
		{"", `kind:"a" expire_before{seconds:2000000000}`, "in the future"},
	} {
		p := &Policy{}
		must(0, prototext.Unmarshal([]byte(step.policy), p))
		_, err := c.Publish(Grain, grainstest.Event{Message: p, From: grains.Ref{Kind: step.sender}})
		if (err == nil) != (step.rejection == "") || err != nil && !strings.Contains(err.Error(), step.rejection) {
			t.Errorf("%+v: %v", step, err)
		}
	}
	want := &retentionv1.Registry{Policies: Policies{{Kind: "b", LatestPerKey: true}, {Stream: "a", LatestPerKey: true}}}
	if got := c.State(Grain); !proto.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestConfirm(t *testing.T) {
	c := grainstest.NewCluster(t, Kind.MustDefine())
	for _, step := range []struct {
		sender         string
		from, to, want int64
	}{{"", 0, 5, 5}, {"", 0, 3, 5}, {"account", 5, 9, 5}, {"", 5, 2, 2}} {
		e := &retentionv1.Confirm{From: step.from, To: step.to}
		_, err := c.Publish(Grain, grainstest.Event{Message: e, From: grains.Ref{Kind: step.sender}})
		if got := c.State(Grain).(*retentionv1.Registry).Confirmed; got != step.want || (err != nil) != (step.sender != "") {
			t.Errorf("%+v: got %d, %v", step, got, err)
		}
	}
}
