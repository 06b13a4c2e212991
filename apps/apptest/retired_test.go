package apptest

import (
	"fmt"
	"testing"
	"time"

	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/grains/app/plan"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// withRetired returns a node with an old copy of its app. The key in one view follows a later version, which has kept
// only the entity's first feature.
func withRetired(t *testing.T, view, rest string) *node {
	const file = `
app: a
edition: 2
events: {view: {fields: {visitor: string, item: string}}, home: {fields: {visitor: string}}}
entities:
  visitor: {key: visitor, features: {n: {count: view}%s}}
  item: {key: item, features: {n: {count: view}%s}}
%s`
	first, _, _ := parse(t, fmt.Sprintf(file, ", seen: {last: view.item, n: 8}",
		", like: {last: view.item, n: 2}, fans: {distinct: view.visitor}", rest))
	second, _, _ := parse(t, fmt.Sprintf(file, "", "", ""))
	n, ctx := startNode(t, first), t.Context()
	send := func(json string) {
		err := n.advance(ctx, n.shard.Now().Add(time.Hour))
		must(0, err)
		must(n.Ingest.Send(ctx, &appv1.SendEventsRequest{App: "a", Event: "view", Events: []string{json}}))
	}
	send(`{"visitor":"ada","item":"x"}`)
	must(n.Registry.Apply(ctx, &registry.File{Spec: second}, false, ""))
	send(view)
	return n
}

func TestRuleFailsOnARetiredSeries(t *testing.T) {
	n := withRetired(t, `{"item":"x"}`,
		`decide: {view: {rules: [{name: new, when: "!has(item.fans) || item.fans < 9", then: decline}]}}`)
	view := n.app.Event("view")
	row, _, _, err := n.Reads.Row(t.Context(), n.app, view, view.Read(`{"visitor":"bob","item":"x"}`))
	d := view.Decider.Decide(plan.Input{Row: must(row, err).Values, Precisions: row.Precisions})
	if d.Outcome != "approve" || fmt.Sprint(d.Failed) != "[new]" {
		t.Errorf("got %v", d)
	}
}

func TestRankingFailsOnARetiredSeries(t *testing.T) {
	const visitor, item = `{"visitor":"ada"}`, `{"item":"x"}`
	for _, c := range []struct{ view, rank, failed string }{
		{visitor, "from: visitor.seen, exclude: visitor.seen", "[exclude]"},
		{visitor, "from: visitor.seen", "[from]"},
		{item, "from: {item.like: visitor.seen}", "[from]"},
		{item, `from: visitor.seen, where: "!has(item.fans) || item.fans < 9"`, "[where]"},
		{item, "from: {current: item.n}, where: item.fans > 0", "[where]"},
	} {
		n := withRetired(t, c.view, "rank: {home: {each: item, "+c.rank+"}}")
		list, _, err := n.Rankings.Preview(t.Context(), n.app, &appv1.PreviewEventRequest{Event: "home", Json: visitor})
		if err != nil || len(list.Items) > 0 || fmt.Sprint(list.Failed) != c.failed {
			t.Errorf("%s: got %v, %v; want no items and the failure %s", c.rank, list, err, c.failed)
		}
	}
}
