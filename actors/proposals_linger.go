package actors

import "slices"

// lingerBytes is the size from which an entry gains little by waiting.
const lingerBytes = 16 << 10

// lingers reports whether the open entry waits for the next tick, because it has only turns of sends that nobody
// awaits. A node ticks all its shards at once, so their entries share a sync and a frame. Reads see these turns
// meanwhile, and end the wait if they need the commit.
func (s *Shard) lingers() bool {
	f := &s.proposals.open
	if !s.cfg.Linger || f.awaited || len(f.batches)+len(f.settles) > 0 || s.proposals.builder.Size() >= lingerBytes {
		return false
	}
	needsCommit := func(r *Read) bool { return r.wait >= s.proposals.next }
	readsRecords := func(r *Read) bool { return r.Tail.Filter.Stream == "" } // a message is an effect, and never waits
	return !slices.ContainsFunc(s.reads.waiting, needsCommit) && !slices.ContainsFunc(s.reads.tails, readsRecords)
}

// endLinger lets the open entry be proposed. The wait so far does not count as commit latency.
func (p *proposals) endLinger() {
	if p.builder.Len() > 0 && !p.open.awaited && p.cfg.Linger {
		p.open.awaited, p.open.since = true, p.journal.time
	}
}
