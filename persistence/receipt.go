package persistence

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/granary-dev/granary/grains/app/wire"
	"github.com/granary-dev/granary/internal/entry"
)

// Receipt is what is remembered of an event below the floor, to answer a duplicate with the first result.
type Receipt struct {
	Ordinal uint32
	Seq     uint64
	Type    entry.Type
	// Detailed is set if the turn may have had a reason, a reply or a deferral. See [Receipts.Outcome].
	Detailed bool
	// Sequence and Check, an [EventCheck], are set for a producer's event. A redacted one has the Check 0.
	Sequence uint64
	Check    uint32
}

// The last byte of an outcome key.
const (
	outcomeOfTurn   = 0x00
	outcomeOfAnswer = 0x01
)

// EventCheck is a short hash that reveals a sequence number that was reused for another event.
func EventCheck(key []byte, event string, payload []byte) uint32 {
	return uint32(xxhash.Sum64(key) ^ BodyHash(event, payload))
}

func producerReceipts(dst []byte, shard uint64, id string) []byte {
	return append(appendUvs(appendPrefix(dst, shard, keyProducerReceipt), uint64(len(id))), id...)
}

// deferral returns the record's Defer effect in a slice, or nil.
func deferral(r *entry.Record) []entry.Effect {
	for i := range r.Effects {
		if r.Effects[i].Type == entry.Defer {
			return r.Effects[i : i+1]
		}
	}
	return nil
}

// addReceipt reports whether a duplicate of the event could ask for its result, and if so stores a receipt.
func (s *floorStep) addReceipt(index uint64, r *entry.Record) (bool, error) {
	bucket, kept := s.x.Receipts.bucket(r)
	switch {
	case r.Sequence != 0:
		p, err := s.producer(r.Producer)
		if err != nil || p == nil || p.Find(r.Sequence) != index {
			return false, err
		}
		s.buf = producerReceipts(s.buf[:0], s.x.shard, r.Producer)
	case len(r.ID) > 0 && kept:
		s.buf = appendBucket(appendPrefix(s.buf[:0], s.x.shard, keyIDReceipt), bucket)
	default:
		return false, nil
	}
	s.buf = binary.BigEndian.AppendUint64(s.buf, index)
	flags := uint64(r.Type) << 1
	if len(r.Reason) > 0 || len(r.Reply) > 0 || deferral(r) != nil {
		flags |= 1
	}
	v := appendUvs(s.receipts[string(s.buf)], uint64(r.Ordinal), r.Seq, flags, r.Sequence)
	if r.Sequence != 0 && r.Has(entry.ExtensionRedacted) {
		v = appendUvs(v, 0)
	} else if r.Sequence != 0 {
		v = appendUvs(v, uint64(EventCheck(r.Key, r.Event, r.Payload)))
	}
	s.receipts[string(s.buf)] = v
	return true, nil
}

// producer returns a producer, or nil, and drops its receipts for entries that it no longer remembers.
func (s *floorStep) producer(id string) (*Producer, error) {
	if p, seen := s.producers[id]; seen {
		return p, nil
	}
	p, err := s.x.Producers.load(id)
	if s.producers[id] = p; p != nil && len(p.Recent) > 0 {
		err = s.x.removePrefix(producerReceipts(nil, s.x.shard, id), bigEndian(p.Recent[0].Index))
	}
	return p, err
}

// pinOutcome keeps what a duplicate or a late answer needs of a record, until the deduplication window ends.
func (s *floorStep) pinOutcome(g *passedGrain, index uint64, r *entry.Record, repeatable bool) {
	decision := wire.WithoutFeatures(r)
	replied := len(r.Reply) > 0 || decision != nil
	asked := repeatable && r.Sequence == 0 && replied // a producer gets no replies
	needed := r.Type == entry.Answer || asked || repeatable && len(r.Reason) > 0 || deferral(r) != nil
	_, inWindow := s.x.Receipts.bucket(r)
	if !needed || !inWindow {
		return
	}
	kept := entry.Record{Type: r.Type, Ordinal: r.Ordinal, Seq: r.Seq, Time: r.Time, Reason: r.Reason, Reply: r.Reply,
		Effects: deferral(r)}
	if r.Type == entry.Answer {
		kept.Event, kept.Payload = r.Event, r.Payload
	}
	if decision != nil {
		kept.Logic, kept.Event = r.Logic, r.Event // they select the handler that replies with the value
		kept.Extensions = []entry.Extension{{ID: entry.ExtensionValue, Data: decision}}
	}
	s.pin(s.outcomeKey(g, r), index, kept)
}

