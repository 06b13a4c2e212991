package importer

import (
	"iter"

	"github.com/granary-dev/granary/internal/extsort"
)

type origin int64

const (
	inFile origin = iota
	pending
	applied
	refused
	// undone is the undo of an attempt that was pending.
	undone
	// declaredInFile is the declared part of an event in the file.
	declaredInFile
)

// entry is an event in the file, or a logged attempt to publish one.
type entry struct {
	identity, content int64
	// position is the index of an event, or the journal time of an attempt.
	position int64
	origin   origin
	// flag marks a revisable event, or an attempt older than the id window.
	flag bool
}

func (e entry) append(r extsort.Record) extsort.Record {
	return r.Int(e.identity).Int(e.content).Int(e.position).Int(int64(e.origin)).Bool(e.flag)
}

func decodeEntry(r extsort.Record) entry {
	return entry{r.NextInt(), r.NextInt(), r.NextInt(), origin(r.NextInt()), r.NextBool()}
}

// version sums up the entries with one identity and content.
type version struct {
	identity, content int64
	// indexes is empty if the file lacks this version. More than one takes a hash collision.
	indexes   []int64
	revisable bool
	// declared marks the version of a declared part, which several rows may share. copies counts the applied ones.
	declared bool
	copies   int
	// The journal times of the latest attempts, or 0.
	appliedAt, refusedAt, pendingAt int64
	appliedExpired, pendingExpired  bool
}

func (v *version) add(e entry) {
	switch e.origin {
	case inFile:
		v.indexes, v.revisable = append(v.indexes, e.position), e.flag
	case declaredInFile:
		v.indexes, v.declared = append(v.indexes, e.position), true
	case pending:
		v.pendingAt, v.pendingExpired = e.position, v.pendingExpired || e.flag
	case applied:
		v.appliedAt, v.appliedExpired = e.position, e.flag
		v.copies++
	case refused:
		v.refusedAt, v.pendingAt, v.pendingExpired = e.position, 0, false
	case undone:
		if v.appliedAt > 0 { // sending the event again shows whether it still counts
			v.pendingAt, v.pendingExpired, v.appliedAt = v.appliedAt, v.appliedExpired, 0
		}
	}
}

// decide takes the time of the latest import of another version that the file no longer has, or 0.
func (v *version) decide(rivalAt int64) decision {
	switch {
	case v.revisable && v.appliedAt <= rivalAt:
		return decision{action: publish, revision: max(rivalAt, v.refusedAt)}
	case v.appliedAt > 0:
		return decision{action: skip}
	case rivalAt > 0:
		return decision{refuseChanged, v.refusedAt, rivalAt}
	case v.pendingExpired:
		return decision{refuseUncertain, v.refusedAt, v.pendingAt}
	}
	return decision{action: publish, revision: v.refusedAt}
}

func versions(entries *extsort.Sorter) iter.Seq2[version, error] {
	return func(yield func(version, error) bool) {
		var v *version
		for data, err := range entries.All() {
			if err != nil {
				yield(version{}, err)
				return
			}
			e := decodeEntry(data)
			if v == nil || e.identity != v.identity || e.content != v.content {
				if v != nil && !yield(*v, nil) {
					return
				}
				v = &version{identity: e.identity, content: e.content}
			}
			v.add(e)
		}
		if v != nil {
			yield(*v, nil)
		}
	}
}
