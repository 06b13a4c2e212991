package actors

import (
	"bytes"
	"errors"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence"
)

// redactedReason is that of the state replacement after a redaction.
const redactedReason = "redacted by an erasure"

// Errors of [Writer.Redact].
var (
	// ErrOutdated means that the records must be read again.
	ErrOutdated = errors.New("the grain was deleted or redacted after its records were read")
	// ErrSuspended means that the grain has no state from which to continue.
	ErrSuspended = errors.New("the grain is suspended")
)

// Redaction replaces committed records of one grain (docs/adr/0062).
type Redaction struct {
	// Records are the replacements. Each keeps the type, grain, seq, time and number of effects of its record. Their
	// sends must have been delivered.
	Records []entry.Placed
	// Read is the index that the shard had applied before the records were read.
	Read uint64
	// State returns the grain's encoded state without the erased data. It must not modify its argument.
	State func([]byte) ([]byte, error)
}

// Redact journals a redaction. It needs cluster version 8. The grain may be one that a split gave
// away, because the shard keeps its earlier records.
func (w Writer) Redact(r Redaction) error {
	s, first := w.shard, &r.Records[0]
	kind, known := s.cfg.Catalog.Kind(first.Kind)
	switch {
	case !known:
		return failf(LogicMissing, "the leader of the shard has no kind %q", first.Kind)
	case s.gives != nil:
		return failf(Moved, "the shard is being split")
	}
	changed, err := s.index.Archive.ChangedAfter(persistence.AppendGrain(nil, "", first.Kind, first.Key), r.Read)
	if err != nil {
		return err
	}
	if changed || s.cache.deleting(first.Kind, string(first.Key)) || s.proposals.redacts(first.Kind, first.Key) {
		return ErrOutdated
	}
	replaceState := func() {}
	if !kind.Stateless() && !s.gave(first.Kind, first.Key) {
		replaceState, err = w.redactState(first.Kind, string(first.Key), r.State)
	}
	if err != nil {
		return err
	}
	for i := range r.Records {
		rec := &r.Records[i].Record
		rec.Digest = rec.OutcomeDigest()
		rec.MarkRedacted()
	}
	s.proposals.flush(w.fx)
	s.proposals.append(&entry.Record{Type: entry.Redaction, Kind: first.Kind, Key: first.Key,
		Time: s.advance(w.now, 0), Payload: entry.AppendPlaced(nil, r.Records)})
	s.proposals.open.redacted = persistence.AppendGrain(nil, "", first.Kind, first.Key)
	replaceState()
	s.proposals.flush(w.fx)
	return nil
}

// redactState computes a grain's new state, and returns the function that journals it in the open entry.
func (w Writer) redactState(kind, key string, edit func([]byte) ([]byte, error)) (journal func(), _ error) {
	a, err := Peeker{w.shard}.activate(kind, key)
	if kindFault(err) {
		return nil, ErrSuspended
	} else if err != nil {
		return nil, err
	}
	data, err := w.shard.codec.encode(a.kind, a.state)
	if err == nil {
		data, err = edit(bytes.Clone(data))
	}
	if err != nil {
		return nil, err
	}
	state, err := decodeReplacement(a, data)
	if err == nil { // a snapshot must be in the kind's own encoding
		data, err = a.kind.AppendState(nil, state)
	}
	return func() { w.replace(a, state, data, redactedReason) }, err
}

// redacts reports whether an uncommitted entry has a redaction of a grain.
func (p *proposals) redacts(kind string, key []byte) bool {
	grain := persistence.AppendGrain(nil, "", kind, key)
	for i := range p.flights {
		if bytes.Equal(p.flights[i].redacted, grain) {
			return true
		}
	}
	return false
}

// Catalog returns the kinds of the shard.
func (w Writer) Catalog() *grains.Catalog { return w.shard.cfg.Catalog }
