package sim

import (
	"slices"
	"testing"
	"time"

	"github.com/granary-dev/granary/grains"
	brokerkinds "github.com/granary-dev/granary/internal/broker/queue"
)

// TestMessaging runs producers and consumers through the faults. Every fourth seed has one node.
func TestMessaging(t *testing.T) {
	count, faults := *seeds, map[string]int{}
	if count == usualSeeds {
		count = 2
	}
	for i, s := range fresh(count, several) {
		o := options(s)
		o.Catalog, o.Raised, o.Clients, o.Operations, o.Virtual = withMessaging(o.Catalog), nil, 4, 100, 12*time.Second
		if s.seed%4 == 0 {
			o.Nodes = 1
		}
		r := Run(t, o)
		if err := r.Problem(again("TestMessaging", s)); err != nil {
			t.Fatal(err)
		}
		if i == 0 && Run(t, o).Hash != r.Hash {
			t.Errorf("two runs of seed %d differ", s.seed)
		}
		for fault, n := range r.Faults {
			faults[fault] += n
		}
		faults["leader change"] += r.LeaderChanges
	}
	t.Logf("%d seeds: %v", count, faults)
}

// withMessaging adds the kinds of the messaging workload.
func withMessaging(c *grains.Catalog) *grains.Catalog {
	c, err := grains.NewCatalog(append(slices.Concat(c.Kinds(), brokerkinds.Kinds()), echoKind.MustDefine())...)
	if err != nil {
		panic(err)
	}
	return c
}
