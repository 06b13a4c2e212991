// Package journal decides which entries of a shard's Raft log take effect.
//
// A leader builds an entry before Raft has placed it. An entry that lands anywhere else is fenced: it stays in the
// log, and every reader must skip it. persistence/verify and the simulator check this rule with their own copies.
package journal

import (
	"fmt"
	"iter"
	"math"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/granary-dev/granary/internal/entry"
)

// AnyData stands for a previous data entry that the reader does not know. Every entry is taken to follow it.
const AnyData = math.MaxUint64

// Slot is where an entry is in the log.
type Slot struct {
	// Lineage is the shard that owned the log at Index. Up to a split, that is an ancestor.
	Lineage     uint64
	Index, Term uint64
	// Previous is the last data entry before Index that took effect: an index, 0 for none, or AnyData.
	Previous uint64
}

// Fits reports whether an entry was built for the slot, and so takes effect.
func (s Slot) Fits(h *entry.Header) bool {
	follows := h.Previous == s.Previous || s.Previous == AnyData
	return h.Term == s.Term && h.Index == s.Index && follows && h.Lineage == s.Lineage
}

// Chain reads a log in order and skips the entries without effect.
type Chain struct {
	// Data is the last data entry that took effect, as in [Slot.Previous].
	Data      uint64
	LineageOf func(index uint64) uint64
}

// Open opens the next entry of the log. It returns nil for one that has no effect on grains. The reader aliases data.
func (c *Chain) Open(index, term uint64, typ raftpb.EntryType, data []byte) (*entry.Reader, error) {
	if typ > raftpb.EntryConfChangeV2 {
		return nil, fmt.Errorf("unknown Raft entry type %v: %w", typ, entry.ErrTooNew)
	}
	if typ != raftpb.EntryNormal || len(data) == 0 {
		return nil, nil
	}
	r, err := entry.Open(data)
	if err != nil || !(Slot{c.LineageOf(index), index, term, c.Data}).Fits(&r.Header) {
		return nil, err
	}
	c.Data = index
	return r, nil
}

// Next is [Chain.Open] for a Raft entry.
func (c *Chain) Next(e *raftpb.Entry) (*entry.Reader, error) {
	return c.Open(e.GetIndex(), e.GetTerm(), e.GetType(), e.GetData())
}

// Records yields the records of the next entry, if it has effect. Each is valid until the next.
func (c *Chain) Records(e *raftpb.Entry) iter.Seq2[*entry.Record, error] {
	r, err := c.Next(e)
	if r != nil {
		return Records(r)
	}
	return func(yield func(*entry.Record, error) bool) {
		if err != nil {
			yield(nil, err)
		}
	}
}

// Records yields an entry's records without advancing r. Each is valid until the next.
func Records(r *entry.Reader) iter.Seq2[*entry.Record, error] {
	return func(yield func(*entry.Record, error) bool) {
		reader := *r
		var rec entry.Record
		for {
			more, err := reader.Next(&rec)
			if !more && err == nil || !yield(&rec, err) || err != nil {
				return
			}
		}
	}
}
