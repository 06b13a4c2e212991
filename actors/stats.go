package actors

// Stats are counters since the shard was made.
type Stats struct {
	Turns, Rejected, DeadLetters, Duplicates, Sends, Snapshots, Activations, Passivations, Entries, Checkpoints uint64
	// Evictions are the passivations for lack of memory, and Reloads the activations of recently evicted grains.
	Evictions, Reloads uint64
	// IndexEntries are the grains that were created without an activation.
	IndexEntries uint64
	// HeadLookups are the loads that have searched the store.
	HeadLookups uint64
	// Answers are the replies to events of this shard that later turns gave.
	Answers uint64
	// Reminders that fired.
	Reminders uint64
	// Cut are the grains that were snapshotted because the version of their logic was raised.
	Cut uint64
	// Events are the turns of events that clients published, and EventBytes the payloads of all turns.
	Events, EventBytes uint64
	// StateWork is the encoded bytes of the states that were measured, plus those of the states that were encoded.
	StateWork uint64
	// Commits are how long entries took from their first turn until they were applied, to the precision of a step.
	Commits Latencies
}

// Add adds the counters of another shard.
func (s *Stats) Add(o Stats) {
	s.Turns += o.Turns
	s.Rejected += o.Rejected
	s.DeadLetters += o.DeadLetters
	s.Duplicates += o.Duplicates
	s.Sends += o.Sends
	s.Snapshots += o.Snapshots
	s.Activations += o.Activations
	s.Passivations += o.Passivations
	s.Evictions += o.Evictions
	s.Reloads += o.Reloads
	s.IndexEntries += o.IndexEntries
	s.HeadLookups += o.HeadLookups
	s.Entries += o.Entries
	s.Checkpoints += o.Checkpoints
	s.Reminders += o.Reminders
	s.Cut += o.Cut
	s.Answers += o.Answers
	s.Events += o.Events
	s.EventBytes += o.EventBytes
	s.StateWork += o.StateWork
	s.Commits.Add(&o.Commits)
}
