package verify

import (
	"bytes"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
)

// grain is what the log says of one grain.
type grain struct {
	name string // as in findings
	seq  uint64
	// entry has the last numbered record, before the one in front of it; 0 where there is none.
	entry, before uint64
	time          int64
	snapshots     []snapshotAt
	met           bool // its head key was found
	headModel

	kind *grains.Definition // nil if the catalog does not have it
	ref  grains.Ref
	// state after the last record; nil where it is not known, until the next snapshot.
	state   proto.Message
	unknown string // why
	ranBy   uint64 // version of the records behind the last snapshot; 0: there are none that changed the state
	unran   bool   // some of its turns could not be run again

	resumed         bool   // its first records were removed
	firstAboveFloor uint64 // seq; 0 if there is none
	deleting        bool   // the last turn called Delete

	held     replayFindings
	redacted bool // the last record is a redaction, whose state replacement is still to come
	replaced bool // the last record is a state replacement, whose snapshot is still to come

	// A snapshot of which some chunks were read; they stand one behind the other.
	open     *snapshotPart
	openAt   snapshotAt
	openWant []byte // the fold when its first chunk was met; nil: not known
	chunks   []byte
}

// snapshotAt is a snapshot and where its first chunk is.
type snapshotAt struct {
	seq, index uint64
	ordinal    uint32
	time       int64
	met        bool
	unlisted   bool // it needs no snap key, because it never left its head
}

func (s *shard) newGrain(r *record) *grain {
	g := &grain{name: grainName(r.tenant, r.kind, r.key), ref: grains.Ref{Kind: r.kind, Key: string(r.key)}}
	if kind, ok := s.v.o.Catalog.Kind(r.kind); ok {
		g.kind, g.state = kind, kind.NewState()
	} else {
		g.unknown = fmt.Sprintf("kind %s is not in the catalog", printable([]byte(r.kind)))
	}
	if s.removed > 0 && (r.seq > 1 || !r.numbered()) {
		g.resume(r)
	}
	return g
}

// numbered takes a record that has a seq.
func (g *grain) numbered(s *shard, r *record) {
	g.redacted = g.redacted && r.kindOf != replacement
	g.checkReplaced(s)
	g.overwriteHead(s, r)
	if g.unplaced() && r.back != 0 && r.back < s.index {
		g.entry = s.index - r.back // not known; believed once
	}
	if g.firstAboveFloor == 0 && !s.belowFloor(s.index) {
		g.firstAboveFloor = r.seq
	}
	if g.deleting && r.kindOf != tombstone {
		g.differs(s, r, "replay of seq %d deletes the grain, but no tombstone follows", g.seq)
	}
	g.deleting = false
	if r.seq != g.seq+1 {
		s.at(r, "seq %d follows %d", r.seq, g.seq)
	}
	if g.open != nil {
		s.at(r, "the snapshot at seq %d has %d of %d chunks", g.openAt.seq, g.open.chunk, g.open.chunks)
		g.open = nil
	}
	if want := g.back(s.index); r.back != want {
		s.at(r, "back pointer is %d, but the grain's previous entry is %d entries earlier", r.back, want)
	}
	if g.entry != s.index {
		g.before, g.entry = g.entry, s.index
	}
	g.seq, g.time = r.seq, r.time
	switch r.kindOf {
	case input, timer:
		g.turn(s, r)
	case replacement:
		g.replace()
	}
	g.noteStateless(s, r)
}

// back is the distance from an entry to the grain's entry before it, 0 where there is none.
func (g *grain) back(index uint64) uint64 {
	before := g.entry
	if before == index {
		before = g.before
	}
	if before == 0 {
		return 0
	}
	return index - before
}

// unrun counts a turn that cannot be run again. Nothing is known of the state behind it.
func (g *grain) unrun(s *shard, why string) {
	s.v.report.Unrun[why]++
	if !g.unran {
		g.unran = true
		s.v.report.UnrunGrains++
	}
	g.state, g.unknown = nil, why
}

// valueExtension holds the value that a turn computed from other grains.
const valueExtension = 10

