package verify

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/cespare/xxhash/v2"
)

const (
	// stateDigestExtension is the id of the extension that holds the XXH64 of the state after a turn.
	stateDigestExtension = 2
	// maxHeld is how many findings about the replay of one grain are listed. The rest are only counted.
	maxHeld = 8
)

// replayFindings are held back until the end of the log, because a state replacement withdraws them.
type replayFindings struct {
	first []Finding
	total uint64
}

func (g *grain) hold(f Finding) {
	if g.held.total++; len(g.held.first) < maxHeld {
		g.held.first = append(g.held.first, f)
	}
}

// differs reports that the kind makes something else of a record than was journaled or stored.
func (g *grain) differs(s *shard, r *record, format string, args ...any) {
	g.hold(Finding{Shard: s.id, Index: s.index, Ordinal: int(r.ordinal), Key: g.name, What: fmt.Sprintf(format, args...)})
}

// replace starts a grain afresh at the snapshot that must follow.
func (g *grain) replace() {
	g.held, g.replaced = replayFindings{}, true
	g.state, g.unknown = nil, "a state replacement has no snapshot"
}

// checkReplaced reports a redaction without a state replacement, and a state replacement without a snapshot.
func (g *grain) checkReplaced(s *shard) {
	if g.redacted {
		s.find(g.entry, None, g.name, "the redaction after seq %d has no state replacement", g.seq)
		g.redacted = false
	}
	if g.replaced {
		s.find(g.entry, None, g.name, "the state replacement at seq %d has no snapshot", g.seq)
		g.replaced = false
	}
}

// reportHeld reports the findings that no state replacement withdrew.
func (s *shard) reportHeld() {
	for _, name := range sortedKeys(s.grains) {
		g := s.grains[name]
		g.checkReplaced(s)
		// Both halves of a split have the grain's past, but only its owner has a later repair.
		if s.gaveAway(name) {
			continue
		}
		for _, f := range g.held.first {
			s.v.find(f)
		}
		s.v.report.Total += g.held.total - uint64(len(g.held.first))
		s.v.report.Differing += g.held.total
	}
}

// matchesDigest reports whether the state agrees with the state digest of a record, if it has one.
func (g *grain) matchesDigest(r *record) bool {
	i := slices.Index(r.extensions, stateDigestExtension)
	if i < 0 || len(r.extensionPayload[i]) != 8 {
		return true
	}
	state, err := g.kind.AppendState(nil, g.state)
	return err == nil && xxhash.Sum64(state) == binary.LittleEndian.Uint64(r.extensionPayload[i])
}

// gaveAway reports whether a split moved a grain to another shard.
func (s *shard) gaveAway(name string) bool {
	hash := xxhash.Sum64String(name)
	return s.divided && (hash < s.first0 || hash > s.last0)
}
