package lives_test

import (
	"flag"
	"fmt"
	"go/build"
	"strings"
	"sync"
	"testing"

	"github.com/granary-dev/granary/test/testkit"
)

var (
	firstSeed = flag.Uint64("seed", testkit.Seed(), "the first `seed` of TestRandomLives")
	seeds     = flag.Uint64("seeds", 100, "the `number` of random lives")
	without   = flag.String("without", "", "the `names` of operations and traits to leave out, separated by commas")
	shrinks   = flag.Bool("shrink", true, "shorten the story of a life that fails")
)

func TestRandomLives(t *testing.T) {
	var mu sync.Mutex
	total := map[string]int{}
	t.Cleanup(func() {
		for name, count := range sorted(total) {
			t.Logf("%9d  %s", count, name)
		}
	})
	for seed := *firstSeed; seed < *firstSeed+*seeds; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			counts := live(t, seed, *without)
			mu.Lock()
			defer mu.Unlock()
			for name, count := range counts {
				total[name] += count
			}
		})
	}
}

func storyOf(t *testing.T, seed uint64, without string) []step {
	g := generate(seed, strings.FieldsFunc(without, func(r rune) bool { return r == ',' }))
	for _, name := range g.without {
		if _, ok := g.uses[name]; !ok && !strings.HasSuffix(name, "/") {
			t.Fatalf("there is no operation or trait %q", name)
		}
	}
	return g.story
}

// live plays the life of a seed, and reports its story if it diverges.
func live(t *testing.T, seed uint64, without string) (counts map[string]int) {
	story := storyOf(t, seed, without)
	fixed := fmt.Sprintf(`{"WHAT MUST HOLD", %d, %q, %#x},`, seed, without, checksumOf(story))
	res := play(t, story)
	d := res.divergence
	if d == nil {
		return res.counts
	}
	if *shrinks {
		story, d = shrink(story, d, func(shorter []step) *divergence { return play(t, shorter).divergence })
	}
	command := fmt.Sprint("make lives SEEDS=1 SEED=", seed)
	if without != "" {
		command += " WITHOUT=" + without
	}
	t.Errorf("the node and the model diverge:\n%s=> %s: %s\nTo repeat: %s\nFor fixedLives: %s",
		format(story[:d.step+1]), d.reader, d.detail, command, fixed)
	return res.counts
}

func TestModelImportsOnlyTheStandardLibrary(t *testing.T) {
	p, err := build.ImportDir(".", 0)
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range append(p.Imports, p.TestImports...) {
		if strings.Contains(path, ".") {
			t.Errorf("the model imports %s", path)
		}
	}
}
