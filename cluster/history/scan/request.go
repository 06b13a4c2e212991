package scan

import (
	"github.com/granary-dev/granary/cluster/history/group"
	"github.com/granary-dev/granary/internal/entry"
	scanv1 "github.com/granary-dev/granary/proto/granary/scan/v1"
)

// Source is what a scan reads.
type Source uint8

// The sources.
const (
	// States has a row for each grain of a kind. Seq and Time are those of the grain's last record.
	States Source = iota + 1
	// Events has a row for each journaled event of a kind, whatever its outcome. Duplicates are not journaled.
	Events
	// Replies has a row for each reply to an event of a kind, deferred or not. Key and Seq name the event.
	Replies
	// Messages has a row for each message of a stream or topic.
	Messages
	// records is the source of [Cluster.Records].
	records
)

// Request selects rows. Except for the hints, its conditions are applied exactly, on the nodes that hold the data.
type Request struct {
	Source Source
	// Name is the kind or, for Messages, the stream or topic.
	Name string
	// Topic is the key prefix of a topic's grains, as in published.Selector. It is empty for a stream of kinds.
	Topic string
	// Types are full message names, former ones included. Empty means all. States ignores it.
	Types []string
	// At hides everything after a journal time, in Unix microseconds. 0 means the present.
	At int64

	Keys KeyRange
	// Hashes, if set, limits a scan of all shards to the grains that one of them has, or had before a split.
	Hashes *Hashes
	// Time and EventTime select by the row's fields, in their units.
	Time, EventTime Interval

	// Project cuts Data down to the top-level Fields. An untyped payload stays whole unless Fields is empty.
	Project bool
	Fields  []int32
	// Details fills the row's ID, Source, Grain, Reason, Reply, Value and Headers.
	Details bool

	// These are hints for Events, which a leader may ignore. Each is absent if it is empty. A wanted record matches one
	// of AppEvents, and ValueFields are the wanted top-level fields of its Value.
	AppEvents   []AppEvents
	ValueFields []int32
	// DecisionFields, with ValueFields, cuts an app's judgment down to these fields of its decision.
	DecisionFields []int32
	// Columns, with AppEvents and ValueFields, lets a leader read columnar copies. Their rows have no detail but Value.
	Columns *scanv1.Columns
	// Grouping, with AppEvents, lets a leader return one row for each group.
	Grouping *Grouping
	// Sieve, with AppEvents, lets a leader omit the events that the caller would discard.
	Sieve *scanv1.Sieve
}

// Hashes is a range of grain hashes. Both ends are included.
type Hashes struct{ First, Last uint64 }

// KeyRange holds the keys from From up to but excluding To, in byte order. An empty To means no upper bound.
type KeyRange struct{ From, To string }

// Key returns the range of one key.
func Key(key string) KeyRange { return KeyRange{key, key + "\x00"} }

// Prefix returns the range of the keys that start with a prefix. Keys are UTF-8, so none contains 0xff.
func Prefix(prefix string) KeyRange { return KeyRange{prefix, prefix + "\xff"} }

// Intersect returns the keys that are in both ranges.
func (r KeyRange) Intersect(o KeyRange) KeyRange {
	if r.To == "" || o.To != "" && o.To < r.To {
		r.To = o.To
	}
	return KeyRange{max(r.From, o.From), r.To}
}

func (r KeyRange) has(key []byte) bool {
	return string(key) >= r.From && (r.To == "" || string(key) < r.To)
}

// prefix returns what all keys of the range start with.
func (r KeyRange) prefix() string {
	n := 0
	for n < min(len(r.From), len(r.To)) && r.From[n] == r.To[n] {
		n++
	}
	return r.From[:n]
}

func (r KeyRange) single() bool { return r.To == r.From+"\x00" }

// Interval holds the times from From up to but excluding To. A bound of 0 is absent.
type Interval struct{ From, To int64 }

func (i Interval) has(t int64) bool { return i.overlaps(t, t) }

// Outcome is what became of an event.
type Outcome uint8

// The outcomes. The retry of a dead letter is another event, with its own seq.
const (
	Applied Outcome = iota + 1
	Rejected
	DeadLettered
)

// Row is a state, event, reply or message. Its slices share the memory of its batch.
type Row struct {
	// Key is the grain's key, or the message's.
	Key []byte
	Seq uint64
	// Time is the journal time in Unix microseconds.
	Time int64
	// EventTime is in Unix nanoseconds. It is the journal time if the publisher gave none.
	EventTime int64
	// Type is the full name of the message in Data. It is empty for states and untyped messages.
	Type string
	Data []byte
	// Position of the journal record. States have none.
	Position entry.Position

	Outcome Outcome
	// Deferred marks an event that left its reply to a later turn, and that reply.
	Deferred bool
	// Tombstone marks a message that deletes its key.
	Tombstone bool

	// ID and Source identify an event. A message has the ID that subscribers see.
	ID, Source []byte
	// Grain is the "kind/key" that sent the event or published the message, if any.
	Grain []byte
	// Reason explains a rejection or dead letter.
	Reason []byte
	// Reply is the turn's own reply, as an encoded google.protobuf.Any.
	Reply []byte
	// Value is what the turn computed from other grains, or nil.
	Value   []byte
	Headers []entry.Attribute

	// Group is nil unless the row stands for a group of records, of which it is one.
	Group *group.Group
}
