package verify

import (
	"encoding/binary"
	"slices"

	"github.com/cespare/xxhash/v2"
)

// Families of pin keys.
const (
	pinLast = iota
	pinState
	pinReminder
	pinDeadLetter
)

// answerOutcome ends the outcome key of an answer.
const answerOutcome = 1

// pins are the keys that stand in for records below the floor.
type pins struct {
	copies map[uint64][]pinnedCopy // by index, until the journal gets there
	chains map[string]pinnedChain  // by grain
}

// pinnedCopy is what one key repeats of a record. The record must give the same sum.
type pinnedCopy struct {
	key     []byte
	ordinal uint32
	sum     uint64
	sumOf   func(*record) uint64
}

// pinnedChain says that a grain can be activated at seq last, from its snapshot at seq base or from nothing.
type pinnedChain struct{ base, last uint64 }

func bigEndian(n uint64) []byte { return binary.BigEndian.AppendUint64(nil, n) }

func (s *shard) pinKey(grain string, family byte, n uint64) []byte {
	return slices.Concat(prefix(s.id, keyPin), []byte(grain), []byte{0, family}, bigEndian(n))
}

// require reports a key that is missing.
func (s *shard) require(k []byte) {
	if !s.v.store.has(k) {
		s.wrongKey(k, "is missing, but the log up to the applied index %d requires it", s.applied.index)
	}
}

func (s *shard) belowFloor(index uint64) bool { return index != 0 && index <= s.floor.index }

func sum(numbers ...uint64) uint64 {
	b := make([]byte, 0, 128)
	for _, n := range numbers {
		b = binary.AppendUvarint(b, n)
	}
	return xxhash.Sum64(b)
}

func recordSum(r *record) uint64 {
	return sum(uint64(r.kindOf), r.seq, uint64(r.time), uint64(r.eventTime), r.logic, r.digest,
		bodyHash(r.event, r.payload), bodyHash(r.sender.kind, r.sender.key))
}

// stateSum takes a stateless record for the empty snapshot that is pinned in its place.
func stateSum(r *record) uint64 {
	if slices.Contains(r.extensions, statelessExtension) {
		r = &record{kindOf: snapshot, seq: r.seq, time: r.time}
	}
	return recordSum(r)
}

func (r *record) deferral() *effect {
	if i := slices.IndexFunc(r.effects, func(e effect) bool { return e.kindOf == deferred }); i >= 0 {
		return &r.effects[i]
	}
	return nil
}

func outcomeSum(r *record) uint64 {
	var detail uint64
	if r.kindOf == answer {
		detail = bodyHash(r.event, r.payload)
	} else if e := r.deferral(); e != nil {
		detail = e.due + 1
	}
	return sum(uint64(r.kindOf), r.seq, uint64(r.time), bodyHash(string(r.reason), r.reply), detail)
}

func receiptSum(r *record) uint64 {
	flags := 2 * uint64(r.kindOf)
	if len(r.reason)+len(r.reply) > 0 || r.deferral() != nil {
		flags++
	}
	var check uint32
	if r.sequence != 0 && !r.marked() {
		check = uint32(xxhash.Sum64(r.key) ^ bodyHash(r.event, r.payload))
	}
	return sum(r.seq, flags, r.sequence, uint64(check))
}

// uncheckedReceiptSum is for a turn that a pending redaction has marked.
func uncheckedReceiptSum(r *record) uint64 {
	marked := *r
	marked.extensions = []uint64{redactedExtension}
	return receiptSum(&marked)
}

func reminderSum(id uint64) func(*record) uint64 {
	return func(r *record) uint64 {
		for _, e := range r.effects {
			if e.kindOf == remind && e.timer == id {
				return bodyHash(e.event, e.payload)
			}
		}
		return 0
	}
}

// excerpt calls fn for each record, which has its original ordinal.
func (c *cursor) excerpt(fn func(index uint64, r *record)) {
	var ordinals []uint32
	c.times("ordinals", func() { ordinals = append(ordinals, c.number32("ordinal")) })
	index, records := uint64(0), 0
	err := readEntry(c.rest, func(h header) bool { index = h.index; return true }, func(r *record) bool {
		if records++; records <= len(ordinals) {
			r.ordinal = ordinals[records-1]
			fn(index, r)
		}
		return true
	})
	if c.rest = nil; err != nil {
		c.fail("%w", err)
	} else if records != len(ordinals) {
		c.fail("%d ordinals for %d records", len(ordinals), records)
	}
}

func (s *shard) loadPins() {
	s.pins = pins{map[uint64][]pinnedCopy{}, map[string]pinnedChain{}}
	for _, kind := range []byte{keyPin, keyOutcome, keyIDReceipt, keyProducerReceipt} {
		s.eachKey(kind, func(k []byte, c *cursor) {
			name := grainOf(k)
			switch k = slices.Clone(k); {
			case !s.inPart(name):
				return
			case len(k) < 19:
				c.fail("malformed key for its type")
			case kind == keyPin:
				s.loadPin(k, name, c)
			case kind == keyOutcome:
				c.excerpt(func(index uint64, r *record) {
					s.expect(index, pinnedCopy{k, r.ordinal, outcomeSum(r), outcomeSum})
				})
			default:
				s.loadReceipts(k, c)
			}
			s.valueOf(k, c)
		})
	}
	for _, copies := range s.copies {
		slices.SortStableFunc(copies, func(a, b pinnedCopy) int { return int(a.ordinal) - int(b.ordinal) })
	}
}

