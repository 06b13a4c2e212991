package actors

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/persistence/entry"
)

const (
	// auditRecords and auditBytes bound the end of the journal that an audit reads.
	auditRecords = 2 * checkpointRecords
	auditBytes   = 4 << 20
	// auditSamples is how many grains an audit replays per handler.
	auditSamples = 4
	// auditSuspects is how many grains that may be suspended a new leader loads.
	auditSuspects = 64
	// changedAfter is in how many grains a handler must contradict state digests to count as changed. A fault in one
	// grain alone must not suspend others.
	changedAfter = 2
)

// versionAdvice ends every error about a replay that differs from the journal.
const versionAdvice = "the handler changed or is not deterministic; " +
	"to change a handler, raise the kind's Version and keep the old handler in Earlier"

// handlerID names a handler as the journal does.
type handlerID struct {
	kind, event string
	version     uint32
}

func handlerOf(r *entry.Record) handlerID { return handlerID{r.Kind, r.Event, r.Logic} }

// digestError is a replayed state that contradicts the digest in the journal.
type digestError struct {
	handler handlerID
	// evidence is false for a digest written by a handler already known to have changed: after a rollback, those
	// must not discredit the original.
	evidence bool
}

func (e *digestError) Error() string {
	return fmt.Sprintf("the state after %s differs from the journal: %s", e.handler.event, versionAdvice)
}

// audit is what a shard knows about how this binary's handlers fit its journal. Most turns of a busy shard have no
// digest, so the ones that do stand in for the rest.
type audit struct {
	done bool
	// contradicted holds, per handler, up to changedAfter grains whose digests it does not reproduce.
	contradicted map[handlerID][]grains.Ref
	suspects     []grains.Ref
	findings     []error // not yet in Effects
}

func (u *audit) suspect(name grains.Ref) {
	if len(u.suspects) < auditSuspects && !slices.Contains(u.suspects, name) {
		u.suspects = append(u.suspects, name)
	}
}

// changed reports whether the handler of a record is known to compute other states than the journal records.
func (s *Shard) changed(r *entry.Record) bool {
	return len(s.audit.contradicted) > 0 && len(s.audit.contradicted[handlerOf(r)]) >= changedAfter
}

// blame notes a failed replay.
func (s *Shard) blame(name grains.Ref, cause error) {
	u := &s.audit
	u.suspect(name)
	var e *digestError
	if !errors.As(cause, &e) || !e.evidence {
		return
	}
	known := u.contradicted[e.handler]
	if len(known) >= changedAfter || slices.Contains(known, name) {
		return
	}
	u.contradicted[e.handler] = append(known, name)
	if len(known)+1 == changedAfter {
		u.findings = append(u.findings, fmt.Errorf("kind %q version %d: %w", name.Kind, e.handler.version, e))
	}
}

// sample is a turn with a state digest.
type sample struct {
	handler handlerID
	get     Get
}

// depth estimates how many turns a replay of the sample runs.
func (p sample) depth() uint64 { return (p.get.AtSeq - 1) % uint64(p.get.Kind.SnapshotEvery) }

// auditHandlers replays recent turns of each handler against their digests, once, before any grain is loaded.
func (s *Shard) auditHandlers() {
	if s.audit.done {
		return
	}
	samples := s.findSamples()
	slices.SortStableFunc(samples, func(a, b sample) int { return cmp.Compare(a.depth(), b.depth()) })
	tried := map[handlerID][]string{}
	for i := range samples {
		h, get := samples[i].handler, samples[i].get
		if len(tried[h]) == auditSamples || slices.Contains(tried[h], get.Key) {
			continue
		}
		tried[h] = append(tried[h], get.Key)
		if err := s.getPast(&get); kindFault(err) {
			s.blame(grains.Ref{Kind: h.kind, Key: get.Key}, err)
		}
	}
	s.audit.done = true
}

// findSamples returns the recent turns with digests. It also notes missing event types and suspect grains.
func (s *Shard) findSamples() (samples []sample) {
	u, missing := &s.audit, map[handlerID]bool{}
	for r := range s.index.Recent(auditRecords, auditBytes) {
		kind, ok := s.cfg.Catalog.Kind(r.Kind)
		if !ok {
			continue
		}
		if r.Type == entry.DeadLetter && r.Logic == 0 { // written without the grain's state
			u.suspect(grains.Ref{Kind: kind.Name, Key: string(r.Key)})
		}
		version, ok := kind.At(r.Logic)
		if !ok || !folded(r) {
			continue
		}
		_, digested := r.StateDigest()
		_, changed := r.Extension(entry.ExtensionChangedHandler)
		if _, ok := version.Event(r.Event); !ok {
			u.suspect(grains.Ref{Kind: kind.Name, Key: string(r.Key)})
			if !missing[handlerOf(r)] {
				missing[handlerOf(r)] = true
				u.findings = append(u.findings, missingEvent(version, r.Event))
			}
		} else if digested && !changed && !s.gave(r.Kind, r.Key) {
			samples = append(samples, sample{handlerOf(r), Get{Kind: kind, Key: string(r.Key), AtSeq: r.Seq}})
		}
	}
	return samples
}

// loadSuspects makes a new leader list suspended grains before a client meets them.
func (s *Shard) loadSuspects() {
	suspects := s.audit.suspects
	s.audit.suspects = nil
	for _, name := range suspects {
		if kind, ok := s.cfg.Catalog.Kind(name.Kind); ok && !s.gave(name.Kind, []byte(name.Key)) {
			_, _ = s.activate(kind, name.Key) // the next caller gets the error
		}
	}
}
