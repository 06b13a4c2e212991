package backtest

import (
	"cmp"
	"context"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/granary-dev/granary/internal/extsort"
	"github.com/granary-dev/granary/internal/pace"
)

// sorter is an external sort within the temporary space of a backtest.
type sorter struct {
	records  extsort.Sorter
	progress *Progress
	// forwarded, if set, gets the records instead, each after its length.
	forwarded *[]byte
}

func newSorter(ctx context.Context, q Query) *sorter {
	s := &sorter{progress: q.Progress}
	s.records.Space.Reserve = q.Reserve
	s.records.Work.Yield = func() { pace.Yield(ctx) }
	return s
}

func (s *sorter) add(record extsort.Record) error {
	if s.forwarded == nil {
		return s.records.Add(record)
	}
	*s.forwarded = protowire.AppendBytes(*s.forwarded, record)
	return nil
}

// each visits the records in order.
func (s *sorter) each(ctx context.Context, visit func(extsort.Record) error) error {
	for record, err := range s.records.All() {
		pace.Yield(ctx)
		s.progress.step()
		err = cmp.Or(err, context.Cause(ctx))
		if err == nil {
			err = visit(record)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *sorter) close() { s.records.Close() }

const (
	// entryBytes estimates the memory of a cached value without its variable part.
	entryBytes = 600
	// bytesPerChain makes the index of the spilled values a quarter as large as the cache.
	bytesPerChain = 32
)

// spillMap keeps up to [Query.CacheBytes] of values in memory, and the others in a temporary file.
type spillMap[V any] struct {
	query  *Query
	encode func(*V) extsort.Record
	decode func(extsort.Record) (*V, error)

	cache map[string]cached[V]
	bytes int
	disk  *diskTable // nil until the first spill
	err   error
}

type cached[V any] struct {
	value *V
	bytes int
}

// peek returns nil for an unknown key, and the encoded size of a spilled value. The next trim reports a failed read.
func (m *spillMap[V]) peek(key string) (value *V, spilled int) {
	if c, ok := m.cache[key]; ok || m.disk == nil || m.err != nil {
		return c.value, 0
	}
	found, err := m.disk.find(key)
	if found == nil {
		m.err = err
		return nil, 0
	}
	value, m.err = m.decode(extsort.Record(found.value))
	return value, len(found.value)
}

// get also caches the value, so the caller may modify it until the next trim.
func (m *spillMap[V]) get(key string) *V {
	value, spilled := m.peek(key)
	if spilled > 0 {
		m.put(key, value, spilled)
	}
	return value
}

// put sets a value whose encoding has grown by some bytes.
func (m *spillMap[V]) put(key string, value *V, grown int) {
	if m.cache == nil {
		m.cache = map[string]cached[V]{}
	}
	before := m.cache[key].bytes
	after := max(before, entryBytes+len(key)) + 3*grown
	m.cache[key] = cached[V]{value, after}
	m.bytes += after - before
}

// discard frees the memory of a key that is never used again.
func (m *spillMap[V]) discard(key string) {
	m.bytes -= m.cache[key].bytes
	delete(m.cache, key)
}

// trim spills random values until the others fit in memory.
func (m *spillMap[V]) trim() error {
	limit := m.query.CacheBytes
	if m.err != nil || limit == 0 || m.bytes <= limit {
		return m.err
	}
	if m.disk == nil {
		m.disk, m.err = newDiskTable(1+limit/bytesPerChain, m.query.Reserve)
	}
	for key, c := range m.cache {
		if m.err != nil || m.bytes <= limit {
			break
		}
		m.err = m.disk.put(key, string(m.encode(c.value)))
		m.bytes -= c.bytes
		delete(m.cache, key)
	}
	return m.err
}

func (m *spillMap[V]) close() {
	if m.disk != nil {
		m.disk.close()
	}
	m.cache, m.bytes, m.disk = nil, 0, nil
}
