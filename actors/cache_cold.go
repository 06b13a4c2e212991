package actors

// A cold state is the encoded head of a grain with RarelyUsed. A leader keeps those in the part of the pool that the
// activations leave free, so that a load needs no lookup in the store (docs/adr/0007).

// maxColdShare is the fraction of the pool that cold states may take.
const maxColdShare = 2

// keepColdStates follows the start of a leadership, because only leaders load grains.
func (c *grainCache) keepColdStates() {
	var kinds []string
	for _, kind := range c.cfg.Catalog.Kinds() {
		if kind.RarelyUsed && !kind.OneEvent {
			kinds = append(kinds, kind.Name)
		}
	}
	c.index.Heads.Cache(kinds)
	c.residents.pool.leaders.Add(1)
}

func (c *grainCache) dropColdStates() {
	c.index.Heads.Cache(nil)
	c.residents.pool.leaders.Add(-1)
}

// trimColdStates gives each leader an equal share, because hashing spreads such grains evenly.
func (c *grainCache) trimColdStates() {
	if !c.leading {
		return
	}
	p := c.residents.pool
	free := min(p.budget-p.Used(), p.budget/maxColdShare)
	c.index.Heads.TrimCache(int(max(free, 0) / p.leaders.Load()))
}
