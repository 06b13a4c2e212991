package segment

import (
	"context"
	"encoding/binary"
	"unsafe"

	"github.com/granary-dev/granary/internal/entry"
)

// summary has the spans of each block's numbered records.
type summary struct{ blocks [][]Span }

func (s *summary) code(c *codec) {
	counts, tags, times := c.column(), c.column(), c.column()
	each(counts, &s.blocks, func(spans *[]Span) {
		each(counts, spans, func(span *Span) {
			number(tags, &span.Kind)
			number(tags, &span.Message)
			number(tags, &span.App)
			number(tags, &span.Type)
			counts.flag(&span.Mark)
			number(times, &span.Min)
			number(times, &span.Max)
		})
	})
}

func (s *summary) memory() int {
	n := cap(s.blocks) * int(unsafe.Sizeof([]Span{}))
	for _, spans := range s.blocks {
		n += cap(spans) * int(unsafe.Sizeof(Span{}))
	}
	return n
}

// summaryBuilder keeps spans in the order of their first records, so that equal entries give equal segments.
type summaryBuilder struct {
	summary
	open      []Span
	positions map[Class]int // in open
}

func (b *summaryBuilder) add(r *entry.Record) {
	if !r.Type.Numbered() {
		return
	}
	span := SpanOf(r)
	if i, ok := b.positions[span.Class]; ok {
		b.open[i].include(span.Min, span.Max)
		return
	}
	b.positions[span.Class] = len(b.open)
	b.open = append(b.open, span)
}

func (b *summaryBuilder) closeBlock() {
	b.blocks = append(b.blocks, b.open)
	b.open = nil
	clear(b.positions)
}

// Spans returns the spans of each block, or nil if the segment has no summary. They must not be modified.
func (r *Reader) Spans(ctx context.Context) ([][]Span, error) {
	if len(r.pages) == 0 {
		return nil, nil
	}
	start := r.pages[len(r.pages)-1].end()
	end := r.footerOffset - checksumBytes
	if end <= start {
		return nil, nil
	}
	s, cached := r.cache.get(r.key(start, true)).(*summary)
	if !cached {
		checksum, err := r.read(ctx, section{offset: end, size: checksumBytes})
		if err != nil {
			return nil, err
		}
		s, err = load(ctx, r, section{start, uint32(end - start), binary.LittleEndian.Uint64(checksum)}, new(summary))
		if err != nil {
			return nil, err
		}
	}
	if len(s.blocks) != len(r.blocks) {
		return nil, r.damaged("its summary does not match the footer")
	}
	return s.blocks, nil
}
