package commands

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/granary-dev/granary/apps"
	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	"github.com/granary-dev/granary/test/testkit/testapp"
)

// storeReleased applies a file as release 0.8.0 did. It returns the node's services.
func (s *session) storeReleased(source string, edition uint32) *apps.Services {
	s.t.Helper()
	services := apps.New(testapp.Catalog(), s.server.Node().Router(), shardcall.SystemClock{})
	file, err := services.Registry.Parse(s.t.Context(), source, nil, registry.Anyone)
	if err == nil {
		testapp.AsReleased(file.Spec, edition)
		_, err = services.Registry.Apply(s.t.Context(), file, false, "")
	}
	if err != nil {
		s.t.Fatal(err)
	}
	return services
}

func TestStatusNamesEarlierDefaultsOnlyOfVisibleApps(t *testing.T) {
	t.Parallel()
	s, flags, as := startWithRoles(t)
	named := func(name string) string { return strings.Replace(tinyApp, "app: a", "app: "+name, 1) }
	s.storeReleased(named("alpha"), 2)
	s.storeReleased(named("beta"), 2)
	s.expect("app apply -"+flags, named("gamma"), "applied version 1")
	expect := func(flags, want string) {
		t.Helper()
		got := s.granary("status -o json --target"+flags, "")
		_, names, _ := strings.Cut(got, "defaults of an earlier release: ")
		names, _, _ = strings.Cut(names, `"`)
		if names != want || !strings.HasSuffix(got, "exit 0\n") {
			t.Errorf("want the apps %q in:\n%s", want, got)
		}
		for _, name := range []string{"alpha", "beta", "gamma"} {
			if strings.Contains(got, name) && !strings.Contains(want, name) {
				t.Errorf("%s is named in:\n%s", name, got)
			}
		}
	}
	expect(flags, "alpha, beta")
	expect(as("monitor,read:app/alpha"), "alpha")
	expect(as("monitor,publish:app/beta"), "beta")
	expect(as("monitor,read:app/gamma"), "")
	expect(as("monitor"), "")

	s.expect("app apply - --yes"+flags, named("alpha"), "applied version 2")
	expect(flags, "beta")
}

func TestApplyingAReleasedFileAgainCountsItsHarms(t *testing.T) {
	t.Parallel()
	const file = `
app: a
events:
  order: {fields: {card: string, cents: int, tips: [int], items: [{sku: string, qty: int, note: string}]}}
  item: {each: order.items}
entities:
  card:
    key: card
    features: {spent: {sum: order.cents}, tipped: {sum: order.tips}, units: {sum: item.qty}}
decide:
  order:
    rules:
      - {name: limit, when: card.spent + cents > 1000, then: decline}
      - {name: tips, when: card.tipped > 100, then: decline}
      - {name: bulk, when: card.units > 50, then: decline}
`
	s, flags, _ := startWithRoles(t)
	services := s.storeReleased(file, 1)
	send := func(history bool, events ...string) {
		t.Helper()
		_, err := services.Ingest.Send(t.Context(),
			&appv1.SendEventsRequest{App: "a", Event: "order", Events: events, History: history, WaitAll: true})
		if err != nil {
			t.Fatal(err)
		}
	}
	send(true, `{"card":"a","cents":-1,"tips":[-1],"items":[{"qty":-1}]}`) // history may be negative
	send(false,
		`{"card":"a","cents":1,"tips":[1],"items":[{"sku":"s","qty":1}]}`,
		`{"cents":-1,"tips":[],"items":[{"qty":1},{"sku":"s"},{"sku":" t"}]}`,
		`{"card":"b","tips":[1,-1],"items":[{"qty":1},{"qty":-1},{"qty":-2}]}`,
		`{"card":"b","tips":[],"items":[{"qty":-1},{"sku":"s"}]}`,
		`{"card":"c","cents":1,"tips":[],"items":[{"qty":-1}]}`,
		`{"card":"c","cents":1,"tips":[],"items":[]}`)

	const required, unsigned = " becomes required, because the rule ",
		" may no longer be negative without signed: true, because the rule "
	want := []string{
		"a sum of no events becomes 0 instead of null, in card.spent, card.tipped, card.units",
		"the undeclared members of order events are no longer stored without store: all; this would have changed 0 of 7 " +
			"recent events",
		"order.card" + required + "limit reads it; this would have refused 1 of 7 recent events",
		"order.cents" + required + "limit reads it; this would have refused 2 of 7 recent events",
		"order.cents" + unsigned + "limit sums it; this would have refused 1 of 7 recent events",
		"order.tips" + required + "tips reads it; this would have refused 0 of 7 recent events",
		"order.tips" + unsigned + "tips sums it; this would have refused 1 of 7 recent events",
		"order.items.sku is trimmed, and is absent if it is empty; this would have changed 1 of 7 recent events",
		"order.items.qty" + required + "bulk reads it; this would have refused 2 of 7 recent events",
		"order.items.qty" + unsigned + "bulk sums it; this would have refused 3 of 7 recent events",
	}
	s.expect("app apply -"+flags, file, "--yes")
	s.expect("app show a -o json"+flags, "", `"earlierDefaults": true`)
	got := s.granary("app apply - --yes -o json --target"+flags, file)
	var applied struct{ Harms []string }
	err := json.NewDecoder(strings.NewReader(got)).Decode(&applied)
	if err != nil || !slices.Equal(applied.Harms, want) {
		t.Errorf("got %v and\n%s\nwant the harms\n%s", err, got, strings.Join(want, "\n"))
	}
}
