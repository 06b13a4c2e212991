package journal

import (
	"errors"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/granary-dev/granary/internal/entry"
)

func TestChainSkipsEntriesBuiltForAnotherSlot(t *testing.T) {
	for name, c := range map[string]struct {
		lineage, index, term, previous uint64
		data, want                     uint64 // of the chain, before and after
	}{
		"fits":             {2, 9, 3, 7, 7, 9},
		"lineage":          {1, 9, 3, 7, 7, 7},
		"index":            {2, 8, 3, 7, 7, 7},
		"term":             {2, 9, 2, 7, 7, 7},
		"previous":         {2, 9, 3, 8, 7, 7},
		"unknown previous": {2, 9, 3, 8, AnyData, 9},
		"still unknown":    {1, 9, 3, 8, AnyData, AnyData},
	} {
		chain := Chain{Data: c.data, LineageOf: func(uint64) uint64 { return 2 }}
		h := entry.Header{Lineage: c.lineage, Index: c.index, Term: c.term, Previous: c.previous}
		r, err := chain.Open(9, 3, raftpb.EntryNormal, new(entry.Builder).Close(h))
		if err != nil || chain.Data != c.want || (r != nil) != (c.want == 9) {
			t.Errorf("%s: got %v, %v and data index %d; want %d", name, r, err, chain.Data, c.want)
		}
	}
}

func TestChainRefusesWhatItCannotRead(t *testing.T) {
	for typ, want := range []error{entry.ErrCorrupt, nil, nil, entry.ErrTooNew} {
		var got error
		for _, got = range new(Chain).Records(&raftpb.Entry{Type: new(raftpb.EntryType(typ)), Data: []byte("x")}) {
		}
		if !errors.Is(got, want) {
			t.Errorf("type %d: got %v, want %v", typ, got, want)
		}
	}
}