// turn runs a turn again and compares what comes of it.
func (g *grain) turn(s *shard, r *record) {
	if g.ranBy != 0 && g.ranBy != r.logic {
		s.at(r, "kind version %d follows records of version %d that no snapshot covers", r.logic, g.ranBy)
	}
	g.ranBy = r.logic
	var kind *grains.Definition // as it was
	known := false
	if g.kind != nil && r.logic <= math.MaxUint32 {
		kind, known = g.kind.At(uint32(r.logic))
	}
	switch {
	case g.kind == nil:
		g.unrun(s, g.unknown)
		return
	case !known:
		g.unrun(s, fmt.Sprintf("kind %s ran with version %d, but the catalog has version %d", g.kind.Name, r.logic,
			g.kind.Version))
		return
	case r.marked():
		g.unrun(s, redactedReason)
		return
	case g.state == nil:
		g.unrun(s, g.unknown)
		return
	}
	lost := func(format string, args ...any) {
		g.differs(s, r, format, args...)
		g.state, g.unknown = nil, "an earlier turn of the grain could not be replayed"
	}
	event, ok := kind.Event(r.event)
	if !ok || !slices.Contains(event.Names(), r.event) {
		lost("kind %s has no event %s", kind.Name, printable([]byte(r.event)))
		return
	}
	msg, err := event.Decode(r.payload)
	if err != nil {
		lost("the payload cannot be decoded: %v", err)
		return
	}
	in := grains.Input{Grain: g.ref, Seq: r.seq, Now: r.time, EventTime: r.eventTime, Seed: turnSeed(s.lineageOf(s.index), r.key)}
	if r.sender.kind != "" {
		in.Sender = grains.Ref{Kind: r.sender.kind, Key: string(r.sender.key)}
	}
	in.StampToken = r.deferral() != nil && r.deferral().due != 0
	if i := slices.Index(r.extensions, valueExtension); i >= 0 {
		in.Reads = &grains.TurnReads{Value: append([]byte{}, r.extensionPayload[i]...)} // nil would mean none
	}
	out := s.runner.Run(event, in, g.state, msg)
	g.deleting = out.Deleted
	s.v.report.Turns++
	if out.Err != nil {
		lost("journaled as applied, but the turn fails on replay: %v", out.Err)
		return
	}
	if !g.matchesDigest(r) {
		lost("the state after the turn differs from the journal's digest: the handler changed or is not deterministic")
		return
	}
	if len(out.Effects) != len(r.effects) {
		g.differs(s, r, "%d effects are journaled, but replay produces %d", len(r.effects), len(out.Effects))
		return
	}
	for i, want := range out.Effects {
		if former := r.effects[i].event; s.v.o.Catalog.Renamed(former, want.Type) {
			want.Type = former
		}
		if got := r.effects[i]; !got.is(effectOf(&want)) && !(got.expired() && want.Kind == grains.Publish) {
			again := effectOf(&want).name()
			if again == got.name() {
				again = "one with different contents"
			}
			g.differs(s, r, "effect %d is %s, but replay produces %s", i, got.name(), again)
			return
		}
	}
	if !bytes.Equal(r.reply, out.Reply) && !s.v.o.Catalog.RenamedReply(r.reply, out.Reply) {
		g.differs(s, r, "the journaled reply (%d bytes) differs from the replayed reply (%d bytes)", len(r.reply),
			len(out.Reply))
	}
}

// effectOf is an effect of a turn that was run again.
func effectOf(e *grains.Effect) *effect {
	kindOf := map[grains.EffectType]byte{grains.Send: send, grains.Remind: remind, grains.Cancel: cancel, grains.Publish: publish, grains.Defer: deferred}
	return &effect{kindOf: kindOf[e.Kind], kind: e.To.Kind, key: []byte(e.To.Key), event: e.Type, payload: e.Payload, due: uint64(e.Due), timer: e.Timer,
		every: uint64(e.Every), stream: e.Stream, token: []byte(e.Token)}
}

func (e *effect) is(o *effect) bool {
	return e.kindOf == o.kindOf && e.kind == o.kind && bytes.Equal(e.key, o.key) && e.event == o.event && bytes.Equal(e.payload, o.payload) &&
		e.due == o.due && e.timer == o.timer && e.every == o.every && e.stream == o.stream && bytes.Equal(e.token, o.token)
}

