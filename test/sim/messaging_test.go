package sim

import (
	"slices"
	"testing"
	"time"

	"github.com/granary-dev/granary/grains"
	brokerkinds "github.com/granary-dev/granary/grains/system/queue"
)

// TestMessaging runs producers and consumers through the faults. Every fourth seed has one node.
func TestMessaging(t *testing.T) {
	all, faults := fresh(*seeds, several), map[string]int{}
	if *seeds == usualSeeds {
		// Seed 301 loses a link with several reads open. Seed 385 promotes a learner whose manifest lags.
		all = []run{{301, 5}, {385, 3}, all[0]}
	}
	for i, s := range all {
		o := options(s)
		o.Catalog, o.Raised, o.Clients, o.Operations, o.Virtual = withMessaging(o.Catalog), nil, 4, 100, 12*time.Second
		if s.seed%4 == 0 {
			o.Nodes = 1
		}
		r := Run(t, o)
		if err := r.Problem(again("TestMessaging", s)); err != nil {
			t.Fatal(err)
		}
		if i == 0 {
			if other := Run(t, o); other.Hash != r.Hash {
				t.Errorf("two runs of seed %d differ (-timeline 1000000 shows where): %s", s.seed,
					firstDifference(r.Timeline, other.Timeline))
			}
		}
		for fault, n := range r.Faults {
			faults[fault] += n
		}
		faults["leader change"] += r.LeaderChanges
	}
	t.Logf("%d seeds: %v", len(all), faults)
}

// withMessaging adds the kinds of the messaging workload.
func withMessaging(c *grains.Catalog) *grains.Catalog {
	c, err := grains.NewCatalog(append(slices.Concat(c.Kinds(), brokerkinds.Kinds()), echoKind.MustDefine())...)
	if err != nil {
		panic(err)
	}
	return c
}
