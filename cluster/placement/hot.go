package placement

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// When a shard is split because it is hot.
const (
	// splitLeast is what it must do at least, in turns a second: below it no shard holds anybody up.
	splitLeast = 5_000
	// splitShare is how much of what a node does on average a shard may do: with more it cannot be made even by who leads. Each split copies
	// the whole past, so it is not less.
	splitShare = 0.75
	// splitGrain is the most that one grain may do of it, for that stays whole.
	splitGrain = 0.5
	// splitMost is how many shards there are at most behind it.
	splitMost = 4096
)

// divide splits the hottest shard, where nothing else is to be done. A shard works on one processor at a time, and the halves are led by
// different nodes as soon as their loads are known. It is never done for a shard's size: each half keeps the whole past.
func (p *planner) divide() []Decision {
	if len(p.v.Load) == 0 || len(p.leaders()) == 0 || p.v.Table.Parting() != nil || len(p.shards) >= splitMost {
		return nil
	}
	total := 0.0
	for _, s := range p.shards {
		load, measured := p.v.Load[s.ID]
		if s.pending || !s.reported || !measured {
			return nil
		}
		total += load
	}
	mean := total / float64(len(p.leaders()))
	byLoad := slices.Clone(p.shards)
	slices.SortStableFunc(byLoad, func(a, b *plannedShard) int { return cmp.Compare(p.v.Load[b.ID], p.v.Load[a.ID]) })
	for _, s := range byLoad {
		load := p.v.Load[s.ID]
		if load < splitLeast || load <= splitShare*mean {
			break
		}
		what := fmt.Sprintf("%s runs %.0f turns per second (the mean per node is %.0f)", s.Name(), load, mean)
		if grain := p.v.Hottest[s.ID]; grain > splitGrain {
			p.wait("%s but will not be split: a single grain accounts for %.0f %% of them, "+
				"and a grain cannot be split", what, 100*grain)
			continue
		}
		if rest := time.Duration(p.v.SplitRests-p.v.Now) * time.Microsecond; rest > 0 {
			p.wait("%s but will not be split for another %s: the previous split was slow", what,
				rest.Round(time.Second))
			return nil
		}
		d, err := Split(p.v, s.ID)
		if err != nil {
			p.wait("%s but cannot be split: %v", what, err)
			continue
		}
		d.Why = what
		return []Decision{*d}
	}
	return nil
}
