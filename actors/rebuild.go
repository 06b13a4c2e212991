package actors

import (
	"bytes"
	"fmt"

	"github.com/granary-dev/granary/internal/clusterversion"
	"github.com/granary-dev/granary/internal/rerun"
)

// maxCatchUp is how many newer records a shard applies to a rebuilt state.
const maxCatchUp = 1024

// Rebuilt is a grain's state as computed from its full history by one version of its kind.
type Rebuilt struct {
	Kind, Key string
	Version   uint32
	// Seq of the last record that the state includes, and the Index of its entry.
	Seq, Index uint64
	State      []byte
}

// RequireVersion fails unless the shard runs a version of a kind and can journal state replacements.
func (s *Shard) RequireVersion(kindName string, version uint32) error {
	kind, ok := s.cfg.Catalog.Kind(kindName)
	if !ok || s.running(kind).Version != version || !s.supports(clusterversion.GrainRepair) {
		return failf(Unavailable, "shard %d does not run version %d of kind %q yet",
			s.cfg.Shard, version, excerpt(kindName))
	}
	return nil
}

// Rebuild applies a grain's newer records to a rebuilt state and journals the result, unless it is the live state.
// The result has a Seq only then. Its outcome is OutOfRange if the caller must read more history first, NotFound if the
// grain was deleted, and LogicMissing if the state cannot be computed or stored.
func (w Writer) Rebuild(r Rebuilt) Result {
	result, err := w.rebuild(r)
	if err != nil {
		return Result{Outcome: outcomeOf(err), Reason: excerpt(err.Error())}
	}
	return result
}

func (w Writer) rebuild(r Rebuilt) (Result, error) {
	s := w.shard
	if err := s.RequireVersion(r.Kind, r.Version); err != nil {
		return Result{}, err
	}
	if s.gave(r.Kind, []byte(r.Key)) {
		return Result{}, failf(Moved, errGave)
	}
	kind, _ := s.cfg.Catalog.Kind(r.Kind)
	a, err := s.bare(kind, r.Kind, r.Key)
	if err != nil {
		return Result{}, err
	}
	data, err := w.catchUp(a, r)
	if err != nil {
		return Result{}, err
	}
	if a.state != nil {
		if live, err := s.encode(kind, a.state); err == nil && bytes.Equal(live, data) {
			return Result{}, nil
		}
	}
	if int64(len(data)) > max(s.cfg.MaxStateBytes, a.encoded) {
		return Result{}, failf(LogicMissing, "the state has %d bytes, over max_state_size", len(data))
	}
	state, err := s.decodeReplacement(a, data)
	if err != nil {
		return Result{}, err
	}
	return w.replace(a, state, data, fmt.Sprintf("rebuilt by version %d", r.Version)), nil
}

// catchUp returns the rebuilt state as of the grain's last record.
func (w Writer) catchUp(a *activation, r Rebuilt) ([]byte, error) {
	s, deleted := w.shard, failf(NotFound, "%v was deleted", a.name)
	switch {
	case a.seq == r.Seq && a.last == r.Index:
		return r.State, nil
	case a.seq <= r.Seq:
		return nil, deleted
	case a.seq-r.Seq > maxCatchUp:
		return nil, failf(OutOfRange, "%v has %d newer records", a.name, a.seq-r.Seq)
	case a.last == s.next:
		s.flush(w.fx) // the open entry cannot be read
	}
	f := folder{shard: s, kind: a.kind, key: a.keyBytes, fetch: s.fetch}
	tail, err := f.tail(a.last, r.Seq, a.seq)
	switch {
	case archived(err):
		return nil, failf(OutOfRange, "the newer records of %v are sealed", a.name)
	case err != nil:
		return nil, f.fail(err)
	case tail[0].Index-tail[0].Back != r.Index:
		return nil, deleted
	}
	kind := s.running(a.kind)
	state, err := kind.DecodeState(r.State)
	for i := 0; i < len(tail) && err == nil; i++ {
		if record := &tail[i]; rerun.IsEvent(&record.Record) {
			_, err = rerun.Apply(s.runWatched, kind, state, s.index.LineageOf(record.Index), &record.Record)
		}
	}
	if err != nil {
		return nil, failf(LogicMissing, "%w", err)
	}
	data, err := s.encode(kind, state)
	return bytes.Clone(data), err
}
