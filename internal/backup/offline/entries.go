package offline

import (
	"bytes"
	"iter"
	"slices"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/persistence/entry"
)

// Chain is the index of the last data entry that took effect. It tells such entries from fenced ones.
type Chain uint64

// Next opens the next entry of the log. It returns nil for one that has no effect on grains.
func (c *Chain) Next(e *raftpb.Entry) (*entry.Reader, error) {
	if e.GetType() != raftpb.EntryNormal || len(e.GetData()) == 0 {
		return nil, nil
	}
	r, err := entry.Open(e.GetData())
	if err != nil || r.Header.Index != e.GetIndex() || r.Header.Term != e.GetTerm() || r.Header.Previous != uint64(*c) {
		return nil, err
	}
	*c = Chain(e.GetIndex())
	return r, nil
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

// MarksLoss reports whether an entry was written by persistence.Rebuild.MarkLost.
func MarksLoss(typ raftpb.EntryType, data []byte) bool {
	if typ != raftpb.EntryConfChangeV2 {
		return false
	}
	change := &raftpb.ConfChangeV2{}
	return proto.Unmarshal(data, change) == nil && bytes.HasPrefix(change.GetContext(), []byte("lost"))
}

// Trim returns an entry with only its first n records, and with placeholders for records of the given types, which
// must be types that are alone in their entry.
func Trim(r *entry.Reader, n int, blank ...entry.Type) (*raftpb.Entry, error) {
	h := r.Header
	e := &raftpb.Entry{Index: &h.Index, Term: &h.Term, Data: r.Data()}
	changed := n < r.Count
	if !changed && r.Count != 1 {
		return e, nil
	}
	var b entry.Builder
	b.Reset(h.TimeBase)
	for rec, err := range Records(r) {
		if err != nil {
			return nil, err
		}
		if slices.Contains(blank, rec.Type) {
			rec, changed = &entry.Record{Type: entry.CompactionMark, Time: rec.Time}, true
		}
		if changed && b.Len() < n {
			b.Append(rec)
		}
	}
	if changed {
		e.Data = b.Close(h)
	}
	return e, nil
}
