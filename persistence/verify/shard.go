package verify

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/cespare/xxhash/v2"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
)

// shard is one reading of a shard's log, and what the log has given so far.
type shard struct {
	v      *verifier
	id, of uint64

	// A shard with more grains than fit into memory is read in several parts; grains are checked in the part their hash
	// falls into, everything else in part 0.
	part, parts uint64

	states map[string]*stored // by grain

	descent descent
	divided bool   // the log has a split
	first0  uint64 // first and last hash of its grains, if it is divided
	last0   uint64
	gave0   uint64 // the newest shard that was made of a part of it

	hard    hardState
	conf    conf
	applied appliedState
	tiers
	pins
	redactions

	// Where the log is.
	index    uint64 // of the last entry read
	term     uint64 // Raft's, of the last entry
	lastData uint64
	lastTime int64
	digest   uint64
	// cut says that whole entries are gone, and removed is the last index so far that lacks any record.
	cut       bool
	removed   uint64
	deletedAt map[string]uint64 // index of the last tombstone, by grain
	// broken says that the log could not be read to its end.
	broken bool

	grains               map[string]*grain
	ids                  map[uint64]knownID
	idOrder, longIDOrder []uint64
	producers            map[string]*producer
	inbox                map[uint64]*mark
	replies              replies
	versions             map[string]*versions // by kind
	pending              map[string]*pending  // reminders, by grain and id as in keys
	logicKeys            int                  // met
	runner               grains.Runner

	dead map[string]*openLetter // by grain and seq, as in keys
	last lastRecord
	// deadUpTo is up to which index the log's dead letters have keys, where they have any (deadKept).
	deadUpTo uint64
	deadKept bool
}

// hardState is what a shard remembers of its votes.
type hardState struct {
	term, vote, commit uint64
	there              bool
}

// appliedState is up to where a shard's other keys are current.
type appliedState struct {
	index, term, floor, lineage, lastData uint64
	lastTime                              int64
	digest                                uint64
	conf                                  *raftpb.ConfState
	there, unreadable                     bool
}

// mark is the place of a send at its source.
type mark struct {
	index           uint64
	ordinal, effect uint32
}

func (m mark) less(o mark) bool {
	switch {
	case m.index != o.index:
		return m.index < o.index
	case m.ordinal != o.ordinal:
		return m.ordinal < o.ordinal
	}
	return m.effect < o.effect
}

func (m mark) String() string {
	return fmt.Sprintf("effect %d of index %d record %d", m.effect, m.index, m.ordinal)
}

// knownID is an event id that is remembered.
type knownID struct {
	index   uint64
	ordinal uint32
	time    int64
	window  int64 // how long it is remembered, in microseconds
	body    uint64
	bucket  uint64
	met     bool // its key was found
}

// producer is what the log says of a producer.
type producer struct {
	epoch, watermark uint64
	time             int64
	runs             []run // newest entries with its events, oldest first
	met              bool
}

// run says that the events of a producer up to sequence last are in the entry index.
type run struct{ last, index uint64 }

// maxRuns is how many runs a shard remembers.
const maxRuns = 64

// bucketMicros is the width of a bucket of ids.
const bucketMicros = 6 * 3600 * 1_000_000

// shard checks one shard, in as many readings as its grains need.
func (v *verifier) shard(id, of uint64) error {
	heads := uint64(0)
	count := func(_, _ []byte) bool { heads++; return true }
	last, err := v.store.scan(v.ctx, prefix(id, keyHead), prefix(id, keyHead+1), count)
	if err == nil { // reminders take memory as grains do
		last, err = v.store.scan(v.ctx, append(prefix(id, keyTimer), timersByGrain), prefix(id, keyTimer+1), count)
	}
	if v.ctx.Err() != nil {
		return v.ctx.Err()
	}
	if err != nil {
		v.find(Finding{Shard: id, Ordinal: None, Key: "after " + describeKey(last),
			What: fmt.Sprintf("the heads cannot be read: %v", err)})
	}
	parts := 1 + heads/uint64(v.o.MaxGrains)
	for part := range parts {
		s := &shard{v: v, id: id, of: of, part: part, parts: parts, deletedAt: map[string]uint64{}}
		s.resetModel()
		s.applied.lineage, s.conf.voters = id, []uint64{1}
		if err := s.read(); err != nil {
			return err
		}
		s.reportHeld()
		v.report.Grains += uint64(len(s.grains))
	}
	return nil
}

// resetModel forgets what the records so far have given.
func (s *shard) resetModel() {
	s.grains, s.pending, s.dead = map[string]*grain{}, map[string]*pending{}, map[string]*openLetter{}
	s.ids, s.producers, s.inbox = map[uint64]knownID{}, map[string]*producer{}, map[uint64]*mark{}
	s.replies, s.versions = newReplies(), map[string]*versions{}
}

