package persistence

import (
	"errors"
	"fmt"
	"iter"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence/journal"
)

// Entries reads the applied entries above the floor. It keeps those after the last checkpoint in memory, and caches
// some that it has read from the log. An entry at or below the floor gives [ErrBelowFloor]; see [Pins] for those.
type Entries struct {
	*core
	splits   *Splits
	erasures *Erasures

	recent []recentEntry // the entries after the last checkpoint, consecutive
	opened opened        // some of those before it
}

// recentEntry is an entry whose bytes were checked when it was applied.
type recentEntry struct {
	term      uint64
	typ       raftpb.EntryType
	data      []byte
	directory *entry.Directory // once it was asked for
}

// note keeps the next entry until the checkpoint.
func (x *Entries) note(e *raftpb.Entry) {
	x.recent = append(x.recent, recentEntry{term: e.GetTerm(), typ: e.GetType(), data: e.GetData()})
}

func (x *Entries) reset() {
	clear(x.recent)
	x.recent = x.recent[:0]
	x.opened.rest()
}

// Data returns the data of an applied entry, checked, and its Raft term. The data must not be changed. An entry that
// changes the configuration has none.
func (x *Entries) Data(index uint64) (term uint64, data []byte, err error) {
	term, typ, data, err := x.frame(index)
	if err == nil && typ != raftpb.EntryNormal {
		data = nil
	}
	return term, data, err
}

// Raft returns an entry of the log as Raft gave it: for a machine that is opened anew, to apply once more.
func (x *Entries) Raft(index uint64) (*raftpb.Entry, error) {
	term, typ, data, err := x.frame(index)
	if err != nil {
		return nil, err
	}
	return &raftpb.Entry{Index: &index, Term: &term, Type: &typ, Data: data}, nil
}

func (x *Entries) frame(index uint64) (term uint64, typ raftpb.EntryType, data []byte, err error) {
	if x.belowFloor(index) {
		return 0, 0, nil, fmt.Errorf("shard %d index %d: %w", x.shard, index, ErrBelowFloor)
	}
	if r := x.recently(index); r != nil {
		return r.term, r.typ, r.data, nil
	}
	v, err := x.store.get(logKey(make([]byte, 0, 17), x.shard, index))
	if err != nil {
		return 0, 0, nil, fmt.Errorf("shard %d index %d: %w", x.shard, index, err)
	}
	if v == nil {
		return 0, 0, nil, fmt.Errorf("shard %d index %d: %w: not in the log", x.shard, index, entry.ErrCorrupt)
	}
	term, t, data, err := entry.Frame(x.shard, index, v)
	return term, raftpb.EntryType(t), data, err
}

// recently is an entry behind the last checkpoint, or nil.
func (x *Entries) recently(index uint64) *recentEntry {
	if first := x.at.index + 1 - uint64(len(x.recent)); index >= first && index <= x.at.index {
		return &x.recent[index-first]
	}
	return nil
}

// Directory returns an applied entry, checked and ready to be searched. Grains that are loaded after each other have their
// records in the same entries, so some of those that were asked for last are kept. It applies pending redactions.
func (x *Entries) Directory(index uint64) (*entry.Directory, error) {
	return x.erasures.redacting(index, x.stored)
}

func (x *Entries) stored(index uint64) (*entry.Directory, error) {
	if r := x.recently(index); r != nil && r.directory != nil {
		return r.directory, nil
	}
	if d, ok := x.opened.get(index).(*entry.Directory); ok && !x.belowFloor(index) {
		return d, nil
	}
	_, data, err := x.Data(index)
	if err != nil {
		return nil, err
	}
	d, err := entry.NewDirectory(data)
	if err != nil {
		return nil, fmt.Errorf("shard %d index %d: %w", x.shard, index, err)
	}
	if r := x.recently(index); r != nil {
		r.directory = d
	} else {
		x.opened.put(index, d)
	}
	return d, nil
}

