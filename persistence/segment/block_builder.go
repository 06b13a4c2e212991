package segment

import (
	"encoding/binary"
	"errors"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/internal/steps"
)

const (
	// entryHeaderNumbers counts the format and the numbers that precede the names in a journal entry.
	entryHeaderNumbers = 10
	// minShuffled is the size from which a part has enough records for byte planes.
	minShuffled = 16 << 10
)

var errReadBack = errors.New("a compressed block does not give back its entries")

// blockBuilder divides consecutive entries into an outline and parts. It copies records without encoding them again.
type blockBuilder struct {
	Block
	outline []byte
	rows    [][]byte // by part; the buffers beyond len(parts) are spare
	bytes   int
	hash    xxhash.Digest // of the entries' data

	work     steps.Counter
	shuffler shuffler
	shuffles map[string]bool // by kind: whether shuffling gave the smaller part
}

// addEntry starts an entry. It returns the records, each of which must be passed to addRecord.
func (b *blockBuilder) addEntry(e *Entry) (records cursor) {
	if b.First == 0 {
		b.First = e.Index
		b.hash.Reset()
	}
	b.Last, b.bytes = e.Index, b.bytes+len(e.Data)+entryOverhead
	_, _ = b.hash.Write(e.Data)
	b.put(e.Term, uint64(e.Type), uint64(bit(e.Rewritten, rewrittenFlag)|bit(e.HasRecords(), recordsFlag)))
	if e.Rewritten {
		b.outline = append(b.outline, e.OriginalCRC[:]...)
	}
	if !e.HasRecords() {
		b.putBytes(e.Data)
		return cursor{}
	}
	b.LastData, records.rest = e.Index, e.Data
	for range entryHeaderNumbers {
		records.number()
	}
	for range records.number() {
		records.row() // a name
	}
	count := records.number()
	b.putBytes(e.Data[:len(e.Data)-len(records.rest)])
	b.put(count)
	return records
}

func (b *blockBuilder) put(numbers ...uint64) {
	for _, n := range numbers {
		b.outline = binary.AppendUvarint(b.outline, n)
	}
}

func (b *blockBuilder) putBytes(data []byte) {
	b.put(uint64(len(data)))
	b.outline = append(b.outline, data...)
}

func (b *blockBuilder) addRecord(r *entry.Record, row []byte) {
	i := b.partOf(r.Kind, r.Type == entry.Snapshot)
	b.put(uint64(i))
	b.rows[i] = append(b.rows[i], row...)
	b.MinTime, b.MaxTime = earliest(b.MinTime, r.Time), max(b.MaxTime, r.Time)
	for j := range r.Effects {
		if stream := r.Effects[j].Stream; stream != "" {
			b.Streams, b.parts[i].streams = insert(b.Streams, stream), insert(b.parts[i].streams, stream)
		}
	}
	if len(r.Key) > 0 {
		b.Kinds = insert(b.Kinds, r.Kind)
	}
}

func (b *blockBuilder) partOf(kind string, snapshots bool) int {
	for i := range b.parts {
		if p := &b.parts[i]; p.snapshots == snapshots && p.kind == kind {
			return i
		}
	}
	if b.parts = append(b.parts, part{kind: kind, snapshots: snapshots}); len(b.rows) < len(b.parts) {
		b.rows = append(b.rows, nil)
	}
	return len(b.parts) - 1
}

// insert adds a name to a sorted set.
func insert(set []string, name string) []string {
	if slices.Contains(set, name) {
		return set
	}
	i, _ := slices.BinarySearch(set, name)
	return slices.Insert(set, i, name)
}

// finish compresses the block, passes its sections to write and empties the builder.
func (b *blockBuilder) finish(write func([]byte) section) (Block, error) {
	info, sections := b.Block, [][]byte{compress(b.outline)}
	for i := range info.parts {
		sections, b.rows[i] = append(sections, b.compressPart(&info.parts[i], b.rows[i])), b.rows[i][:0]
	}
	if err := b.readBack(sections); err != nil {
		return Block{}, err
	}
	info.section = write(sections[0])
	for i := range info.parts {
		info.parts[i].section = write(sections[i+1])
	}
	b.Block, b.outline, b.bytes = Block{}, b.outline[:0], 0
	return info, nil
}

// compressPart tries both forms on a kind's first large part, and keeps to the smaller. Text often gains nothing from
// shuffling, and snapshots are too few and too different.
func (b *blockBuilder) compressPart(p *part, rows []byte) []byte {
	b.work.Step()
	shuffles, tried := b.shuffles[p.kind]
	if p.snapshots || len(rows) < minShuffled || tried && !shuffles {
		return compress(rows)
	}
	data := b.shuffler.shuffle(rows, &b.work)
	if !tried {
		plain := compress(rows)
		if b.shuffles[p.kind] = len(data) < len(plain); !b.shuffles[p.kind] {
			return plain
		}
	}
	p.shuffled = true
	return data
}

// readBack decodes the sections as a reader would. The log is deleted on the strength of them, and checksums cannot
// reveal a fault that precedes them.
func (b *blockBuilder) readBack(sections [][]byte) (err error) {
	plain, mem := make([][]byte, len(sections)), newScratch()
	defer mem.release()
	for i, s := range sections {
		b.work.Step()
		if plain[i], err = decompress(s, mem); err != nil {
			return errReadBack
		}
	}
	if b.unshuffle(plain[1:], mem) != nil {
		return errReadBack
	}
	b.work.Step()
	again, err := assemble(b.First, plain[0], plain[1:], mem)
	if err != nil {
		return errReadBack
	}
	hash := xxhash.New()
	for i := range again.entries {
		_, _ = hash.Write(again.entries[i].Data)
	}
	if hash.Sum64() != b.hash.Sum64() {
		return errReadBack
	}
	return nil
}