func (s *floorStep) outcomeKey(g *passedGrain, r *entry.Record) []byte {
	bucket, _ := s.x.Receipts.bucket(r)
	of := byte(outcomeOfTurn)
	if r.Type == entry.Answer {
		of = outcomeOfAnswer
	}
	return append(appendAsked(appendBucket(key(s.x.shard, keyOutcome), bucket), g.name, r.Seq), of)
}

// Receipts is the family of receipt and outcome keys: what a duplicate or a late answer needs of a record below the
// floor. Only a step of the floor adds keys, and it is checkpointed at once, so reads need only the store.
type Receipts struct {
	*core
	expired int64 // buckets below this one are deleted
}

// bucket returns the bucket of a record's receipt and outcome, and whether that is still kept.
func (x *Receipts) bucket(r *entry.Record) (bucket uint64, kept bool) {
	long := r.Fingerprint() != 0
	bucket = bucketOf(r.Time, long)
	if long {
		return bucket, bucket >= x.oldestLongBucket()
	}
	return bucket, bucket >= uint64(x.expired)
}

// expire drops the buckets below oldest.
func (x *Receipts) expire(oldest int64) {
	if oldest <= x.expired {
		return
	}
	x.expired = oldest
	for _, typ := range [...]byte{keyOutcome, keyIDReceipt} {
		x.removeRange(key(x.shard, typ), appendBucket(key(x.shard, typ), uint64(oldest)))
	}
}

// expireLong drops the long buckets below oldest.
func (x *Receipts) expireLong(oldest uint64) {
	for _, typ := range [...]byte{keyOutcome, keyIDReceipt} {
		x.removeRange(appendBucket(key(x.shard, typ), firstLongBucket), appendBucket(key(x.shard, typ), oldest))
	}
}

func (x *Receipts) appendStored(all []Receipt, prefix []byte, index uint64) ([]Receipt, error) {
	v, err := x.store.get(binary.BigEndian.AppendUint64(prefix, index))
	for f := (values{buf: v}); len(f.buf) > 0; {
		r := Receipt{Ordinal: uint32(f.uv()), Seq: f.uv()}
		flags := f.uv()
		r.Type, r.Sequence = entry.Type(flags>>1), f.uv()
		r.Detailed = flags&1 != 0 || r.Sequence == 0 // the flag does not cover a reply in the turn's value
		if r.Sequence != 0 {
			r.Check = uint32(f.uv())
		}
		if f.bad {
			return nil, fmt.Errorf("receipts of index %d: %w", index, entry.ErrCorrupt)
		}
		all = append(all, r)
	}
	return all, err
}

// OfProducer returns the receipts of a producer's events in an entry below the floor, if it is one of the
// producer's recent entries.
func (x *Receipts) OfProducer(id string, index uint64) ([]Receipt, error) {
	return x.appendStored(nil, producerReceipts(nil, x.shard, id), index)
}

// OfIDs returns the receipts of the events with remembered ids in an entry below the floor.
func (x *Receipts) OfIDs(index uint64) (all []Receipt, err error) {
	buckets, err := x.buckets(key(x.shard, keyIDReceipt))
	for i := 0; err == nil && i < len(buckets); i++ {
		all, err = x.appendStored(all, buckets[i], index)
	}
	return all, err
}

// Outcome returns the time, reason, reply and Defer effect of a turn below the floor, and the index of its entry. The
// record is nil if nothing can ask for these any more.
func (x *Receipts) Outcome(grain []byte, seq uint64) (*entry.Record, uint64, error) {
	return x.outcome(grain, seq, outcomeOfTurn)
}

// Answer returns the event and payload of an answer that [Replies.Find] found below the floor.
func (x *Receipts) Answer(grain []byte, seq uint64) (*entry.Record, error) {
	rec, _, err := x.outcome(grain, seq, outcomeOfAnswer)
	if err == nil && rec == nil {
		err = fmt.Errorf("%w: the answer to seq %d is not stored", entry.ErrCorrupt, seq)
	}
	return rec, err
}

func (x *Receipts) outcome(grain []byte, seq uint64, of byte) (*entry.Record, uint64, error) {
	buckets, err := x.buckets(key(x.shard, keyOutcome))
	for _, bucket := range slices.Backward(buckets) {
		v, err := x.store.get(append(appendAsked(bucket, grain, seq), of))
		if err != nil {
			return nil, 0, err
		}
		if v == nil {
			continue
		}
		d, err := entry.OpenExcerpt(v)
		if err != nil {
			return nil, 0, err
		}
		r, rec := d.All(), &entry.Record{}
		_, err = r.Next(rec)
		return rec, r.Header.Index, err
	}
	return nil, 0, err
}
