package actors

// JournalEnd describes the applied end of a shard's journal.
type JournalEnd struct {
	Shard, Index uint64
	// Time of the last record, in Unix microseconds.
	Time int64
	// Parent is the shard that this one was split from at SplitIndex, and NewestChild the last one split from it.
	Parent, SplitIndex, NewestChild uint64
}

// JournalEnd returns how far the journal is applied.
func (s *Shard) JournalEnd() JournalEnd {
	end := JournalEnd{Shard: s.cfg.Shard, Index: s.Applied(), Time: s.index.LastTime(), NewestChild: s.index.Gave()}
	end.Parent, end.SplitIndex, _ = s.index.Parent()
	return end
}
