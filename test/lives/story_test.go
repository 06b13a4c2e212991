package lives_test

import (
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	model "github.com/granary-dev/granary/test/lives"
)

// step is one line of a story. Shrinking may remove any other step, so it does nothing if it no longer applies.
type step struct {
	text string
	do   func(*run)
	// delay precedes the step while a version is pending, so that steps meet every phase of a backfill.
	delay    time.Duration
	required bool
}

// operation adds steps to a story.
type operation struct {
	name string
	// share is the part of all lives that have the operation, and weight is its frequency in those.
	share    float64
	weight   int
	generate func(*generator)
}

var traffic = []operation{
	{"pay", 1, 8, (*generator).pay},
	{"login", 0.6, 2, (*generator).login},
	{"news", 0.95, 9, (*generator).news},
	{"early-news", 0.5, 1, (*generator).earlyNews},
	{"batch", 0.5, 1, (*generator).batch},
	{"checkout/where", 0.2, 3, (*generator).webhook},
	{"retry", 0.5, 2, (*generator).retry},
	{"time/timers", 0.25, 7, (*generator).timers},
	{"checkout/alias", 0.3, 6, (*generator).charge},
	{"actors/conflict", 0.25, 1, (*generator).conflict},
}

var changes = []operation{
	{"import", 0.5, 3, (*generator).importFile},
	{"undo", 0.3, 2, (*generator).undo},
	{"retract", 0.7, 4, (*generator).retract},
	{"erase-card", 0.3, 2, func(g *generator) { g.erase("card") }},
	{"erase-device", 0.15, 2, func(g *generator) { g.erase("device") }},
	{"erasure/keys", 0.3, 4, (*generator).eraseAnyKey},
	{"add", 0.8, 3, (*generator).addFeatures},
	{"change", 0.4, 3, (*generator).changeFeature},
	{"time/change-ahead", 0.1, 2, (*generator).changeAhead},
	{"remove", 0.2, 1, (*generator).removeFeature},
	{"rename", 0.15, 1, (*generator).renameFeature},
	{"rename-entity", 0.15, 1, (*generator).renameEntity},
	{"rekey", 0.2, 2, (*generator).rekey},
	{"rule", 0.2, 1, (*generator).changeLimit},
	{"relabel", 0.2, 2, (*generator).relabel},
	{"checkout/switch-unless", 0.15, 2, (*generator).switchUnless},
	{"path", 0.15, 2, (*generator).correctPath},
	{"checkout/switch-alias", 0.3, 3, (*generator).switchAlias},
	{"actors/switch", 0.3, 2, (*generator).switchListener},
	{"formula", 0.15, 2, (*generator).changeFormula},
	{"owner", 0.1, 2, (*generator).changeOwner},
	{"rollback", 0.25, 2, (*generator).rollback},
	{"rebuild", 0.2, 2, (*generator).rebuild},
	{"list", 0.3, 2, (*generator).editList},
	{"block", 0.15, 1, (*generator).block},
	{"ttl", 0.12, 2, (*generator).idle},
	{"wait", 0.2, 2, (*generator).wait},
	{"restart", 0.2, 2, (*generator).restart},
	{"seal", 0.15, 1, (*generator).seal},
	{"split", 0.08, 2, (*generator).split},
	{"flood", 0.015, 4, (*generator).flood},
}

// generator writes the story of one seed. It never sees the node.
type generator struct {
	*rand.Rand
	seed    uint64
	without []string
	// uses says for each operation and trait whether this life has it.
	uses  map[string]bool
	story []step

	serial   int
	clock    time.Duration
	events   []model.Event
	payments []model.Event
	// unsent has the payments whose news came first.
	unsent   []model.Event
	files    []importedFile
	features []string
	shapes   []model.Feature
	flooded  bool
}

const operationsPerLife = 32

// generate returns the story of a seed, without some operations and traits.
func generate(seed uint64, without []string) *generator {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 0)), seed: seed, without: without, uses: map[string]bool{}}
	usual, rare := g.enable(traffic), g.enable(changes)
	g.createApp()
	for i := range operationsPerLife {
		g.clock += time.Duration(g.IntN(3)) * time.Hour
		switch {
		case i < 4:
			g.pay()
		case len(rare) > 0 && g.chance(0.3):
			pick(g, rare...).generate(g)
			g.checkSome()
		case len(usual) > 0:
			pick(g, usual...).generate(g)
		}
	}
	g.checkAll()
	if g.uses["seal"] {
		g.seal()
		g.checkAll()
	}
	return g
}

// include decides whether the life has an operation or a trait. That depends only on the seed and the name, so a new
// name does not change the lives that lack it. Leaving out "GROUP/" leaves out all names that start with it.
func (g *generator) include(name string, share float64) bool {
	own := rand.New(rand.NewPCG(g.seed, uint64(crc32.ChecksumIEEE([]byte(name)))))
	group, _, _ := strings.Cut(name, "/")
	g.uses[name] = own.Float64() < share && !slices.Contains(g.without, name) && !slices.Contains(g.without, group+"/")
	return g.uses[name]
}

// enable returns the operations of this life, each as often as its weight.
func (g *generator) enable(all []operation) (enabled []operation) {
	for _, o := range all {
		if g.include(o.name, o.share) {
			enabled = append(enabled, slices.Repeat([]operation{o}, o.weight)...)
		}
	}
	return enabled
}

func (g *generator) add(text string, do func(*run)) {
	g.story = append(g.story, step{text: text, do: do, delay: time.Duration(g.IntN(1500)) * time.Millisecond})
}

func (g *generator) name(prefix string) string {
	g.serial++
	return fmt.Sprint(prefix, g.serial)
}

func (g *generator) chance(p float64) bool { return g.Float64() < p }

func pick[T any](g *generator, from ...T) T { return from[g.IntN(len(from))] }
