package offline

import (
	"bytes"
	"slices"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence/journal"
)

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
	for rec, err := range journal.Records(r) {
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
