package segment

import (
	"github.com/cespare/xxhash/v2"

	"github.com/granary-dev/granary/internal/entry"
)

// Groups of a record's fields that are stored only if one of them is set.
const (
	hasID uint8 = 1 << iota
	hasProducer
	hasSender
	hasSnapshot
	hasOther
)

// recordCodec reads the records of a block of format 1. Records with the same type, kind and event share their columns.
type recordCodec struct {
	headers, records *column
	// latest predicts seqs and back pointers. A collision only spoils a prediction.
	latest map[grainKey]grainState

	builder entry.Builder
	record  entry.Record
	values  []byte // of the record being read
}

type grainKey struct {
	kind int
	key  uint64
}

type grainState struct{ seq, index, back uint64 }

// entry reads the data of an entry with records.
func (rc *recordCodec) entry(e *Entry) {
	c := rc.headers
	var h entry.Header
	var count int
	number(c, &count)
	number(c.at(0), &h.Lineage)
	relative(c.at(1), &h.Term, e.Term)
	relative(c.at(2), &h.Index, e.Index)
	relative(c.at(3), &h.Previous, e.Index)
	number(c.at(4), &h.TimeBase)
	rc.builder.Reset(h.TimeBase)
	r, now := &rc.record, h.TimeBase
	for i := 0; i < count && !c.bad; i++ {
		*r, rc.values = entry.Record{Effects: r.Effects, Extensions: r.Extensions}, rc.values[:0]
		relative(c.at(5), &r.Time, now)
		now = r.Time
		if rc.code(r, e.Index); c.require(rc.builder.Size() <= maxColumnar) {
			rc.builder.Append(r)
		}
	}
	e.Data = rc.builder.Close(h)
}

func (rc *recordCodec) value(c *column, v *[]byte) {
	start := len(rc.values)
	rc.values = c.appendValue(rc.values, 0)
	*v = rc.values[start:]
}

func (rc *recordCodec) code(r *entry.Record, index uint64) {
	var groups uint8
	kind := rc.records.name(&r.Kind)
	c := branch(branch(rc.records.at(kind), &r.Type).branchName(&r.Event), &groups)
	rc.value(c.at(0), &r.Key)
	rc.position(c.at(1), r, grainKey{kind, xxhash.Sum64(r.Key)}, index)
	number(c.at(2), &r.EventTime)
	number(c.at(3), &r.Logic)
	rc.value(c.at(4), &r.Payload)
	each(c.at(5), &r.Effects, func(e *entry.Effect) { rc.effect(c.at(6), e, r.Time) })
	each(c.at(7), &r.Extensions, func(x *entry.Extension) {
		number(c.at(7).at(0), &x.ID)
		c.at(7).at(1).bytes(&x.Data)
	})
	if groups&hasID != 0 {
		c.at(8).name(&r.Source)
		rc.value(c.at(9), &r.ID)
	}
	if groups&hasProducer != 0 {
		c.at(10).name(&r.Producer)
		number(c.at(11), &r.Epoch)
		number(c.at(12), &r.Sequence)
	}
	if groups&hasSender != 0 {
		rc.sender(c.at(13), r)
	}
	if groups&hasSnapshot != 0 {
		rc.snapshot(c.at(14), r)
	}
	if groups&hasOther != 0 {
		rc.other(c.at(15), r)
	}
	relative(c, &r.Digest, r.OutcomeDigest())
}

func (rc *recordCodec) position(c *column, r *entry.Record, grain grainKey, index uint64) {
	last, known := rc.latest[grain]
	if known && last.index != index {
		last.back = index - last.index
	}
	c = c.at(int(bit(known, 1)))
	relative(c.at(0), &r.Seq, last.seq)
	relative(c.at(1), &r.Back, last.back)
	rc.latest[grain] = grainState{r.Seq, index, r.Back}
}

func (rc *recordCodec) effect(c *column, e *entry.Effect, now int64) {
	c = branch(c, &e.Type).branchName(&e.Event)
	c.at(0).name(&e.Kind)
	rc.value(c.at(1), &e.Key)
	rc.value(c.at(2), &e.Payload)
	var other bool
	if c.flag(&other); !other {
		return
	}
	if e.Type != entry.Remind {
		now = 0
	}
	relative(c.at(3), &e.Due, now)
	number(c.at(4), &e.Timer)
	number(c.at(5), &e.Every)
	c.at(6).name(&e.Stream)
	rc.value(c.at(7), &e.Token)
}

func (rc *recordCodec) sender(c *column, r *entry.Record) {
	number(c, &r.Hops)
	number(c.at(0), &r.Cause.Lineage)
	number(c.at(1), &r.Cause.Index)
	number(c.at(2), &r.Cause.Ordinal)
	number(c.at(3), &r.Sender.Shard)
	number(c.at(4), &r.Sender.Effect)
	c.at(5).name(&r.Sender.Kind)
	rc.value(c.at(6), &r.Sender.Key)
}

func (rc *recordCodec) snapshot(c *column, r *entry.Record) {
	s := &r.Snapshot
	for i, v := range [...]*uint32{&s.Chunk, &s.Chunks, &s.Codec, &s.Key} {
		number(c.at(i), v)
	}
	relative(c.at(4), &s.Digest, xxhash.Sum64(r.Payload))
	each(c, &s.Reminders, func(m *entry.Reminder) {
		number(c.at(5), &m.ID)
		number(c.at(6), &m.Due)
		rc.value(c.at(7).branchName(&m.Event), &m.Payload)
	})
}

func (rc *recordCodec) other(c *column, r *entry.Record) {
	c.at(0).name(&r.Tenant)
	c.at(1).bytes(&r.Trace)
	c.at(2).bytes(&r.Reason)
	rc.value(c.at(3), &r.Reply)
	rc.value(c.at(4), &r.StateAfter)
	number(c.at(5), &r.Schema)
	number(c.at(6), &r.Expiry)
	number(c.at(7), &r.Timer)
	each(c, &r.Headers, func(h *entry.Attribute) {
		c.at(8).bytes(&h.Name)
		c.at(9).bytes(&h.Value)
	})
}