// extract returns an applied entry above the floor with at least the records of a key. Loading a grain visits an entry
// for each of its records, so it neither copies nor checks one twice.
func (x *Entries) extract(index uint64, key []byte) (*entry.Directory, error) {
	cached := x.opened.get(index)
	if _, whole := cached.(*entry.Directory); whole || x.recently(index) != nil {
		return x.stored(index)
	}
	v, closer, err := x.store.db.Get(logKey(make([]byte, 0, 17), x.shard, index))
	if err != nil {
		return x.stored(index) // it names the fault
	}
	defer closer.Close()
	outline, ok := cached.(*entry.Outline)
	if !ok {
		_, _, data, err := entry.Frame(x.shard, index, v)
		if err != nil {
			return nil, err
		}
		d, err := entry.NewDirectory(data)
		if err != nil {
			return nil, fmt.Errorf("shard %d index %d: %w", x.shard, index, err)
		}
		outline = d.Outline()
		x.opened.put(index, outline)
	}
	d, err := outline.Extract(v, key)
	if err != nil {
		return nil, fmt.Errorf("shard %d index %d: %w", x.shard, index, err)
	}
	return d, nil
}

// Fetch reads an entry: [Entries.Directory], or more where some entries are not applied yet.
type Fetch func(index uint64) (*entry.Directory, error)

// Walk visits the records of a grain entry by entry, from the entry at index backwards along the back pointers, until
// fn returns false or the grain's first entry was visited. The records of one entry come in their order, snapshots
// included; what they point to stays valid after the call, the slice does not.
func Walk(fetch Fetch, index uint64, tenant, kind string, key []byte, fn func(index uint64, records []entry.Record) bool) error {
	var found []entry.Record
	for index != 0 {
		d, err := fetch(index)
		if err != nil {
			return err
		}
		if found, err = d.Records(found[:0], tenant, kind, key); err != nil {
			return fmt.Errorf("index %d: %w", index, err)
		}
		var back uint64
		for i := range found {
			if found[i].Type.Numbered() || back == 0 {
				back = found[i].Back
			}
		}
		if len(found) == 0 || back >= index {
			return fmt.Errorf("index %d: %w: no record of %s/%s, or a bad back pointer", index, entry.ErrCorrupt, kind, key)
		}
		if !fn(index, found) || back == 0 {
			return nil
		}
		index -= back
	}
	return nil
}

// Recent yields the records of applied entries, newest entry first, until it has read about the given number of
// records or bytes. A record is valid until the next one. The scan is a best effort: it ends at
// an unreadable entry, which is reported when a grain needs it.
func (x *Entries) Recent(records, bytes int) iter.Seq[*entry.Record] {
	return func(yield func(*entry.Record) bool) {
		var r entry.Reader
		var rec entry.Record
		for index := x.at.lastData; index > x.floor.Index && records > 0 && bytes > 0; index = r.Header.Previous {
			_, data, err := x.Data(index)
			if err != nil || r.Reset(data) != nil || r.Header.Previous >= index {
				return
			}
			// One large snapshot must not hide the turns before it.
			records, bytes = records-r.Count, bytes-min(len(data), 1<<20)
			for range r.Count {
				if _, err := r.Next(&rec); err != nil || !yield(&rec) {
					return
				}
			}
		}
	}
}

// reread calls fn for each record of the log up to the applied index that is not fenced off. An entry that cannot be read
// is passed over: it is told of when its records are asked for, and must not keep the rest of the shard from them.
func (x *Entries) reread(fn func(index uint64, rec *entry.Record) error) error {
	chain := journal.Chain{Data: x.floor.Data, LineageOf: x.splits.LineageOf}
	for index := x.floor.Index + 1; index <= x.at.index; index++ {
		term, typ, data, err := x.frame(index)
		var r *entry.Reader
		if err == nil {
			r, err = chain.Open(index, term, typ, data)
		}
		if errors.Is(err, entry.ErrCorrupt) {
			chain.Data = journal.AnyData
		} else if err != nil {
			return fmt.Errorf("index %d: %w", index, err)
		}
		if r == nil {
			continue
		}
		for rec, err := range journal.Records(r) {
			if err != nil {
				return fmt.Errorf("index %d: %w", index, err)
			}
			if err := fn(index, rec); err != nil {
				return err
			}
		}
	}
	return nil
}
