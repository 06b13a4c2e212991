package persistence

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence/pebbledb"
)

// Era is a part of a shard's journal: from an index on, the turns of a kind ran by one version of its logic.
type Era struct {
	Version uint32
	// From is the index of the first entry with a record of that version.
	From uint64
}

// LogicVersions is the family of logic keys: which version of each kind's logic ran in which part of the journal.
// All of it is in memory, and each checkpoint writes all of it.
type LogicVersions struct {
	*core
	entries *Entries

	kinds  map[string]*logic
	newest *logic // of the last record
}

// logic is what is known of the versions of one kind.
type logic struct {
	kind string
	eras []Era  // in the order of their indexes; those that no grain needs any more are gone
	cut  uint64 // index of the last logic change, 0: none
}

// Kinds are the kinds of which a version of the logic is known to have run, in the order of their names.
func (x *LogicVersions) Kinds() []string { return slices.Sorted(maps.Keys(x.kinds)) }

// Eras are the eras of a kind whose records may have no snapshot behind them, oldest first. A grain's tail, which is what
// lies behind its last snapshot, belongs as a whole to the era of its last record.
func (x *LogicVersions) Eras(kind string) []Era {
	if l := x.kinds[kind]; l != nil {
		return slices.Clone(l.eras)
	}
	return nil
}

// Raised tells whether more than one version of a kind's logic is known to have run. Then a grain may have a snapshot
// behind any of its records.
func (x *LogicVersions) Raised(kind string) bool {
	l := x.kinds[kind]
	return l != nil && (l.cut != 0 || len(l.eras) > 1)
}

// ran notes the version that ran in an entry.
func (x *LogicVersions) ran(kind string, version uint32, index uint64) {
	l := x.newest
	if l == nil || l.kind != kind {
		l = x.logicOf(kind)
		x.newest = l
	}
	if n := len(l.eras); n == 0 || l.eras[n-1].Version != version {
		l.eras = append(l.eras, Era{version, index})
	}
}

// raised notes that all tails of versions below one are behind a snapshot.
func (x *LogicVersions) raised(r *entry.Record, index uint64) error {
	if r.Kind == "" || r.Logic == 0 {
		return fmt.Errorf("%w: a logic change without a kind or a version", entry.ErrCorrupt)
	}
	l := x.logicOf(r.Kind)
	l.cut = index
	l.eras = slices.DeleteFunc(l.eras, func(e Era) bool { return e.Version < r.Logic })
	if len(l.eras) == 0 {
		l.eras = []Era{{r.Logic, index}}
	}
	return nil
}

func (x *LogicVersions) logicOf(kind string) *logic {
	l := x.kinds[kind]
	if l == nil {
		l = &logic{kind: strings.Clone(kind)} // the name may be part of an entry
		x.kinds[l.kind] = l
	}
	return l
}

func (l *logic) append(v []byte) []byte {
	v = appendUvs(v, l.cut, uint64(len(l.eras)))
	for _, e := range l.eras {
		v = appendUvs(v, uint64(e.Version), e.From)
	}
	return v
}

func (x *LogicVersions) write(b pebbledb.Batch) {
	k, v := x.keyBuf, x.valueBuf
	for kind, l := range x.kinds {
		k = append(appendPrefix(k[:0], x.shard, keyLogic), kind...)
		v = l.append(v[:0])
		mustWrite(b.Set(k, v, nil))
	}
}

// open reads the logic keys. A folder that was written before there were any has them learned from its log.
func (x *LogicVersions) open() error {
	err := x.scan(key(x.shard, keyLogic), func(rest, v []byte) error {
		l := x.logicOf(string(rest))
		f := values{buf: v}
		l.cut = f.uv()
		for n := f.uv(); n > 0 && !f.bad; n-- {
			l.eras = append(l.eras, Era{uint32(f.uv()), f.uv()})
		}
		if f.bad || len(l.eras) == 0 {
			return entry.ErrCorrupt
		}
		return nil
	})
	if err != nil || len(x.kinds) > 0 {
		return err
	}
	return x.learn()
}

// learn computes from the log up to the applied index what the logic keys should be.
func (x *LogicVersions) learn() error {
	return x.entries.reread(func(index uint64, rec *entry.Record) error {
		switch {
		case rec.Type == entry.LogicChange:
			return x.raised(rec, index)
		case rec.Type.Numbered() && rec.Logic != 0:
			x.ran(rec.Kind, rec.Logic, index)
		}
		return nil
	})
}
