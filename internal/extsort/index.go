package extsort

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"iter"
	"slices"
	"sort"

	"github.com/granary-dev/granary/internal/writeback"
)

const (
	minPageBytes = 512
	// maxPages bounds the memory of an index. When it is reached, the pages double in size.
	maxPages = 1 << 15
)

// Index finds sorted records by their prefix. It spills to an uncompressed temporary file.
type Index struct {
	pages     []page
	pageBytes int64
	// Each record follows its length. The file has the first bytes, which space counts, and tail the others.
	file  *writeback.File
	space Space
	tail  []byte
}

// page is the unit of reads.
type page struct {
	first  []byte
	offset int64
}

// Index copies the records into an index, which the caller must close.
func (s *Sorter) Index() (*Index, error) {
	x := &Index{pageBytes: minPageBytes, space: Space{Reserve: s.Space.Reserve}}
	for record, err := range s.All() {
		if err == nil && len(x.tail) >= cmp.Or(s.memory, defaultMemory) {
			err = x.spill()
		}
		if err != nil {
			x.Close()
			return nil, err
		}
		x.add(record)
		s.Work.Small()
	}
	return x, nil
}

func (x *Index) size() int64 { return x.space.Used() + int64(len(x.tail)) }

func (x *Index) add(record []byte) {
	if len(x.pages) == maxPages {
		for i := range maxPages / 2 {
			x.pages[i] = x.pages[2*i]
		}
		x.pages = x.pages[:maxPages/2]
		x.pageBytes *= 2
	}
	if len(x.pages) == 0 || x.size()-x.pages[len(x.pages)-1].offset >= x.pageBytes {
		x.pages = append(x.pages, page{slices.Clone(record), x.size()})
	}
	x.tail = append(binary.AppendUvarint(x.tail, uint64(len(record))), record...)
}

func (x *Index) spill() error {
	if x.file == nil {
		f, err := TempFile()
		if err != nil {
			return err
		}
		x.file = writeback.New(f)
	}
	err := x.space.Grow(int64(len(x.tail)))
	if err != nil {
		return err
	}
	for chunk := range slices.Chunk(x.tail, blockBytes) {
		_, err = x.file.Write(chunk)
		if err != nil {
			return fmt.Errorf("%w; set TMPDIR to a directory with more space", err)
		}
	}
	x.tail = x.tail[:0]
	return nil
}

func (x *Index) readPage(i int) ([]byte, error) {
	start, end, spilled := x.pages[i].offset, x.size(), x.space.Used()
	if i+1 < len(x.pages) {
		end = x.pages[i+1].offset
	}
	if start >= spilled {
		return x.tail[start-spilled : end-spilled], nil
	}
	data := make([]byte, min(end, spilled)-start, end-start)
	_, err := x.file.ReadAt(data, start)
	return append(data, x.tail[:max(0, end-spilled)]...), err
}

// Find yields the records that start with a prefix, in order. The caller must not modify them.
func (x *Index) Find(prefix []byte) iter.Seq2[Record, error] {
	return func(yield func(Record, error) bool) {
		after := sort.Search(len(x.pages), func(i int) bool { return bytes.Compare(x.pages[i].first, prefix) >= 0 })
		for i := max(0, after-1); i < len(x.pages); i++ {
			data, err := x.readPage(i)
			if err != nil {
				yield(nil, err)
				return
			}
			for len(data) > 0 {
				size, n := binary.Uvarint(data)
				record := data[n : n+int(size)]
				data = data[n+int(size):]
				if bytes.Compare(record, prefix) < 0 {
					continue
				}
				if !bytes.HasPrefix(record, prefix) || !yield(record, nil) {
					return
				}
			}
		}
	}
}

// Close discards the records.
func (x *Index) Close() {
	if x.file != nil {
		x.file.Close()
	}
	x.space.Release()
	*x = Index{}
}
