package integration

import (
	"slices"
	"strings"
	"testing"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/messaging/ordered"
)

func TestWhere(t *testing.T) {
	f := newFixture(t)
	f.app.Apply(strings.NewReplacer("verify: stripe,", "verify: stripe, where: body.live,",
		"each: batch,", "each: batch, where: item.live,").Replace(file))
	const live, test = `,"live":true`, `,"live":false`
	f.post("stripe", item("paid", "1", "ada", live), 200, `"accepted":1`)
	f.post("stripe", item("paid", "2", "ada", test), 200, `"ignored":1`)
	f.post("stripe", item("payout", "3", "ada", ""), 200, `"ignored":1`)
	f.post("stripe", item("paid", "4", "ada", `,"live":"true"`), 400, "has type string, want bool")
	mixed := batch(item("paid", "5", "ada", ""), item("paid", "6", "ada", live))
	f.post("site", mixed, 400, "item 0: the source's where failed: no such key: live")
	f.wantUser("ada", 2, 0)
	want := []string{"site paid accepted 1", "site paid refused 1", "stripe paid accepted 1", "stripe paid filtered 1",
		"stripe paid refused 1", "stripe payout ignored 1"}
	if got := f.counts(); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}

	var messages []ordered.Message
	for _, body := range []string{mixed, batch(item("paid", "7", "ada", test), item("paid", "8", "ada", live))} {
		messages = append(messages, ordered.Message{Source: "site", Event: ordered.Event{JSON: body}})
	}
	sources := apps.New(f.options.Catalog, f.router, shardcall.SystemClock{}).Sources
	got := must(sources.DeliverInOrder(t.Context(), "a", messages))
	if len(got[0]) != 2 || got[0][1].Outcome != actors.Rejected || len(got[1]) != 1 || got[1][0].Outcome != actors.Folded {
		t.Errorf("a subscription got %+v", got)
	}
	f.wantUser("ada", 3, 0)
}