func (s *shard) expect(index uint64, c pinnedCopy) { s.copies[index] = append(s.copies[index], c) }

func (s *shard) loadPin(k []byte, name string, c *cursor) {
	switch family, n := k[len(k)-9], binary.BigEndian.Uint64(k[len(k)-8:]); family {
	case pinLast:
		_, _ = c.number("seq"), c.number32("ordinal")
	case pinState:
		c.excerpt(func(_ uint64, r *record) {
			s.expect(n, pinnedCopy{k, r.ordinal, stateSum(r), stateSum})
			if !s.belowFloor(n) { // a spilled snapshot, which the log still has
				return
			}
			if chain := s.chains[name]; r.kindOf == snapshot && r.snap.chunk == r.snap.chunks {
				s.chains[name] = pinnedChain{r.seq, r.seq}
			} else if r.numbered() && r.seq == chain.last+1 {
				s.chains[name] = pinnedChain{chain.base, r.seq}
			}
		})
	case pinReminder:
		c.excerpt(func(index uint64, r *record) {
			s.expect(index, pinnedCopy{k, r.ordinal, bodyHash(r.event, r.payload), reminderSum(n)})
		})
	case pinDeadLetter:
		c.excerpt(func(index uint64, r *record) { s.expect(index, pinnedCopy{k, r.ordinal, recordSum(r), recordSum}) })
	default:
		c.fail("unknown family of pins")
	}
}

func (s *shard) loadReceipts(k []byte, c *cursor) {
	for len(c.rest) > 0 {
		ordinal, seq, flags, sequence := c.number32("ordinal"), c.number("seq"), c.number("type"), c.number("sequence")
		var check uint64
		if sequence != 0 {
			check = c.number("event check")
		}
		s.expect(binary.BigEndian.Uint64(k[len(k)-8:]), pinnedCopy{k, ordinal, sum(seq, flags, sequence, check), receiptSum})
	}
}

// comparePins compares a record with its copies.
func (s *shard) comparePins(r *record) {
	for left := s.copies[s.index]; len(left) > 0 && left[0].ordinal == r.ordinal; left = left[1:] {
		if c := left[0]; r.kindOf != compaction && !s.repeats(c, r) {
			s.wrongKey(c.key, "differs from record %d of index %d", r.ordinal, s.index)
		}
		s.copies[s.index] = left[1:]
	}
}

// repeats reports whether a copy agrees with a record. Outcomes, reminders and dead letters follow a redaction at once.
// States and receipts may be of the original, as may all that awaits its pruning.
func (s *shard) repeats(c pinnedCopy, r *record) bool {
	stored := c.sumOf(r) == c.sum
	current := stored
	s.withReplacement(r, func(with *record) { current = c.sumOf(with) == c.sum })
	follows := c.key[8] == keyOutcome || c.key[8] == keyPin && c.key[len(c.key)-9] != pinState
	if follows && s.v.owner(grainOf(c.key)) == s.id {
		return current
	}
	unchecked := c.key[8] == keyProducerReceipt && s.v.format >= redactionFormat && c.sum == uncheckedReceiptSum(r)
	return current || stored || r.marked() || unchecked
}

// strayPins reports copies of records that never existed.
func (s *shard) strayPins() {
	for _, index := range sortedKeys(s.copies) {
		if left := s.copies[index]; len(left) > 0 && index > s.removed {
			s.wrongKey(left[0].key, "the log has no record %d at index %d", left[0].ordinal, index)
		}
	}
}

// checkPinnedState checks that the grain of a head can be activated without the log below the floor. g may be nil.
func (s *shard) checkPinnedState(head []byte, seq, index uint64, g *grain) {
	name := grainOf(head)
	if s.belowFloor(index) {
		k := s.pinKey(name, pinLast, 0)
		value, _ := s.v.store.get(k)
		if c := (cursor{rest: value}); c.number("seq") != seq {
			s.wrongKey(k, "is missing or is not for the head's seq %d", seq)
		}
	} else if s.floor.index == 0 || g == nil || g.firstAboveFloor == 0 {
		return
	} else {
		seq = g.firstAboveFloor - 1
	}
	if g != nil && len(g.snapshots) > 0 && !s.belowFloor(g.snapshots[len(g.snapshots)-1].index) {
		return
	}
	chain := s.chains[name]
	if chain.last != seq {
		s.wrongKey(head, "the floor has passed seq %d, but the pinned state ends at seq %d", seq, chain.last)
	} else if chain.base != 0 {
		s.require(slices.Concat(prefix(s.id, keySnap), []byte(name), []byte{0}, bigEndian(chain.base)))
	}
}
