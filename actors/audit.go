package actors

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence"
)

const (
	// auditRecords and auditBytes bound the end of the journal that an audit reads.
	auditRecords = 2 * checkpointRecords
	auditBytes   = 4 << 20
	// auditSamples is how many grains an audit replays per handler.
	auditSamples = 4
	// auditLookups is for how many samples per handler an audit looks up the snapshot.
	auditLookups = 64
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
	seq     uint64
	// evidence is false if another handler may be the cause, or if the digest was written by a handler already known to
	// have changed: after a rollback, those must not discredit the original.
	evidence bool
}

func (e *digestError) Error() string {
	return fmt.Sprintf("the state after %s differs from the journal: %s", e.handler.event, versionAdvice)
}

// witness is a turn whose digest a handler does not reproduce. Each turn of a changed handler journals its witnesses,
// so that later audits can test them again however old they are.
type witness struct {
	key string
	seq uint64
}

func encodeWitnesses(all []witness) (data []byte) {
	for _, w := range all {
		data = protowire.AppendString(protowire.AppendVarint(data, w.seq), w.key)
	}
	return data
}

func decodeWitnesses(data []byte) (all []witness) {
	for len(all) < changedAfter {
		seq, n := protowire.ConsumeVarint(data)
		key, m := protowire.ConsumeString(data[max(n, 0):])
		if n < 0 || m < 0 {
			break
		}
		all, data = append(all, witness{key, seq}), data[n+m:]
	}
	return all
}

// audit is what a shard knows about how this binary's handlers fit its journal. Most turns of a busy shard have no
// digest, so the ones that do stand in for the rest.
//
// checkHandlers runs once, before any grain is loaded, and blame follows each failed replay. The findings outlast a
// leadership, because they are about the binary.
type audit struct {
	*core
	replayer *replayer

	done bool
	// contradicted holds, per handler, up to changedAfter grains whose digests it does not reproduce.
	contradicted map[handlerID][]witness
	suspects     []grains.Ref
	findings     []error // not yet in Effects
	// pinnedAt is the floor at which each kind's pinned turns were audited, and reproduced has the handlers that passed.
	pinnedAt   map[string]uint64
	reproduced map[handlerID]bool
}

func (u *audit) suspect(name grains.Ref) {
	if len(u.suspects) < auditSuspects && !slices.Contains(u.suspects, name) {
		u.suspects = append(u.suspects, name)
	}
}

// changed reports whether the handler of a record is known to compute other states than the journal records.
func (u *audit) changed(r *entry.Record) bool {
	return len(u.contradicted) > 0 && len(u.contradicted[handlerOf(r)]) >= changedAfter
}

// blame notes a failed replay.
func (u *audit) blame(name grains.Ref, cause error) {
	u.suspect(name)
	var e *digestError
	if !errors.As(cause, &e) || !e.evidence {
		return
	}
	known := u.contradicted[e.handler]
	if len(known) >= changedAfter || slices.ContainsFunc(known, func(w witness) bool { return w.key == name.Key }) {
		return
	}
	u.contradicted[e.handler] = append(known, witness{name.Key, e.seq})
	if len(known)+1 == changedAfter {
		u.findings = append(u.findings, fmt.Errorf("kind %q version %d: %w", name.Kind, e.handler.version, e))
	}
}

// sample is a turn with a state digest.
type sample struct {
	handler handlerID
	get     Get
	cost    uint64 // about how many turns its replay runs; 0 for a witness, which goes first
}

// checkHandlers replays recent turns of each handler against their digests, once, before any grain is loaded.
func (u *audit) checkHandlers() {
	if u.done {
		return
	}
	samples := u.findSamples()
	u.rankSamples(samples)
	tried := map[handlerID][]string{}
	for i := range samples {
		h, get := samples[i].handler, samples[i].get
		if len(tried[h]) == auditSamples || slices.Contains(tried[h], get.Key) {
			continue
		}
		tried[h] = append(tried[h], get.Key)
		if err := u.replayer.getPast(&get); kindFault(err) {
			u.blame(grains.Ref{Kind: h.kind, Key: get.Key}, err)
		}
	}
	u.done = true
}

// rankSamples puts the cheapest samples first. It looks up the real cost of the most promising ones.
func (u *audit) rankSamples(samples []sample) {
	byCost := func(a, b sample) int { return cmp.Compare(a.cost, b.cost) }
	slices.SortStableFunc(samples, byCost)
	type handlerGrain struct {
		handlerID
		key string
	}
	perHandler, perGrain := map[handlerID]int{}, map[handlerGrain]int{}
	for i := range samples {
		c := &samples[i]
		if c.cost == 0 {
			continue
		}
		c.cost += uint64(c.get.Kind.SnapshotLimit) // unless the lookup tells better
		grain := handlerGrain{c.handler, c.get.Key}
		if perHandler[c.handler] == auditLookups || perGrain[grain] == auditLookups/auditSamples {
			continue
		}
		perHandler[c.handler]++
		perGrain[grain]++
		below, _, err := u.index.Snapshots.BySeq(persistence.AppendGrain(nil, "", c.handler.kind, c.get.Key), c.get.AtSeq)
		if err == nil {
			// A turn with a snapshot of its own is not replayed, so it proves nothing.
			c.cost = cmp.Or(c.get.AtSeq-below.Seq, math.MaxUint64)
		}
	}
	slices.SortStableFunc(samples, byCost)
}

// findSamples returns the recent turns with digests. It also notes missing event types and suspect grains.
func (u *audit) findSamples() (samples []sample) {
	missing, repaired := map[handlerID]bool{}, map[grains.Ref]uint64{}
	for r := range u.index.Entries.Recent(auditRecords, auditBytes) {
		kind, ok := u.cfg.Catalog.Kind(r.Kind)
		if !ok {
			continue
		}
		name, h := grains.Ref{Kind: kind.Name, Key: string(r.Key)}, handlerOf(r)
		switch {
		case r.Seq < repaired[name]:
			continue
		case r.Type == entry.Replacement:
			repaired[name] = r.Seq
		case r.Type == entry.DeadLetter && r.Logic == 0: // written without the grain's state
			u.suspect(name)
		}
		version, ok := kind.At(r.Logic)
		if !ok || !folded(r) || u.gave(r.Kind, r.Key) {
			continue
		}
		if _, ok := version.Event(r.Event); ok {
			samples = appendSamples(samples, kind, r)
			continue
		}
		u.suspect(name)
		if !missing[h] {
			missing[h] = true
			u.findings = append(u.findings, missingEvent(version, r.Event))
		}
	}
	return samples
}

// appendSamples appends the witnesses of a turn, or else the turn itself if it has a digest.
func appendSamples(samples []sample, kind *grains.Definition, r *entry.Record) []sample {
	data, changed := r.Extension(entry.ExtensionChangedHandler)
	for _, w := range decodeWitnesses(data) {
		samples = append(samples, sample{handlerOf(r), Get{Kind: kind, Key: w.key, AtSeq: w.seq}, 0})
	}
	if _, digested := r.StateDigest(); digested && !changed {
		cost := 1 + (r.Seq-1)%uint64(kind.SnapshotEvery) // a guess, until rankSamples
		samples = append(samples, sample{handlerOf(r), Get{Kind: kind, Key: string(r.Key), AtSeq: r.Seq}, cost})
	}
	return samples
}