// mine tells whether this reading checks what is not about single grains.
func (s *shard) mine() bool { return s.part == 0 }

// find reports something about an entry, or about the shard where index is 0.
func (s *shard) find(index uint64, ordinal int, key, format string, args ...any) {
	s.v.find(Finding{Shard: s.id, Index: index, Ordinal: ordinal, Key: key, What: fmt.Sprintf(format, args...)})
}

// at reports something about a record.
func (s *shard) at(r *record, format string, args ...any) {
	key := ""
	if r.kind != "" {
		key = grainName(r.tenant, r.kind, r.key)
	}
	s.find(s.index, int(r.ordinal), key, format, args...)
}

func (s *shard) read() error {
	s.readHard()
	s.readApplied()
	s.readDescent()
	if s.readTiers(); s.mine() {
		s.checkSegments()
	}
	s.loadPins()
	s.loadReplacements()
	if err := s.loadStates(); err != nil {
		return err
	}
	if s.applied.index == 0 {
		if err := s.derived(); err != nil {
			return err
		}
	}
	if err := s.log(); err != nil {
		return err
	}
	if s.broken {
		s.v.sends.incomplete(s.id)
		return nil
	}
	if !s.mine() {
		return nil
	}
	if s.conf.changes > 0 {
		s.v.sends.behind(s.id, s.index)
	}
	if s.v.several && s.index == 0 && s.applied.index == 0 {
		s.v.sends.absent[s.id] = true
		s.v.report.Absent++
	}
	s.endsAlone()
	s.ends()
	return nil
}

// ends compares the end of the log with what the shard's applied and hard states say.
func (s *shard) ends() {
	if s.applied.index > s.index {
		s.find(0, None, "applied", "index %d was applied, but the log ends at %d", s.applied.index, s.index)
	}
	if !s.hard.there && s.index > 0 {
		s.find(0, None, "hard", "is missing, though the log has entries")
		return
	}
	if s.hard.commit > s.index {
		s.find(0, None, "hard", "index %d was committed, but the log ends at %d", s.hard.commit, s.index)
	}
	if s.hard.term < s.term {
		s.find(0, None, "hard", "the term is %d, but the log has an entry of term %d", s.hard.term, s.term)
	}
}

// log reads the log to its end, or to where it can no longer be read.
func (s *shard) log() error {
	for index, f := range s.archived {
		if s.skipTo(index - 1); !s.checked(index, s.entry(index, f)) {
			return s.v.ctx.Err()
		}
	}
	if s.applied.floor <= s.applied.index {
		s.skipTo(s.applied.floor)
	}
	_, err := s.v.store.scan(s.v.ctx, logKey(s.id, 0), prefix(s.id, keyLog+1), func(k, value []byte) bool {
		if len(k) != 17 {
			if s.mine() {
				s.wrongKey(k, "malformed log key")
			}
			return true
		}
		index := binary.BigEndian.Uint64(k[9:])
		return s.checked(index, s.logEntry(index, value))
	})
	if s.v.ctx.Err() != nil {
		return s.v.ctx.Err()
	}
	if err == nil {
		return nil
	}
	s.broken = true
	if s.mine() {
		s.unreadable(err)
	}
	return nil
}

// checked finishes an entry and reports whether to read on.
func (s *shard) checked(index uint64, err error) bool {
	if err != nil {
		if s.broken = true; s.mine() {
			s.find(index, None, "", "%v; the rest of this shard was not checked", err)
		}
		return false
	}
	s.compareBoundaries()
	if s.mine() && s.v.report.Entries%1024 == 0 {
		s.v.progress(Progress{Stage: "shard", Done: s.id - 1, Of: s.of})
	}
	return index != s.applied.index || s.derived() == nil
}

// unreadable says which indexes cannot be read, as far as can be found out.
func (s *shard) unreadable(err error) {
	from, to := s.index+1, uint64(0)
	for i := from + 1; i < from+256; i++ {
		if s.v.store.has(logKey(s.id, i)) {
			to = i - 1
			break
		}
	}
	where := fmt.Sprintf("the log after index %d", from-1)
	if to == from {
		where = "this entry"
	} else if to > from {
		where = fmt.Sprintf("the entries up to %d", to)
	}
	s.find(from, None, "", "%s cannot be read: %v; the rest of this shard was not checked", where, err)
}

