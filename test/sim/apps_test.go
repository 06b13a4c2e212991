package sim

import (
	"slices"
	"testing"
	"time"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app/kinds"
)

// TestAppWorkload runs an app's events, decisions, labels, versions and backfills through the faults. Every eighth seed
// has one node, and every eighth from the third has no faults.
func TestAppWorkload(t *testing.T) {
	runAppSeeds(t, 3, func(*Options) {}, "provisional event with a stale copy", "backfill across a split",
		"crash during a backfill", "workers overlap", "samples stalled", "repeated event", "decision by a recheck",
		"label withdrawn", "label of a stopped event", "decision with a call", "held event counted",
		"undisturbed pair", "indexed case", "case fetched", "fetch without a result")
}

// TestRankWorkload does the same for an app that ranks a changing catalogue.
func TestRankWorkload(t *testing.T) {
	runAppSeeds(t, 1, func(o *Options) { o.Ranking = true }, "full list", "short list", "degraded list",
		"repeated list", "next page", "click")
}

// runAppSeeds runs the seeds that the flags ask for, or else at least minSeeds.
func runAppSeeds(t *testing.T, minSeeds int, tune func(*Options), cases ...string) {
	catalog, err := grains.NewCatalog(slices.Concat(binaries()[0].Kinds(), kinds.All())...)
	if err != nil {
		t.Fatal(err)
	}
	all, least, faults := fresh(*seeds, max(3, *nodes)), *seeds, map[string]int{}
	var missing []string
	if *seeds == usualSeeds {
		// Any change to the code changes what a seed does, so seeds run until they have met every case.
		least, missing = minSeeds, cases
		for i := range all {
			all[i] = run{uint64(i + 1), 3}
		}
	}
	for i, s := range all {
		if i >= least && len(missing) == 0 {
			break
		}
		o := options(s)
		o.Catalog, o.Raised, o.Clients, o.Operations, o.Virtual = catalog, nil, 2, 1, 15*time.Second
		if o.Verify != nil {
			o.Verify = func(disk *Disk, dir string) error { return verifyDisk(catalog, disk, dir) }
		}
		switch s.seed % 8 {
		case 0:
			o.Nodes = 1
		case 3:
			o.Faults, o.Virtual = &Faults{}, 8*time.Second
		}
		tune(&o)
		r := Run(t, o)
		if err := r.Problem(again(t.Name(), s)); err != nil {
			t.Fatal(err)
		}
		if i == 0 && *seeds == usualSeeds {
			if other := Run(t, o); other.Hash != r.Hash {
				t.Errorf("two runs of seed %d differ (-timeline 1000000 shows where): %s", s.seed,
					firstDifference(r.Timeline, other.Timeline))
			}
		}
		for fault, n := range r.Faults {
			faults[fault] += n
		}
		missing = slices.DeleteFunc(missing, func(name string) bool { return faults[name] > 0 })
		t.Logf("after seed %d, these cases are missing: %q", s.seed, missing)
	}
	if t.Log(faults); len(missing) > 0 {
		t.Errorf("no seed met these cases: %q", missing)
	}
}
