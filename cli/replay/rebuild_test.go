package replay_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/granary-dev/granary/cli/commands"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/freeport"
	"github.com/granary-dev/granary/node"
	"github.com/granary-dev/granary/test/testkit"
)

// three is a cluster in this process.
type three struct {
	t            *testing.T
	dirs, gossip []string
	nodes        [3]*rig
}

func newThree(t *testing.T, catalog *grains.Catalog) *three {
	gossip, err := freeport.Addresses(t.Context(), 3)
	check(t, err)
	c := &three{t: t, gossip: gossip, dirs: []string{t.TempDir(), t.TempDir(), t.TempDir()}}
	var started sync.WaitGroup
	for i := range c.nodes {
		started.Go(func() { c.start(i, catalog) })
	}
	if started.Wait(); t.Failed() {
		t.FailNow()
	}
	c.awaitHealth()
	return c
}

func (c *three) start(i int, catalog *grains.Catalog) {
	c.nodes[i] = serve(c.t, node.ProcessOptions{
		Options: node.Options{DataDir: c.dirs[i], Catalog: catalog, Shards: 4},
		Cluster: node.ClusterOptions{Name: "test", NodeName: fmt.Sprint("n", i+1), ListenPeer: "127.0.0.1:0",
			ListenGossip: c.gossip[i], Seeds: c.gossip, Expect: len(c.nodes), Insecure: true},
	})
}

func (c *three) awaitHealth() {
	testkit.Eventually(c.t, "the cluster is healthy", func() bool {
		_, _, exit := c.nodes[0].run("status", "")
		return exit == 0
	})
}

func TestWrongHandlerIsPreviewedAndRebuilt(t *testing.T) {
	t.Parallel()
	c, s, fixed := newThree(t, tills(wrongSale)), newShop(), tills(wrongSale, fixedSale)
	c.nodes[0].publish(s.sell(300)...)
	c.nodes[0].seal()
	c.nodes[1].must("shard split 1 --timeout 2m")
	c.nodes[2].publish(append(s.close(1, 2, 3), s.sell(300)...)...)

	counts, want := s.recount()
	expect(t, "the preview", c.nodes[1].with(t, fixed).replay("till", ""), counts, want)

	for i := range c.nodes {
		c.nodes[i].stop()
		c.start(i, fixed)
		c.awaitHealth()
	}
	r := c.nodes[0]
	testkit.Eventually(t, "version 2 is active", func() bool {
		return strings.Contains(r.must("kind show till -o json"), `"version": 2`)
	})
	effects := func() string {
		return r.must("tail till.large --from beginning --until-live -o json") + r.must("reminder ls till -o json")
	}
	lines := func(text string) int { return strings.Count(text, "\n") }
	testkit.Eventually(t, "every send is delivered", func() bool {
		return r.probeState("probe/sales").Measured == s.booked
	})
	before := lines(effects())
	for till := range s.sales {
		if wrong, _ := s.balances(till); r.probeState(till).Balance != wrong {
			t.Fatalf("%s changed before the rebuild", till)
		}
	}

	var rebuilt struct{ Events, Replaced, Unchanged, Failed int }
	check(t, json.Unmarshal([]byte(r.must("kind rebuild till --yes -o json")), &rebuilt))
	if rebuilt.Events != int(counts.Events) || rebuilt.Replaced != want["state changed"] || rebuilt.Failed > 0 {
		t.Errorf("the rebuild reports %+v, but the preview had %+v and %v", rebuilt, counts, want)
	}
	for till := range s.sales {
		if _, right := s.balances(till); c.nodes[2].probeState(till).Balance != right {
			t.Errorf("%s has the balance %d, want %d", till, r.probeState(till).Balance, right)
		}
	}
	delete(want, "state changed")
	expect(t, "after the rebuild", r.replay("till", ""), counts, want)

	// A grain's sends arrive in order, so any that the rebuild made would arrive before these.
	for till := range s.sales {
		r.publish(event(till, &sale{Value: 1, Amount: 1}))
	}
	sends := s.booked + uint64(len(s.sales))
	testkit.Eventually(t, "the last sends are delivered", func() bool {
		return r.probeState("probe/sales").Sum >= s.takings+int64(len(s.sales))
	})
	got, after := r.probeState("probe/sales").Measured, lines(effects())
	if got != sends || after != before || before == 0 {
		t.Errorf("%d sends, want %d; %d messages and reminders, want %d", got, sends, after, before)
	}

	c.nodes[1].stop()
	c.nodes[2].stop()
	out, errs, exit := r.run("replay till --timeout 300ms", "")
	if exit == commands.ExitDone || out != "" || !strings.Contains(errs, "unavailable shards") {
		t.Errorf("without a quorum: exit %d: %s%s", exit, out, errs)
	}
}