// logEntry checks the next value of the local log.
func (s *shard) logEntry(index uint64, value []byte) error {
	if index != s.index+1 && s.index == s.applied.floor {
		return fmt.Errorf("the log begins here, but its floor is %d", s.applied.floor)
	}
	if index != s.index+1 {
		return fmt.Errorf("the log has no entry %d", s.index+1)
	}
	f, err := readFrame(s.id, index, value)
	if err != nil {
		return err
	}
	return s.entry(index, f)
}

// entry checks the next entry. An error is about bytes that cannot be read: nothing behind it can be judged.
func (s *shard) entry(index uint64, f frame) error {
	r := s.v.report
	if s.mine() {
		r.Entries++
		if f.term < s.term {
			s.find(index, None, "", "the Raft term decreases from %d to %d", s.term, f.term)
		}
	}
	s.index, s.term = index, max(s.term, f.term)
	switch {
	case f.kind != raftNormal:
		if s.mine() {
			r.Changes++
			s.changed(index, f.kind, f.data)
		}
		return nil
	case len(f.data) == 0:
		if s.mine() {
			r.Empty++
		}
		return nil
	}
	isVoid := false
	err := readEntry(f.data, func(h header) bool {
		if s.lastData == 0 {
			s.firstData(h)
		}
		isVoid = h.term != f.term || h.index != index || h.previous != s.lastData || h.lineage != s.lineageOf(index)
		return !isVoid
	}, func(rec *record) bool {
		// Outside a rewritten entry, a placeholder stands for a record that a restore left out and that never applied.
		// A restore gives a reason to those that stand for erased records.
		if rec.kindOf == compaction && (f.originalCRC != nil || len(rec.reason) > 0) {
			s.placeholder()
		}
		s.record(rec)
		return true
	})
	if err != nil {
		return err
	}
	if isVoid {
		if s.mine() {
			r.Void++
		}
		return nil
	}
	s.lastData = index
	chained := append(binary.LittleEndian.AppendUint64(nil, s.digest), f.data[len(f.data)-4:]...)
	copy(chained[8:], f.originalCRC)
	s.digest = xxhash.Sum64(chained)
	return nil
}

// firstData takes what only the first data entry can tell.
func (s *shard) firstData(h header) {
	if s.cut {
		s.lastData = h.previous // not known; believed once
	}
	if h.index == s.index && h.lineage != s.lineageOf(s.index) && len(s.descent.lineages) == 0 {
		if s.mine() {
			s.find(s.index, None, "applied", "the lineage is %d, but the first data entry has %d", s.applied.lineage,
				h.lineage)
		}
		s.applied.lineage = h.lineage
	}
}

// record checks one record of an entry that is not void.
func (s *shard) record(r *record) {
	if s.mine() {
		s.v.report.Records[recordNames[r.kindOf]]++
	}
	if s.comparePins(r); r.kindOf == compaction {
		s.lastTime = max(s.lastTime, r.time)
		return
	}
	s.noteRedacted(r)
	if s.mine() {
		if r.time < s.lastTime {
			s.at(r, "journal time decreases from %d to %d µs", s.lastTime, r.time)
		}
		if got := r.outcome(); got != r.digest && !slices.ContainsFunc(r.effects, effect.expired) {
			s.at(r, "outcome digest is %016x, but the effects and reply hash to %016x", r.digest, got)
		}
	}
	s.lastTime = max(s.lastTime, r.time)

	switch r.kindOf {
	case session:
		s.session(r)
		return
	case expiry:
		s.expiry(r)
		return
	case logicChange:
		s.raise(r)
		return
	case answer:
		s.answer(r)
		return
	case split:
		s.split(r)
		return
	case manifestChange, floorRaise, prune:
		s.maintenance(r)
		return
	case redaction:
		s.redaction(r)
		return
	case erasure: // of a grain that another shard owns
		return
	case tombstone:
		s.last.again = false // it also resolves a retried dead letter
		defer s.deleteGrain(r, grainKey(r.tenant, r.kind, r.key))
	}
	if r.kind == "" || len(r.key) == 0 {
		if s.mine() {
			s.at(r, "record has no grain")
		}
		return
	}
	name := grainKey(r.tenant, r.kind, r.key)
	if s.mine() {
		if !s.v.owned(name, s.lineageOf(s.index), s.index) {
			s.at(r, "this grain belongs to shard %d", s.v.owner(name))
		}
		if r.numbered() {
			s.origin(r, name)
			s.defers(r, name)
			s.noteDead(r, name)
		} else if r.kindOf == settlement {
			s.settle(r, name)
		}
		if !s.copied() {
			s.v.sends.sent(s, r)
		}
	}
	if r.numbered() && r.logic != 0 {
		s.ran(r)
	}
	if s.parts > 1 && xxhash.Sum64String(name)%s.parts != s.part {
		return
	}
	if r.kindOf == settlement {
		return
	}
	g := s.grains[name]
	if g == nil {
		g = s.newGrain(r)
		s.grains[name] = g
	}
	if r.kindOf == snapshot {
		g.snapshot(s, r)
	} else if r.numbered() {
		g.numbered(s, r)
		s.reminders(r, name)
		s.compareState(name, g, r)
	}
}

