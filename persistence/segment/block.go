package segment

import (
	"context"
	"encoding/binary"
	"hash/crc32"
	"slices"
	"unsafe"

	"github.com/granary-dev/granary/internal/entry"
)

const (
	entryOverhead = int(unsafe.Sizeof(Entry{}))
	crcBytes      = 4
)

// Flags of an entry in an outline.
const (
	rewrittenFlag = 1 << iota
	recordsFlag
)

var (
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
	// placeholder is an empty compaction mark, with its length.
	placeholder = []byte{2, byte(entry.CompactionMark), 0}
)

// Selection names the records that a reader needs. The zero value selects all.
type Selection struct {
	// Kind of the record's grain, and a Stream that the record published to. Empty means any.
	Kind, Stream string
	NoSnapshots  bool
}

// part holds either the snapshots or the other records of one kind in a block.
type part struct {
	kind      string
	snapshots bool
	shuffled  bool
	streams   []string // sorted
	section
}

func (s Selection) needs(p *part) bool {
	return (s.Kind == "" || s.Kind == p.kind) && !(s.NoSnapshots && p.snapshots) &&
		(s.Stream == "" || slices.Contains(p.streams, s.Stream))
}

// block holds consecutive entries.
type block struct {
	entries []Entry
	bytes   int // that their data keeps alive
}

func (b *block) memory() int { return cap(b.entries)*entryOverhead + b.bytes }

// ReadBlock returns the entries of a block. They must not be modified. Records outside the selection may be replaced
// by placeholders, so every record keeps its ordinal.
func (r *Reader) ReadBlock(ctx context.Context, n int, s Selection) ([]Entry, error) {
	info := &r.blocks[n]
	b, err := r.loadBlock(ctx, info, s)
	if err != nil {
		return nil, err
	}
	if uint64(len(b.entries)) != info.Last-info.First+1 || b.entries[0].Index != info.First {
		return nil, r.damaged("block %d does not match the footer", n)
	}
	return b.entries, nil
}

func (r *Reader) loadBlock(ctx context.Context, info *Block, s Selection) (*block, error) {
	if r.format == columnFormat {
		b, err := load(ctx, r, info.section, new(columnBlock))
		return &b.block, err
	}
	key := r.key(info.offset, true)
	key.selection = s
	if b, ok := r.cache.get(key).(*block); ok {
		return b, nil
	}
	mem := newScratch()
	defer mem.release()
	outline, err := r.expand(ctx, info.section, mem)
	parts := make([][]byte, len(info.parts))
	for i := 0; i < len(parts) && err == nil; i++ {
		if s.needs(&info.parts[i]) {
			parts[i], err = r.expand(ctx, info.parts[i].section, mem)
		}
	}
	if err != nil {
		return nil, err
	}
	var b *block
	if err = info.unshuffle(parts, mem); err == nil {
		b, err = assemble(info.First, outline, parts, nil)
	}
	if err != nil {
		return nil, r.damaged("offset %d: %w", info.offset, err)
	}
	r.cache.put(key, b, b.memory())
	return b, nil
}

// unshuffle turns the decompressed parts into rows. It skips nil ones.
func (b *Block) unshuffle(parts [][]byte, mem *scratch) (err error) {
	for i := 0; i < len(parts) && err == nil; i++ {
		if parts[i] != nil && b.parts[i].shuffled {
			parts[i], err = unshuffle(parts[i], maxSection, mem)
		}
	}
	return err
}

// assemble rebuilds entries from an outline and its parts. The records of a nil part become placeholders.
func assemble(first uint64, outline []byte, parts [][]byte, mem *scratch) (*block, error) {
	// An outline has at least a byte for each placeholder, and for each CRC.
	b, in, rows := &block{}, cursor{rest: outline}, make([]cursor, len(parts))
	size := len(placeholder) * len(outline)
	for i, p := range parts {
		rows[i].rest, size = p, size+len(p)
	}
	data := mem.take(size)[:0]
	for len(in.rest) > 0 {
		e, start := Entry{Index: first + uint64(len(b.entries)), Term: in.number(), Type: byte(in.number())}, len(data)
		flags := in.number()
		if e.Rewritten = flags&rewrittenFlag != 0; e.Rewritten {
			copy(e.OriginalCRC[:], in.take(crcBytes))
		}
		if data = append(data, in.take(in.number())...); flags&recordsFlag != 0 {
			for count := in.number(); count > 0; count-- {
				switch i := in.number(); {
				case in.bad || i >= uint64(len(parts)):
					return nil, errMalformed
				case parts[i] == nil:
					data = append(data, placeholder...)
				default:
					data = append(data, rows[i].row()...)
				}
			}
			data = binary.LittleEndian.AppendUint32(data, crc32.Checksum(data[start:], castagnoli))
		}
		e.Data = data[start:len(data):len(data)]
		b.entries = append(b.entries, e)
	}
	if b.bytes = cap(data); in.bad || slices.ContainsFunc(rows, func(c cursor) bool { return c.bad || len(c.rest) > 0 }) {
		return nil, errMalformed
	}
	return b, nil
}

// cursor reads varints and bytes. After a failure it is bad and empty.
type cursor struct {
	rest []byte
	bad  bool
}

func (c *cursor) number() uint64 {
	if len(c.rest) > 0 && c.rest[0] < 0x80 {
		v := c.rest[0]
		c.rest = c.rest[1:]
		return uint64(v)
	}
	v, n := binary.Uvarint(c.rest)
	if n <= 0 {
		*c = cursor{bad: true}
		return 0
	}
	c.rest = c.rest[n:]
	return v
}

func (c *cursor) take(n uint64) (data []byte) {
	if n > uint64(len(c.rest)) {
		*c = cursor{bad: true}
		return nil
	}
	data, c.rest = c.rest[:n], c.rest[n:]
	return data
}

// row returns the next record, with its length.
func (c *cursor) row() []byte {
	start := c.rest
	c.take(c.number())
	return start[:len(start)-len(c.rest)]
}
