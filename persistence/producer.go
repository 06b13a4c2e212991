package persistence

import (
	"fmt"
	"slices"

	"github.com/granary-dev/granary/internal/entry"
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

type producerSlot struct {
	*Producer // nil: expired
	changed   bool
}

func (x *Index) producer(id string) (*Producer, error) {
	if s, ok := x.producers[id]; ok {
		if s.Producer == nil {
			s.Producer = &Producer{}
		}
		s.changed = true
		return s.Producer, nil
	}
	p, err := x.loadProducer(id)
	if err != nil {
		return nil, err
	}
	if p == nil {
		p = &Producer{}
	}
	x.producers[id] = &producerSlot{p, true}
	return p, nil
}

func (x *Index) loadProducer(id string) (*Producer, error) {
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

// Producer returns a copy of what is known of a producer, or nil.
func (x *Index) Producer(id string) (*Producer, error) {
	if s, ok := x.producers[id]; ok {
		if s.Producer == nil {
			return nil, nil
		}
		return s.Clone(), nil
	}
	return x.loadProducer(id)
}

// IdleProducers lists the producers whose last record is older than a journal time.
func (x *Index) IdleProducers(before int64) (ids []string, err error) {
	err = x.scan(key(x.shard, keyProducer), func(rest, v []byte) error {
		p, err := decodeProducer(v)
		if err != nil {
			return err
		}
		if _, newer := x.producers[string(rest)]; !newer && p.Time < before {
			ids = append(ids, string(rest))
		}
		return nil
	})
	return ids, err
}
