package segment

import (
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/internal/steps"
)

// slabGrains share their allocations.
const slabGrains = 256

// indexBuilder collects the grain index of a segment. An app adds several grains with each event, and most of them have
// one run, so a new grain allocates nothing of its own.
type indexBuilder struct {
	grains []*Grain
	// positions has the position in grains by the hash of the name. After a collision, the next free number is used.
	positions map[uint64]int
	slab      []grainWithRun
	names     strings.Builder

	// last is the grain of the last record, which a snapshot repeats.
	last *Grain
	name []byte
}

type grainWithRun struct {
	Grain
	first [1]Run
}

func (b *indexBuilder) add(block int, index uint64, r *entry.Record) {
	b.name = append(append(b.name[:0], r.Tenant...), 0)
	b.name = append(append(append(b.name, r.Kind...), 0), r.Key...)
	if b.last == nil || b.last.Name != string(b.name) {
		b.last = b.grain(b.name, xxhash.Sum64(b.name))
	}
	b.last.add(block, index, r)
}

// grain finds or creates one.
func (b *indexBuilder) grain(name []byte, hash uint64) *Grain {
	for ; ; hash++ {
		i, found := b.positions[hash]
		if !found {
			break
		}
		if b.grains[i].Name == string(name) {
			return b.grains[i]
		}
	}
	if len(b.slab) == 0 {
		b.slab = make([]grainWithRun, slabGrains)
		b.names.Reset()
		b.names.Grow(slabGrains * len(name))
	}
	start := b.names.Len()
	b.names.Write(name)
	g := &b.slab[0]
	g.Name, g.Runs = b.names.String()[start:], g.first[:0]
	b.positions[hash] = len(b.grains)
	b.grains, b.slab = append(b.grains, &g.Grain), b.slab[1:]
	return &g.Grain
}

// finish passes each page to write, in stored form and with the name of its first grain.
func (b *indexBuilder) finish(work *steps.Counter, write func(first string, data []byte)) {
	steps.Sort(work, b.grains, func(x, y *Grain) int { return strings.Compare(x.Name, y.Name) })
	p := page{make([]Grain, 0, min(len(b.grains), pageRuns))}
	var c codec
	for rest := b.grains; len(rest) > 0; {
		p.grains = p.grains[:0]
		for runs := 0; runs < pageRuns && len(rest) > 0; rest = rest[1:] {
			p.grains, runs = append(p.grains, *rest[0]), runs+len(rest[0].Runs)
		}
		write(p.grains[0].Name, c.encode(&p))
	}
}
