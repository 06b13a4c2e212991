package segment

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/cespare/xxhash/v2"

	"github.com/granary-dev/granary/internal/entry"
)

const defaultBlockBytes = 1 << 20

// Writer builds a segment. It keeps one block and the grain index in memory. After an error, every call fails.
type Writer struct {
	// BlockBytes is the uncompressed size after which a block ends.
	BlockBytes int
	// NoSummary gives the bytes that releases without summaries wrote.
	NoSummary bool

	out    io.Writer
	hash   *xxhash.Digest
	size   int64
	err    error
	last   uint64
	footer footer
	grains indexBuilder
	open   blockBuilder
	spans  summaryBuilder

	reader entry.Reader
	record entry.Record
}

// NewWriter returns a writer of one segment.
func NewWriter(w io.Writer) *Writer {
	return &Writer{BlockBytes: defaultBlockBytes, out: w, hash: xxhash.New(), footer: footer{format: rowFormat},
		grains: indexBuilder{positions: map[uint64]int{}}, open: blockBuilder{shuffles: map[string]bool{}},
		spans: summaryBuilder{positions: map[Class]int{}}}
}

// YieldWith makes the writer call a function between small units of work. A whole block takes tens of milliseconds.
func (w *Writer) YieldWith(yield func()) { w.open.work.Yield = yield }

// Size returns the number of bytes written so far.
func (w *Writer) Size() int64 { return w.size }

// Add copies the next entry into the segment.
func (w *Writer) Add(e Entry) error {
	w.open.work.Step()
	switch {
	case w.err != nil:
	case e.Index == 0 || w.last != 0 && e.Index != w.last+1:
		w.err = fmt.Errorf("entry %d cannot follow entry %d in a segment", e.Index, w.last)
	case len(e.Data) > maxSection-2*w.BlockBytes:
		w.err = fmt.Errorf("entry %d is too large for a segment: %d bytes", e.Index, len(e.Data))
	default:
		if err := w.add(&e); err != nil {
			w.err = fmt.Errorf("index %d: %w", e.Index, err)
		}
	}
	if w.err != nil {
		return w.err
	}
	if w.last = e.Index; w.open.bytes >= w.BlockBytes {
		w.closeBlock()
	}
	return w.err
}

func (w *Writer) add(e *Entry) error {
	if !e.HasRecords() {
		w.open.addEntry(e)
		return nil
	}
	if err := w.reader.Reset(e.Data); err != nil {
		return err
	}
	for r, rows := &w.record, w.open.addEntry(e); ; {
		if more, err := w.reader.Next(r); !more {
			return err
		}
		if w.open.addRecord(r, rows.row()); len(r.Key) == 0 {
			continue
		}
		w.spans.add(r)
		w.grains.add(len(w.footer.blocks), e.Index, r)
	}
}

func (w *Writer) closeBlock() {
	if w.open.First == 0 || w.err != nil {
		return
	}
	w.spans.closeBlock()
	b, err := w.open.finish(w.writeSection)
	w.footer.blocks, w.err = append(w.footer.blocks, b), cmp.Or(w.err, err)
}

func (w *Writer) writeSection(data []byte) section {
	s := section{offset: w.size, size: uint32(len(data)), checksum: xxhash.Sum64(data)}
	w.write(data)
	return s
}

func (w *Writer) write(data []byte) {
	if w.err == nil {
		_, _ = w.hash.Write(data)
		w.size += int64(len(data))
		_, w.err = w.out.Write(data)
	}
}

// Finish writes the indexes and describes the segment, which the caller stores under name.
func (w *Writer) Finish(name string) (Info, error) {
	if w.closeBlock(); w.err != nil {
		return Info{}, w.err
	}
	if w.last == 0 {
		return Info{}, errors.New("a segment needs at least one entry")
	}
	w.grains.finish(&w.open.work, func(first string, data []byte) {
		w.footer.pages = append(w.footer.pages, pageRef{first, w.writeSection(data)})
	})
	le := binary.LittleEndian
	if len(w.footer.pages) > 0 && !w.NoSummary {
		s := w.writeSection(encode(&w.spans.summary))
		w.write(le.AppendUint64(nil, s.checksum))
	}
	footer := w.writeSection(encode(&w.footer))
	w.write(le.AppendUint64(le.AppendUint32(le.AppendUint32([]byte(magic), rowFormat), footer.size), footer.checksum))
	checksum := w.hash.Sum64()
	w.write(le.AppendUint64(nil, checksum))
	return w.footer.describe(name, w.size, checksum), w.err
}