// name says what an effect is, with the size of what it carries.
func (e *effect) name() string {
	what := fmt.Sprintf("%s of %d bytes", e.event, len(e.payload))
	switch e.kindOf {
	case send:
		if len(e.token) > 0 {
			return "a reply to " + grainName("", e.kind, e.key) + ", " + what
		}
		return "a send to " + grainName("", e.kind, e.key) + ", " + what
	case remind:
		return fmt.Sprintf("reminder %d, %s, due at %s", e.timer, what, time.UnixMicro(int64(e.due)).UTC().Format(time.RFC3339Nano))
	case cancel:
		return fmt.Sprintf("the cancellation of reminder %d", e.timer)
	case publish:
		return "an event published to " + e.stream + ", " + what
	case deferred:
		return "a deferred reply"
	}
	return "unknown"
}

// turnSeed is the seed of a turn's random numbers: it is not journaled, but follows from the shard and the grain.
func turnSeed(lineage uint64, key []byte) uint64 {
	return xxhash.Sum64(key) ^ lineage*0x9e3779b97f4a7c15
}

// snapshot takes a chunk of a snapshot; the last one is compared with the fold.
func (g *grain) snapshot(s *shard, r *record) {
	part := r.snap
	if r.back != 0 && r.back != g.back(s.index) && !g.unplaced() {
		s.at(r, "back pointer is %d, but the grain's previous entry is %d entries earlier", r.back, g.back(s.index))
	}
	switch {
	case part.codec != 0 || part.key != 0:
		s.at(r, "a snapshot with codec %d and key %d: written by a later version", part.codec, part.key)
		return
	case part.chunk == 1:
		if g.open != nil {
			s.at(r, "the snapshot at seq %d has %d of %d chunks", g.openAt.seq, g.open.chunk, g.open.chunks)
		}
		if r.seq != g.seq {
			s.at(r, "a snapshot at seq %d follows seq %d", r.seq, g.seq)
		}
		at := snapshotAt{seq: r.seq, index: s.index, ordinal: r.ordinal, time: r.time}
		at.unlisted = g.takeHeadSnapshot(s, r)
		g.snapshots = append(g.snapshots, at)
		if !at.unlisted {
			g.listLastSnapshot()
		}
		g.openAt, g.chunks, g.openWant, g.ranBy = at, nil, nil, 0
		if g.state != nil && !r.marked() {
			var err error
			if g.openWant, err = g.kind.AppendState([]byte{}, g.state); err != nil {
				g.differs(s, r, "cannot encode the replayed state: %v", err)
				g.openWant = nil
			}
		}
	case g.open == nil || part.chunk != g.open.chunk+1 || part.chunks != g.open.chunks || part.digest != g.open.digest || r.seq != g.openAt.seq ||
		r.ordinal != g.openAt.ordinal+part.chunk-1 || s.index != g.openAt.index:
		s.at(r, "chunk %d of %d does not follow the chunk before it", part.chunk, part.chunks)
		g.open = nil
		return
	}
	g.open = &part
	g.chunks = append(g.chunks, r.payload...)
	if part.chunk > part.chunks {
		s.at(r, "unexpected chunk %d of %d", part.chunk, part.chunks)
	}
	if part.chunk < part.chunks {
		return
	}
	g.open = nil
	if got := xxhash.Sum64(g.chunks); got != part.digest {
		s.at(r, "snapshot digest is %016x, but its bytes hash to %016x", part.digest, got)
	}
	replaced := g.replaced
	if g.replaced = false; g.kind == nil {
		return
	}
	if g.openWant != nil {
		s.v.report.Snapshots++
		if !bytes.Equal(g.openWant, g.chunks) {
			g.differs(s, r, "the snapshot at seq %d differs from the replayed state: %s", r.seq,
				difference(g.chunks, g.openWant))
		}
	}
	// from here on the snapshot counts, as it does for a node that loads it
	state, err := g.kind.DecodeState(g.chunks)
	if err != nil {
		g.differs(s, r, "the snapshot cannot be decoded: %v", err)
		g.state, g.unknown = nil, "an earlier snapshot of the grain cannot be decoded"
		return
	}
	g.state = state
	if replaced {
		s.compareState(grainKey(r.tenant, r.kind, r.key), g, r)
	}
}

// difference says where two encodings part.
func difference(got, want []byte) string {
	i := 0
	for i < len(got) && i < len(want) && got[i] == want[i] {
		i++
	}
	return fmt.Sprintf("%d bytes stored, %d bytes replayed, first difference at byte %d", len(got), len(want), i)
}