// origin checks where an event came from: a producer, another grain, or a client with or without an id.
func (s *shard) origin(r *record, grain string) {
	s.forgetIDs(r)
	switch {
	case r.sequence != 0:
		p := s.producer(r.producer)
		if r.producer == "" {
			s.at(r, "record has a sequence but no producer")
		}
		if r.sequence <= p.watermark {
			s.at(r, "sequence %d of producer %s follows %d", r.sequence, printable([]byte(r.producer)), p.watermark)
		}
		if r.epoch < p.epoch {
			s.at(r, "epoch of producer %s decreases from %d to %d", printable([]byte(r.producer)), p.epoch, r.epoch)
		}
		p.epoch, p.watermark, p.time = max(p.epoch, r.epoch), r.sequence, r.time
		if n := len(p.runs); n > 0 && p.runs[n-1].index == s.index {
			p.runs[n-1].last = r.sequence
			return
		}
		if len(p.runs) == maxRuns {
			p.runs = slices.Delete(p.runs, 0, 1)
		}
		p.runs = append(p.runs, run{r.sequence, s.index})
	case r.sender.kind != "" && r.cause.index != 0:
		s.arrived(r)
	case len(r.id) > 0:
		s.eventID(r, grain)
	}
}

// arrived takes what another grain sent.
func (s *shard) arrived(r *record) {
	m := mark{r.cause.index, r.cause.ordinal, r.sender.effect}
	if last := s.inbox[r.cause.lineage]; last != nil && !last.less(m) {
		s.at(r, "%v of lineage %d was received after %v", m, r.cause.lineage, *last)
	}
	s.inbox[r.cause.lineage] = &m
	if !s.copied() {
		s.v.sends.taken(s, r, m)
	}
}

func (s *shard) producer(id string) *producer {
	p := s.producers[id]
	if p == nil {
		p = &producer{}
		s.producers[id] = p
	}
	return p
}

func (s *shard) session(r *record) {
	if !s.mine() {
		return
	}
	if r.producer == "" {
		s.at(r, "session record has no producer")
		return
	}
	p := s.producer(r.producer)
	if r.epoch < p.epoch {
		s.at(r, "epoch of producer %s decreases from %d to %d", printable([]byte(r.producer)), p.epoch, r.epoch)
	}
	p.epoch, p.time = max(p.epoch, r.epoch), r.time
}

func (s *shard) expiry(r *record) {
	if s.mine() && s.producers[r.producer] == nil && s.removed == 0 {
		s.at(r, "expiry of unknown producer %s", printable([]byte(r.producer)))
	}
	delete(s.producers, r.producer)
}

func (s *shard) readHard() {
	c, there := s.value(keyHard)
	if there {
		s.hard = hardState{c.number("term"), c.number("vote"), c.number("commit"), true}
		s.whole(c, "hard")
	}
}

func (s *shard) readApplied() {
	c, there := s.value(keyApplied)
	if !there {
		return
	}
	a := &s.applied
	a.there = true
	a.index, a.term, a.floor, a.lineage, a.lastData = c.number("index"), c.number("term"), c.number("floor"), c.number("lineage"), c.number("last data entry")
	a.lastTime, a.digest = int64(c.number("last journal time")), c.fixed("digest")
	conf := &raftpb.ConfState{}
	if c.err == nil {
		if err := proto.Unmarshal(c.rest, conf); err != nil {
			c.fail("cannot decode the configuration: %v", err)
		} else if len(conf.GetVoters()) == 0 {
			c.fail("the configuration has no voters")
		}
	}
	c.rest, a.conf = nil, conf
	a.unreadable = c.err != nil
	s.whole(c, "applied")
	if s.mine() && c.err == nil && a.floor > a.index {
		s.find(0, None, "applied", "the floor %d is above the applied index %d", a.floor, a.index)
	}
}

// value reads a key of the shard that has no rest.
func (s *shard) value(kind byte) (*cursor, bool) {
	v, ok := s.v.store.get(prefix(s.id, kind)) // a key that cannot be read is reported where all keys are
	return &cursor{rest: v}, ok
}

// whole reports a value that is not of its form.
func (s *shard) whole(c *cursor, key string) {
	if c.err == nil && len(c.rest) != 0 {
		c.fail("%d bytes after the last field", len(c.rest))
	}
	if c.err != nil && s.mine() {
		s.find(0, None, key, "%v", c.err)
	}
}
