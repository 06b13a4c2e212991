package queue

import (
	"math"
	"slices"

	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
)

const (
	// MaxWindow limits the messages that are leased, backing off or waiting for their key.
	MaxWindow = 50_000
	// MaxBatchBytes keeps a batch below gRPC's default limit. A larger message is leased alone.
	MaxBatchBytes = 3 << 20
	// deliveryBytes estimates the fields that delivery adds to a message.
	deliveryBytes = 64
)

// status is the delivery status of one message.
type status struct {
	lease    uint64
	failures uint32
	due      int64
	dead     string
	removed  bool
}

// keySet never contains 0, the hash of messages without ordering.
type keySet map[uint32]bool

func (k keySet) add(key uint32) {
	if key != 0 {
		k[key] = true
	}
}

func keyAt(span *brokerv1.Span, i int) uint32 {
	if len(span.Keys) == 0 {
		return 0
	}
	return span.Keys[i]
}

func pointAt(span *brokerv1.Span, i int) *brokerv1.Point {
	p := span.Point
	return &brokerv1.Point{Index: p.Index, Data: p.Data, Ordinal: p.Ordinal, Item: p.Item + uint32(i)}
}

// slice copies part of a span, so that one old message does not keep its whole batch in memory.
func slice(span *brokerv1.Span, from, to int, m status) *brokerv1.Span {
	part := &brokerv1.Span{
		First: span.First + uint64(from), Shard: span.Shard, Point: pointAt(span, from), Time: span.Time,
		Sizes: slices.Clone(span.Sizes[from:to]), Lease: m.lease, Failures: m.failures, Due: m.due, Dead: m.dead,
	}
	if len(span.Keys) > 0 {
		part.Keys = slices.Clone(span.Keys[from:to])
	}
	return part
}

// update calls change for each message of the selected spans, in order. It splits spans where their messages come to
// differ, and deletes the leases that become empty.
func (s state) update(selects func(*brokerv1.Span) bool, change func(id uint64, key uint32, m *status)) {
	window := make([]*brokerv1.Span, 0, len(s.Window)+2)
	var next status
	for _, span := range s.Window {
		if !selects(span) {
			window = append(window, span)
			continue
		}
		old := status{lease: span.Lease, failures: span.Failures, due: span.Due, dead: span.Dead}
		from, run := 0, old
		endRun := func(to int) {
			if old.lease != 0 && run.lease != old.lease {
				s.lease(old.lease).Messages -= uint32(to - from)
			}
			if to > from && !run.removed {
				window = append(window, slice(span, from, to, run))
			}
		}
		for i := range span.Sizes {
			next = old
			if change(span.First+uint64(i), keyAt(span, i), &next); next != run {
				endRun(i)
				from, run = i, next
			}
		}
		endRun(len(span.Sizes))
	}
	s.Window = window
	s.Leases = slices.DeleteFunc(s.Leases, func(l *brokerv1.Lease) bool { return l.Messages == 0 })
}

func (s state) remove(ids Ranges) (removed uint64) {
	s.update(ids.overlap, func(id uint64, _ uint32, m *status) {
		if ids.contain(id) {
			*m = status{removed: true}
			removed++
		}
	})
	return removed
}

// blocks reports whether a span's messages hold back the later ones of their keys.
func (s state) blocks(span *brokerv1.Span) bool { return span.Lease != 0 || span.Due > s.now }

// blocking returns an upper bound of the number of blocked keys.
func (s state) blocking() (n int) {
	for _, span := range s.Window {
		if s.blocks(span) {
			n += len(span.Keys)
		}
	}
	return n
}

// ready returns the ack ids of the next batch, and whether a limit keeps it from growing.
func (s state) ready(limit int) (ids []uint64, full bool) {
	blocked, bytes, messages := make(keySet, s.blocking()), 0, 0
	for _, span := range s.Window {
		if messages += len(span.Sizes); s.blocks(span) {
			for _, key := range span.Keys {
				blocked.add(key)
			}
			continue
		}
		for i, size := range span.Sizes {
			if blocked[keyAt(span, i)] {
				continue
			}
			suspect := span.Dead == "" && s.exhausted(span.Failures) // it gets a last attempt alone
			if bytes += int(size) + deliveryBytes; (bytes > MaxBatchBytes || suspect) && len(ids) > 0 {
				return ids, true
			}
			if ids = append(ids, span.First+uint64(i)); len(ids) == limit || suspect {
				return ids, true
			}
		}
	}
	return ids, messages >= MaxWindow
}

// Ranges is a set of ack ids, as ascending pairs of an inclusive start and an exclusive end.
type Ranges []uint64

// NewRanges returns the set of ids, which must be sorted.
func NewRanges(ids []uint64) (r Ranges) {
	for _, id := range ids {
		if len(r) > 0 && id <= r[len(r)-1] {
			r[len(r)-1] = id + 1
		} else {
			r = append(r, id, id+1)
		}
	}
	return r
}

// next returns the lowest member that is not below id.
func (r Ranges) next(id uint64) uint64 {
	switch i, _ := slices.BinarySearch(r, id+1); {
	case i == len(r):
		return math.MaxUint64
	case i%2 == 0:
		return r[i]
	}
	return id
}

func (r Ranges) contain(id uint64) bool { return r.next(id) == id }

func (r Ranges) overlap(span *brokerv1.Span) bool {
	return r.next(span.First) < span.First+uint64(len(span.Sizes))
}
