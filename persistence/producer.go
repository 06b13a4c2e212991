package persistence

import (
	"fmt"
	"slices"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence/pebbledb"
)

// RecentRuns is how many of a producer's newest entries a shard remembers, to answer a duplicate with its first result.
const RecentRuns = 64

// Producer is what a shard knows of a producer.
type Producer struct {
	// Epoch is the newest, Watermark the sequence of the last journaled event, Time that of the last record.
	Epoch, Watermark uint64
	Time             int64
	// Recent are the newest entries with events of the producer, oldest first.
	Recent []Run
}

// Run says that the events of a producer up to sequence Last, and behind those of the run before, are in entry Index.
type Run struct{ Last, Index uint64 }

// Note takes an event of the producer in an entry.
func (p *Producer) Note(epoch, sequence, index uint64, time int64) {
	p.Epoch, p.Watermark, p.Time = max(p.Epoch, epoch), sequence, time
	if n := len(p.Recent); n > 0 && p.Recent[n-1].Index == index {
		p.Recent[n-1].Last = sequence
		return
	}
	if len(p.Recent) >= RecentRuns {
		p.Recent = append(p.Recent[:0], p.Recent[1:]...)
	}
	p.Recent = append(p.Recent, Run{sequence, index})
}

// Find returns the index of the entry that holds an event at or below the watermark, or 0 when it is no longer known.
func (p *Producer) Find(sequence uint64) uint64 {
	i, _ := slices.BinarySearchFunc(p.Recent, sequence, func(r Run, s uint64) int {
		if r.Last < s {
			return -1
		}
		return 1
	})
	// what lies before the oldest run is not known to begin in it, except when nothing was ever dropped
	if i == len(p.Recent) || i == 0 && len(p.Recent) == RecentRuns {
		return 0
	}
	return p.Recent[i].Index
}

// Clone returns a copy that shares nothing.
func (p *Producer) Clone() *Producer {
	c := *p
	c.Recent = slices.Clone(p.Recent)
	return &c
}

// Producers is the family of producer keys: the epoch and the watermark by which a shard recognizes the duplicates of
// each producer. A producer stays until an expiry record removes it.
type Producers struct {
	*core
	changed map[string]*Producer // by id; nil: expired
}

// applySession applies a record that starts or keeps up a producer's session.
func (x *Producers) applySession(r *entry.Record) error {
	p, err := x.edit(r.Producer)
	if err != nil {
		return err
	}
	p.Epoch, p.Time = max(p.Epoch, r.Epoch), r.Time
	return nil
}

// applyEvent moves a producer's watermark to an event in the entry at an index.
func (x *Producers) applyEvent(index uint64, r *entry.Record) error {
	p, err := x.edit(r.Producer)
	if err != nil {
		return err
	}
	p.Note(r.Epoch, r.Sequence, index, r.Time)
	return nil
}

// applyExpiry removes a producer and its receipts.
func (x *Producers) applyExpiry(r *entry.Record) error {
	x.changed[r.Producer] = nil
	return x.removePrefix(producerReceipts(nil, x.shard, r.Producer), nil)
}

func (x *Producers) write(b pebbledb.Batch) {
	k, v := x.keyBuf, x.valueBuf
	for id, p := range x.changed {
		k = append(appendPrefix(k[:0], x.shard, keyProducer), id...)
		if p == nil {
			mustWrite(b.Delete(k, nil))
			continue
		}
		v = appendUvs(v[:0], p.Epoch, p.Watermark, uint64(p.Time), uint64(len(p.Recent)))
		for _, r := range p.Recent {
			v = appendUvs(v, r.Last, r.Index)
		}
		mustWrite(b.Set(k, v, nil))
	}
}

func (x *Producers) reset() { clear(x.changed) }

// edit returns a producer for the caller to change, and creates it if it is unknown.
func (x *Producers) edit(id string) (*Producer, error) {
	p, ok := x.changed[id]
	if p != nil {
		return p, nil
	}
	if !ok {
		var err error
		if p, err = x.load(id); err != nil {
			return nil, err
		}
	}
	if p == nil {
		p = &Producer{}
	}
	x.changed[id] = p
	return p, nil
}

func (x *Producers) load(id string) (*Producer, error) {
	v, err := x.store.get(append(key(x.shard, keyProducer), id...))
	if err != nil || v == nil {
		return nil, err
	}
	return decodeProducer(v)
}

func decodeProducer(v []byte) (*Producer, error) {
	f := values{buf: v}
	p := &Producer{Epoch: f.uv(), Watermark: f.uv(), Time: int64(f.uv())}
	for n := f.uv(); n > 0 && !f.bad; n-- {
		p.Recent = append(p.Recent, Run{f.uv(), f.uv()})
	}
	if f.bad {
		return nil, fmt.Errorf("producer: %w", entry.ErrCorrupt)
	}
	return p, nil
}

// Get returns a copy of what is known of a producer, or nil.
func (x *Producers) Get(id string) (*Producer, error) {
	if p, ok := x.changed[id]; ok {
		if p == nil {
			return nil, nil
		}
		return p.Clone(), nil
	}
	return x.load(id)
}

// Idle lists the producers whose last record is older than a journal time.
func (x *Producers) Idle(before int64) (ids []string, err error) {
	err = x.scan(key(x.shard, keyProducer), func(rest, v []byte) error {
		p, err := decodeProducer(v)
		if err != nil {
			return err
		}
		if _, newer := x.changed[string(rest)]; !newer && p.Time < before {
			ids = append(ids, string(rest))
		}
		return nil
	})
	return ids, err
}
