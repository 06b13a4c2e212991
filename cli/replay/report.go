package replay

import (
	"cmp"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/structpb"
)

// Category is what a difference or an example is about.
type Category uint8

// The categories, in the order of a report.
const (
	State Category = iota
	// Rejection is added if new logic rejects an applied event, and changed if it gives another reason.
	Rejection
	// Deletion is added if new logic deletes the grain.
	Deletion
	// Reply includes deferrals and the answers to them.
	Reply
	Message
	Send
	Reminder
	// Decision, Failure and Gap have only examples.
	Decision
	Failure
	Gap
)

func (c Category) String() string {
	return [...]string{"state", "rejection", "deletion", "reply", "message", "send", "reminder", "decision", "failure",
		"gap"}[c]
}

// MarshalText implements encoding.TextMarshaler.
func (c Category) MarshalText() ([]byte, error) { return []byte(c.String()), nil }

// Subject is a category, and the stream or message type within it.
type Subject struct {
	Category Category `json:"category"`
	Name     string   `json:"name"`
}

// Difference counts how new logic departs from the journal in one subject.
type Difference struct {
	Subject
	Added   uint64 `json:"added"`
	Removed uint64 `json:"removed"`
	Changed uint64 `json:"changed"`
}

// Differences are sorted by subject.
type Differences []Difference

func (all *Differences) add(d Difference) {
	i, found := slices.BinarySearchFunc(*all, d, func(a, b Difference) int {
		return cmp.Or(cmp.Compare(a.Category, b.Category), cmp.Compare(a.Name, b.Name))
	})
	if !found {
		*all = slices.Insert(*all, i, Difference{Subject: d.Subject})
	}
	sum := &(*all)[i]
	sum.Added, sum.Removed, sum.Changed = sum.Added+d.Added, sum.Removed+d.Removed, sum.Changed+d.Changed
}

// Example is one difference, failure or gap.
type Example struct {
	Subject
	Grain string    `json:"grain"`
	Seq   uint64    `json:"seq"`
	Time  time.Time `json:"time"`
	// Event is the type of the event, if the example is about a turn.
	Event string `json:"event,omitempty"`
	Note  string `json:"note,omitempty"`
	// Recorded and Replayed are nil where there is nothing.
	Recorded *structpb.Struct `json:"-"`
	Replayed *structpb.Struct `json:"-"`
}

// Counts are sums over the grains that exist at the end of the history.
type Counts struct {
	Grains uint64 `json:"grains"`
	// Events were run again. SkippedEvents came after a failure, or between a gap and the next snapshot.
	Events        uint64 `json:"events"`
	SkippedEvents uint64 `json:"skippedEvents"`
	// DifferingEvents have another outcome or other effects.
	DifferingEvents uint64 `json:"differingEvents"`
	// FailedGrains have an event that new logic cannot handle.
	FailedGrains uint64 `json:"failedGrains"`
	// IncompleteGrains lack some of their records.
	IncompleteGrains uint64 `json:"incompleteGrains"`
	// UnverifiedStates could not be compared at the grain's last record.
	UnverifiedStates uint64 `json:"unverifiedStates"`
	// ExpiredMessages were removed from turns that differ, so they could not be compared.
	ExpiredMessages uint64 `json:"expiredMessages"`
}

// Add adds the counts of another part.
func (c *Counts) Add(o Counts) {
	c.Grains += o.Grains
	c.Events += o.Events
	c.SkippedEvents += o.SkippedEvents
	c.DifferingEvents += o.DifferingEvents
	c.FailedGrains += o.FailedGrains
	c.IncompleteGrains += o.IncompleteGrains
	c.UnverifiedStates += o.UnverifiedStates
	c.ExpiredMessages += o.ExpiredMessages
}

// Sealed describes the end of an archive, which lacks the recent log.
type Sealed struct {
	// Earliest and Latest bound the journal times at which the shards' histories end.
	Earliest time.Time `json:"earliest,omitzero"`
	Latest   time.Time `json:"latest,omitzero"`
	// Shards have sealed history, and EmptyShards have none. An archive of shard 1 alone does not reveal the others.
	Shards      []uint64 `json:"shards,omitempty"`
	EmptyShards []uint64 `json:"emptyShards,omitempty"`
}

// Report is the result of a replay.
type Report struct {
	Kind    string `json:"kind"`
	Version uint32 `json:"version"`
	Part    string `json:"part"`
	Counts
	Differences Differences `json:"differences"`
	Backtest    *Backtest   `json:"backtest,omitempty"`
	// ExpiredShards have lost records of the kind to retention.
	ExpiredShards []uint64 `json:"expiredShards,omitempty"`
	// SealedOnly is nil unless the source is an archive.
	SealedOnly *Sealed `json:"sealedOnly,omitempty"`
	// Examples are sorted by category and time.
	Examples []Example `json:"-"`

	transactions transactions // until a backtest has counted them
}

func newReport(o *Options) *Report {
	r := &Report{Kind: o.Kind.Name, Version: o.Kind.Version, Part: o.Part.String(), Differences: Differences{}}
	if o.Policy != nil {
		r.Backtest = &Backtest{}
	}
	return r
}

// Incomplete reports whether history is missing, other than the recent log that an archive never has.
func (r *Report) Incomplete() bool { return r.IncompleteGrains > 0 || len(r.ExpiredShards) > 0 }

// Differs reports whether new logic changes anything.
func (r *Report) Differs() bool { return len(r.Differences) > 0 || r.DifferingEvents > 0 }

func (r *Report) cover(shard uint64, c Coverage) {
	if c.Expired {
		r.ExpiredShards = []uint64{shard}
	}
	switch end := time.UnixMicro(c.Through).UTC(); {
	case c.SealedOnly && c.Through == 0:
		r.SealedOnly = &Sealed{EmptyShards: []uint64{shard}}
	case c.SealedOnly:
		r.SealedOnly = &Sealed{Earliest: end, Latest: end, Shards: []uint64{shard}}
	}
}

func (r *Report) add(o *Report, examples int) {
	r.Counts.Add(o.Counts)
	for _, d := range o.Differences {
		r.Differences.add(d)
	}
	if o.Backtest != nil {
		r.Backtest.Add(o.Backtest)
		r.transactions.merge(o.transactions)
		o.transactions = nil
	}
	r.ExpiredShards = union(r.ExpiredShards, o.ExpiredShards)
	if o.SealedOnly != nil {
		r.SealedOnly = cmp.Or(r.SealedOnly, &Sealed{})
		r.SealedOnly.add(o.SealedOnly)
	}
	r.Examples = append(r.Examples, o.Examples...)
	slices.SortStableFunc(r.Examples, func(a, b Example) int {
		return cmp.Or(cmp.Compare(a.Category, b.Category), a.Time.Compare(b.Time), cmp.Compare(a.Grain, b.Grain))
	})
	var kept [Gap + 1]int
	r.Examples = slices.DeleteFunc(r.Examples, func(e Example) bool {
		kept[e.Category]++
		return kept[e.Category] > examples
	})
}

func (s *Sealed) add(o *Sealed) {
	if s.Earliest.IsZero() || !o.Earliest.IsZero() && o.Earliest.Before(s.Earliest) {
		s.Earliest = o.Earliest
	}
	if o.Latest.After(s.Latest) {
		s.Latest = o.Latest
	}
	s.Shards, s.EmptyShards = union(s.Shards, o.Shards), union(s.EmptyShards, o.EmptyShards)
}

func union(a, b []uint64) []uint64 {
	a = append(a, b...)
	slices.Sort(a)
	return slices.Compact(a)
}
