// Package extsort sorts more records than fit in memory, by merging sorted runs from a temporary file. The runs
// are compressed and merged in one pass, which takes a thousandth of their size in memory.
package extsort

import (
	"bufio"
	"bytes"
	"container/heap"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"iter"
	"os"
	"slices"

	"github.com/granary-dev/granary/internal/steps"
	"github.com/granary-dev/granary/internal/writeback"
)

const (
	defaultMemory = 16 << 20
	sliceOverhead = 32
)

// Sorter orders records bytewise. The zero value is ready to use.
type Sorter struct {
	// Work divides the sorting and writing of a run.
	Work steps.Counter
	// Space follows [Sorter.Size].
	Space Space

	memory int // 0 means defaultMemory
	used   int
	// The records of the next run lie in data. Without pointers, the GC does not have to scan them.
	data    []byte
	records []extent
	file    *writeback.File
	ends    []int64 // of the runs in file
}

type extent struct{ start, end int }

func (s *Sorter) record(e extent) []byte { return s.data[e.start:e.end:e.end] }

func (s *Sorter) sort() {
	steps.Sort(&s.Work, s.records, func(a, b extent) int { return bytes.Compare(s.record(a), s.record(b)) })
}

// Add adds a copy of the record. It must not be called during an iteration.
func (s *Sorter) Add(record []byte) error {
	if s.memory == 0 {
		s.memory = defaultMemory
	}
	s.records = append(s.records, extent{len(s.data), len(s.data) + len(record)})
	s.data = append(s.data, record...)
	s.used += len(record) + sliceOverhead
	if s.used >= s.memory {
		err := s.spill()
		if err != nil {
			return err
		}
	}
	return s.Space.Grow(s.Size() - s.Space.Used())
}

// Size returns the bytes in the temporary file, plus a bound for those that the records in memory will add.
func (s *Sorter) Size() int64 {
	if len(s.ends) == 0 {
		return int64(s.used)
	}
	return s.ends[len(s.ends)-1] + int64(s.used)
}

// TempFile creates a file without a name, so that even a killed process leaves no user data behind.
func TempFile() (*os.File, error) {
	f, err := os.CreateTemp("", "granary-")
	if err != nil {
		return nil, fmt.Errorf("%w; set TMPDIR to a writable directory", err)
	}
	_ = os.Remove(f.Name()) // Windows cannot remove an open file
	return f, nil
}

func (s *Sorter) spill() error {
	if s.file == nil {
		f, err := TempFile()
		if err != nil {
			return err
		}
		s.file = writeback.New(f)
	}
	s.sort()
	w := bufio.NewWriterSize(&blockWriter{out: s.file}, blockBytes)
	for _, e := range s.records { // Flush reports write errors
		r := s.record(e)
		_, _ = w.Write(binary.AppendUvarint(w.AvailableBuffer(), uint64(len(r))))
		_, _ = w.Write(r)
		s.Work.Small()
	}
	if err := w.Flush(); err != nil {
		return fmt.Errorf("%w; set TMPDIR to a directory with more space", err)
	}
	end, err := s.file.Seek(0, io.SeekCurrent)
	s.ends = append(s.ends, end)
	s.data, s.records, s.used = s.data[:0], s.records[:0], 0
	return err
}

// All yields the records in order, each valid until the next. Iterations may be repeated and nested.
func (s *Sorter) All() iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		if s.file != nil {
			if err := s.merge(yield); err != nil {
				yield(nil, err)
			}
			return
		}
		s.sort()
		for _, e := range s.records {
			if !yield(s.record(e), nil) {
				return
			}
		}
	}
}

func (s *Sorter) merge(yield func([]byte, error) bool) error {
	if len(s.records) > 0 {
		if err := s.spill(); err != nil {
			return err
		}
	}
	s.data, s.records = nil, nil
	var open runs
	var start int64
	var compressed []byte
	for _, end := range s.ends {
		r := &run{in: &blockReader{in: io.NewSectionReader(s.file, start, end-start), compressed: &compressed}}
		if err := r.advance(); err != nil {
			return err
		}
		heap.Push(&open, r)
		start = end
	}
	for len(open) > 0 && yield(open[0].head, nil) {
		switch err := open[0].advance(); {
		case errors.Is(err, io.EOF):
			heap.Pop(&open)
		case err != nil:
			return err
		default:
			heap.Fix(&open, 0)
		}
	}
	return nil
}

// Close discards the records.
func (s *Sorter) Close() {
	if s.file != nil {
		s.file.Close()
	}
	s.Space.Release()
	*s = Sorter{}
}

type run struct {
	in   *blockReader
	head []byte
}

func (r *run) advance() error {
	n, err := binary.ReadUvarint(r.in)
	if err != nil {
		return err
	}
	r.head = slices.Grow(r.head[:0], int(n))[:n]
	_, err = io.ReadFull(r.in, r.head)
	return err
}

type runs []*run

func (h runs) Len() int           { return len(h) }
func (h runs) Less(i, j int) bool { return bytes.Compare(h[i].head, h[j].head) < 0 }
func (h runs) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *runs) Push(r any)        { *h = append(*h, r.(*run)) }

func (h *runs) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}
