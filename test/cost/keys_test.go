//go:build unix

package cost_test

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/granary-dev/granary/node"
	"github.com/granary-dev/granary/persistence"
	"github.com/granary-dev/granary/test/testkit/testapp"
	"github.com/granary-dev/granary/test/testkit/testnode"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func metric(t *testing.T, server *testnode.Server, name string) int {
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+server.Addr()+"/metrics", nil)
	must(t, err)
	res, err := http.DefaultClient.Do(req)
	must(t, err)
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	must(t, err)
	_, rest, _ := strings.Cut(string(text), "\ngranary_"+name+" ")
	var value float64 // a large one has an exponent
	_, err = fmt.Sscan(rest, &value)
	must(t, err)
	return int(value)
}

// permanentKeys counts the keys that contain a text, except for the results that expire with the event ids.
func permanentKeys(t *testing.T, store *persistence.Store, text string) (n int) {
	const outcomeKey = 0x16
	export, err := store.Export(1)
	must(t, err)
	defer export.Close()
	must(t, export.Pages(func(page []persistence.Pair) error {
		for _, p := range page {
			if p.Key[8] != outcomeKey && bytes.Contains(p.Key, []byte(text)) {
				n++
			}
		}
		return nil
	}))
	return n
}

func TestActivationsAndKeysPerDecision(t *testing.T) {
	const cards, rounds, helpers = 200, 2, 40
	fs := vfs.NewMem()
	options := node.Options{FS: fs, Catalog: testapp.Catalog(), Shards: 1}
	server := testnode.Serve(t, node.ProcessOptions{Options: options, Metrics: true})
	client := testapp.New(t, server.Conn)
	client.Apply(smallApp)
	for round := range rounds {
		var payments []string
		for card := range cards {
			payments = append(payments, fmt.Sprintf(`{"id":"p%d-%d","card":"c%[2]d","device":"d%[2]d"}`, round, card))
		}
		client.Send("payment", payments...)
		testapp.Compact(t, server.Conn)
	}
	entries, activations := metric(t, server, "index_entries_total"), metric(t, server, "activations_total")
	if entries != rounds*cards || activations > 2*rounds*cards+helpers {
		t.Errorf("%d decisions made %d index entries and %d activations", rounds*cards, entries, activations)
	}
	if resident := activations - metric(t, server, "passivations_total"); resident > helpers {
		t.Errorf("%d grains are in memory", resident)
	}
	server.Stop()

	store, err := persistence.Open(persistence.Options{Dir: "data", FS: fs})
	must(t, err)
	defer store.Close()
	for name, want := range map[string]int{"small/payment/": rounds * cards, "small/card/": cards} {
		if got := permanentKeys(t, store, name); got != want {
			t.Errorf("%d keys under %s, want %d", got, name, want)
		}
	}
}

// The cards pay for the second time, after a checkpoint has stored their heads.
func TestWorkPerDecision(t *testing.T) {
	const cards = 1000
	options := node.Options{FS: vfs.NewMem(), Catalog: testapp.Catalog(), Shards: 1}
	server := testnode.Serve(t, node.ProcessOptions{Options: options, Metrics: true})
	client := testapp.New(t, server.Conn)
	client.Apply(smallApp)
	pay := func(round int) {
		var payments []string
		for card := range cards {
			payments = append(payments, fmt.Sprintf(`{"id":"p%d-%d","card":"c%[2]d","device":"d%[2]d","shop":"s%d",`+
				`"cents":1250,"at":"2025-01-0%[1]dT10:00:00Z"}`, round, card, card%10))
		}
		client.Send("payment", payments...)
	}
	ceilings := map[string]float64{"turns_total": 5.05, "snapshots_total": 3.1, "head_lookups_total": 0.05,
		"store_wal_bytes_total": 1450}
	pay(1)
	testapp.Compact(t, server.Conn)
	before := map[string]int{}
	for name := range ceilings {
		before[name] = metric(t, server, name)
	}
	pay(2)
	for name, ceiling := range ceilings {
		got := float64(metric(t, server, name)-before[name]) / cards
		t.Logf("%s: %.2f", name, got)
		if got > ceiling {
			t.Errorf("a decision adds %.2f to %s, want at most %v", got, name, ceiling)
		}
	}
}
