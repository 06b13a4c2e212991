package actors

import "slices"

// lingerBytes is the size from which an entry gains little by waiting.
const lingerBytes = 16 << 10

// lingers reports whether the open entry waits for the next tick, because it has only turns of sends that nobody
// awaits. A node ticks all its shards at once, so their entries share a sync and a frame. Reads see these turns
// meanwhile, and end the wait if they need the commit.
func (s *Shard) lingers() bool {
	f := &s.open
	if !s.cfg.Linger || f.awaited || len(f.batches)+len(f.settles) > 0 || s.builder.Size() >= lingerBytes {
		return false
	}
	needsCommit := func(r *Read) bool { return r.wait >= s.next }
	readsRecords := func(r *Read) bool { return r.Tail.Filter.Stream == "" } // a message is an effect, and never waits
	return !slices.ContainsFunc(s.reads, needsCommit) && !slices.ContainsFunc(s.tails, readsRecords)
}

// endLinger lets the open entry be proposed. The wait so far does not count as commit latency.
func (s *Shard) endLinger() {
	if s.builder.Len() > 0 && !s.open.awaited && s.cfg.Linger {
		s.open.awaited, s.open.since = true, s.journal.time
	}
}

// Hurry makes the targets commit the sends that are on their way without lingering. Call it before waiting for
// [Shard.Delivered].
func (s *Shard) Hurry() { s.outbox.hurry = s.cfg.Linger }

// hurryTargets sends an empty Inbound after each target's last one.
func (o *outbox) hurryTargets(s *Shard, fx *Effects) {
	if !o.hurry {
		return
	}
	o.hurry = false
	for _, t := range o.pending {
		if len(t.flying) == 0 || t.flying[len(t.flying)-1].hurried {
			continue
		}
		t.flying[len(t.flying)-1].hurried = true
		fx.Sends = append(fx.Sends, &Inbound{From: s.cfg.Shard, To: t.shard, Lineage: s.index.Lineage()})
	}
}
