package segment

import (
	"context"
	"iter"
	"slices"
	"sort"
	"strings"
	"unsafe"

	"github.com/granary-dev/granary/internal/entry"
)

// pageRuns is the number of runs after which an index page ends.
const pageRuns = 4096

// Grain locates the records of one grain in a segment.
type Grain struct {
	// Name is tenant, 0x00, kind, 0x00, key.
	Name string
	// Previous is the index that the back pointer of the grain's first numbered record leads to, or 0.
	Previous uint64
	// Runs are in journal order. They must not be modified.
	Runs []Run
}

// Run is a series of one grain's records in one block.
type Run struct {
	Block int
	// First is the seq of the first numbered record. Count is 0 if the run has none.
	First, Count uint64
	// Snapshot is the seq of the snapshot or seek point that ends the run, or 0.
	Snapshot uint64
	// Deleted means that the run ends with a tombstone.
	Deleted bool
}

func (g *Grain) add(block int, index uint64, r *entry.Record) {
	numbered := r.Type.Numbered()
	snapshot := r.Type == entry.Snapshot && r.Snapshot.Chunk == 1 || numbered && r.SeekPoint()
	if numbered && r.Back != 0 && !slices.ContainsFunc(g.Runs, func(run Run) bool { return run.Count > 0 }) {
		g.Previous = index - r.Back
	}
	last := Run{Block: -1}
	if len(g.Runs) > 0 {
		last = g.Runs[len(g.Runs)-1]
	}
	next := last.First + last.Count
	if last.Block != block || last.Deleted || last.Snapshot != 0 && (numbered || snapshot) ||
		numbered && r.Seq != next {
		if numbered {
			next = r.Seq
		}
		g.Runs = append(g.Runs, Run{Block: block, First: next})
	}
	run := &g.Runs[len(g.Runs)-1]
	if numbered {
		run.Count++
		run.Deleted = r.Type == entry.Tombstone
	}
	if snapshot {
		run.Snapshot = r.Seq
	}
}

// page is a part of the grain index.
type page struct{ grains []Grain }

func (p *page) code(c *codec) {
	lengths, prefixes, names, previous := c.column(), c.column(), c.column(), c.column()
	blocks, seqs, counts, snapshots, deleted := c.column(), c.column(), c.column(), c.column(), c.column()
	var before string
	each(lengths, &p.grains, func(g *Grain) {
		var shared uint8
		for int(shared) < min(len(before), len(g.Name), 255) && before[shared] == g.Name[shared] {
			shared++
		}
		suffix := g.Name[shared:]
		number(prefixes, &shared)
		if names.text(&suffix); c.reading && c.require(int(shared) <= len(before)) {
			g.Name = before[:shared] + suffix
		}
		before = g.Name
		number(previous, &g.Previous)
		var last Run
		each(lengths.at(0), &g.Runs, func(r *Run) {
			relative(blocks, &r.Block, last.Block)
			relative(seqs, &r.First, last.First+last.Count)
			number(counts, &r.Count)
			number(snapshots, &r.Snapshot)
			deleted.flag(&r.Deleted)
			last = *r
		})
	})
}

func (p *page) memory() int {
	n := cap(p.grains) * int(unsafe.Sizeof(Grain{}))
	for _, g := range p.grains {
		n += len(g.Name) + cap(g.Runs)*int(unsafe.Sizeof(Run{}))
	}
	return n
}

// Grain looks up a grain by its [Grain.Name].
func (r *Reader) Grain(ctx context.Context, name []byte) (Grain, bool, error) {
	n := sort.Search(len(r.pages), func(i int) bool { return r.pages[i].first > string(name) })
	if n == 0 {
		return Grain{}, false, nil
	}
	p, err := load(ctx, r, r.pages[n-1].section, new(page))
	if err != nil {
		return Grain{}, false, err
	}
	i, found := sort.Find(len(p.grains), func(i int) int { return strings.Compare(string(name), p.grains[i].Name) })
	if !found {
		return Grain{}, false, nil
	}
	for _, run := range p.grains[i].Runs {
		if run.Block < 0 || run.Block >= len(r.blocks) {
			return Grain{}, false, r.info.damaged("its index refers to block %d", run.Block)
		}
	}
	return p.grains[i], true, nil
}

// HasPrefix reports whether the name of any grain starts with prefix.
func (r *Reader) HasPrefix(ctx context.Context, prefix string) (bool, error) {
	n := sort.Search(len(r.pages), func(i int) bool { return r.pages[i].first >= prefix })
	if found := n < len(r.pages) && strings.HasPrefix(r.pages[n].first, prefix); found || n == 0 {
		return found, nil
	}
	p, err := load(ctx, r, r.pages[n-1].section, new(page))
	return slices.ContainsFunc(p.grains, func(g Grain) bool { return strings.HasPrefix(g.Name, prefix) }), err
}

// Grains yields the grain index in name order.
func (r *Reader) Grains(ctx context.Context) iter.Seq2[Grain, error] {
	return func(yield func(Grain, error) bool) {
		for _, ref := range r.pages {
			p, err := load(ctx, r, ref.section, new(page))
			if err != nil {
				yield(Grain{}, err)
				return
			}
			for _, g := range p.grains {
				if !yield(g, nil) {
					return
				}
			}
		}
	}
}
