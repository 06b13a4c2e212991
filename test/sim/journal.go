package sim

import (
	"bytes"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/granary-dev/granary/internal/entry"
	probev1 "github.com/granary-dev/granary/proto/granary/probe/v1"
)

// journal keeps every committed record. It is the reference for what nodes serve after they have truncated, expired
// or erased their own.
type journal struct {
	ends    map[uint64]journalEnd // by shard
	records []*journaled          // numbered ones, in the order of their commits
	grains  map[string]*incarnation
	names   []string // of grains
}

type journalEnd struct{ index, lastData uint64 }

type journaled struct {
	entry.Record
	shard, index uint64
}

// incarnation is a grain from its first record to its deletion.
type incarnation struct {
	records []*journaled // by seq - 1
	deleted bool
}

func (r *journaled) grain() string { return r.Kind + "/" + string(r.Key) }

// values returns what was appended up to a seq.
func (g *incarnation) values(seq uint64) (values []uint64) {
	for _, r := range g.records[:seq] {
		var e probev1.Append
		if r.Type == entry.Input && r.Event == "granary.probe.v1.Append" && e.UnmarshalVT(r.Payload) == nil {
			values = append(values, e.Value)
		}
	}
	return values
}

// commit adds an entry when the first replica commits it.
func (w *world) commit(shard uint64, e *raftpb.Entry) {
	j := &w.journal
	end := j.ends[shard]
	if e.GetIndex() <= end.index || e.GetType() != raftpb.EntryNormal || len(e.GetData()) == 0 {
		return
	}
	j.ends[shard] = journalEnd{e.GetIndex(), end.lastData}
	r, err := entry.Open(bytes.Clone(e.GetData()))
	if err != nil {
		w.fail("s%d index %d: %v", shard, e.GetIndex(), err)
		return
	}
	h := r.Header
	if h.Term != e.GetTerm() || h.Index != e.GetIndex() || h.Lineage != shard ||
		end.lastData != 0 && h.Previous != end.lastData {
		return // fenced off
	}
	j.ends[shard] = journalEnd{h.Index, h.Index}
	for range r.Count {
		rec := &journaled{shard: shard, index: h.Index}
		if _, err := r.Next(&rec.Record); err != nil {
			w.fail("s%d index %d: %v", shard, h.Index, err)
		} else if rec.Type.Numbered() {
			w.commitRecord(rec)
		}
	}
}

func (w *world) commitRecord(r *journaled) {
	j, name := &w.journal, r.grain()
	g := j.grains[name]
	if g == nil {
		g = &incarnation{}
		j.grains[name], j.names = g, append(j.names, name)
	}
	if r.Seq != uint64(len(g.records))+1 {
		w.fail("s%d index %d: seq %d of %s follows %d", r.shard, r.index, r.Seq, name, len(g.records))
		return
	}
	if slices.Contains(noteKinds, r.Kind) {
		w.notes.committed(g, r)
	}
	j.records, g.records = append(j.records, r), append(g.records, r)
	if r.Type == entry.Tombstone {
		g.deleted, j.grains[name] = true, &incarnation{}
	}
}
