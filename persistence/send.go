package persistence

import (
	"encoding/binary"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence/pebbledb"
)

// Mark is the place of one send: the effect of a record. It orders what a target took in from a source.
type Mark struct {
	Index           uint64
	Ordinal, Effect uint32
}

// Less orders the sends of one source.
func (m Mark) Less(o Mark) bool {
	if m.Index != o.Index {
		return m.Index < o.Index
	}
	if m.Ordinal != o.Ordinal {
		return m.Ordinal < o.Ordinal
	}
	return m.Effect < o.Effect
}

// Inbox is the family of inbox keys: the last send that the shard has journaled from each source shard, by which it
// recognizes a send that is delivered twice. All of it is in memory.
type Inbox struct {
	*core
	marks   map[uint64]Mark // by the lineage of the source
	changed map[uint64]bool
}

func (x *Inbox) open() error {
	return x.scan(key(x.shard, keyInbox), func(rest, v []byte) error {
		f := values{buf: v}
		m := Mark{f.uv(), uint32(f.uv()), uint32(f.uv())}
		if f.bad || len(rest) != 8 {
			return entry.ErrCorrupt
		}
		x.marks[binary.BigEndian.Uint64(rest)] = m
		return nil
	})
}

// Mark returns how far the sends of a source shard were taken in.
func (x *Inbox) Mark(lineage uint64) Mark { return x.marks[lineage] }

// note moves the inbox on to what another grain sent.
func (x *Inbox) note(r *entry.Record) {
	x.marks[r.Cause.Lineage] = Mark{r.Cause.Index, r.Cause.Ordinal, r.Sender.Effect}
	x.changed[r.Cause.Lineage] = true
}

func (x *Inbox) write(b pebbledb.Batch) {
	k, v := x.keyBuf, x.valueBuf
	for lineage := range x.changed {
		m := x.marks[lineage]
		k = binary.BigEndian.AppendUint64(appendPrefix(k[:0], x.shard, keyInbox), lineage)
		v = appendUvs(v[:0], m.Index, uint64(m.Ordinal), uint64(m.Effect))
		mustWrite(b.Set(k, v, nil))
	}
}

func (x *Inbox) reset() { clear(x.changed) }

// Outbox is the outbox key: the index after which a new leader looks for undelivered sends. It is a hint, and any
// smaller value is correct too.
type Outbox struct {
	*core
	delivered uint64
}

func (x *Outbox) open() error {
	v, err := x.store.get(key(x.shard, keyOutbox))
	if v != nil {
		f := values{buf: v}
		x.delivered = f.uv()
	}
	return err
}

// Delivered returns the index up to which all sends were taken in by their targets, at least.
func (x *Outbox) Delivered() uint64 { return x.delivered }

// Raise records that all sends up to an index were delivered. The next checkpoint stores it.
func (x *Outbox) Raise(index uint64) { x.delivered = max(x.delivered, min(index, x.at.index)) }

func (x *Outbox) write(b pebbledb.Batch, delivered uint64) {
	x.delivered = max(delivered, x.floor.Index) // the floor passes only delivered sends
	mustWrite(b.Set(key(x.shard, keyOutbox), appendUvs(x.valueBuf[:0], x.delivered), nil))
}
