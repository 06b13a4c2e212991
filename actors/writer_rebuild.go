package actors

import (
	"bytes"
	"fmt"

	"github.com/granary-dev/granary/grains/runtime/rerun"
	"github.com/granary-dev/granary/grains/runtime/undo"
)

// maxCatchUp is how many newer records a shard applies to a rebuilt state. That many also end a call, during which
// the shard runs no turn.
const maxCatchUp = 1024

// Rebuilt is a grain's state as computed from its full history by one version of its kind.
type Rebuilt struct {
	Kind, Key string
	Version   uint32
	// Seq of the last record that the state includes, and the Index of its entry.
	Seq, Index uint64
	State      []byte
}

// RequireVersion fails unless the shard runs a version of a kind.
func (s *Shard) RequireVersion(kindName string, version uint32) error {
	kind, ok := s.cfg.Catalog.Kind(kindName)
	if !ok || s.versions.running(kind).Version != version {
		return failf(Unavailable, "shard %d does not run version %d of kind %q yet",
			s.cfg.Shard, version, excerpt(kindName))
	}
	return nil
}

// Rebuild applies each grain's newer records to its rebuilt state, and journals that if the live state differs. Its
// result has a Seq only then. The outcome is OutOfRange if the caller must read more history first, NotFound if the
// grain was deleted, and LogicMissing if the state cannot be computed or stored. There may be results for only the
// first states; the caller passes the others again.
func (w Writer) Rebuild(states ...Rebuilt) (results []Result) {
	for records := uint64(0); len(results) < len(states) && records < maxCatchUp; {
		result, err := w.rebuild(states[len(results)], &records)
		if err != nil {
			result = Result{Outcome: outcomeOf(err), Reason: excerpt(err.Error())}
		}
		results = append(results, result)
	}
	return results
}

func (w Writer) rebuild(r Rebuilt, records *uint64) (Result, error) {
	s := w.shard
	if err := s.RequireVersion(r.Kind, r.Version); err != nil {
		return Result{}, err
	}
	if s.gave(r.Kind, []byte(r.Key)) {
		return Result{}, failf(Moved, errGave)
	}
	kind, _ := s.cfg.Catalog.Kind(r.Kind)
	a, err := s.cache.bare(kind, r.Kind, r.Key)
	if err != nil {
		return Result{}, err
	}
	data, err := w.catchUp(a, r, records)
	if err != nil {
		return Result{}, err
	}
	if a.state != nil {
		if live, err := s.codec.encode(kind, a.state); err == nil && bytes.Equal(live, data) {
			return Result{}, nil
		}
	}
	if int64(len(data)) > max(s.cfg.MaxStateBytes, a.encoded) {
		return Result{}, failf(LogicMissing, "the state has %d bytes, over max_state_size", len(data))
	}
	state, err := decodeReplacement(a, data)
	if err != nil {
		return Result{}, err
	}
	w.shard.proposals.roomFor(a, w.fx)
	return w.replace(a, state, data, fmt.Sprintf("rebuilt by version %d", r.Version)), nil
}

// catchUp returns the rebuilt state as of the grain's last record. It counts the records that it reads.
func (w Writer) catchUp(a *activation, r Rebuilt, records *uint64) ([]byte, error) {
	s, deleted := w.shard, failf(NotFound, "%v was deleted", a.name)
	switch {
	case a.seq == r.Seq && a.last == r.Index:
		return r.State, nil
	case a.seq <= r.Seq:
		return nil, deleted
	case a.seq-r.Seq > maxCatchUp:
		return nil, failf(OutOfRange, "%v has %d newer records", a.name, a.seq-r.Seq)
	case a.last == s.proposals.next:
		s.proposals.flush(w.fx) // the open entry cannot be read
	}
	*records += a.seq - r.Seq
	f := folder{replayer: &s.replayer, kind: a.kind, key: a.keyBytes, fetch: s.proposals.fetch}
	tail, err := f.tail(a.last, r.Seq, a.seq)
	switch {
	case archived(err):
		return nil, failf(OutOfRange, "the newer records of %v are sealed", a.name)
	case err != nil:
		return nil, f.fail(err)
	case tail[0].Index-tail[0].Back != r.Index:
		return nil, deleted
	}
	kind := s.versions.running(a.kind)
	state, err := kind.DecodeState(r.State)
	var log undo.Log
	for i := 0; i < len(tail) && err == nil; i++ {
		if record := &tail[i]; rerun.IsEvent(&record.Record) {
			_, err = rerun.Apply(s.replayer.runWatched, kind, state, &log, s.index.Splits.LineageOf(record.Index),
				&record.Record)
		}
	}
	if err != nil {
		return nil, failf(LogicMissing, "%w", err)
	}
	data, err := s.codec.encode(kind, state)
	return bytes.Clone(data), err
}
