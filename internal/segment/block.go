package segment

import (
	"bytes"
	"encoding/binary"
	"slices"
	"unsafe"

	"github.com/cespare/xxhash/v2"
)

const (
	entryOverhead = int(unsafe.Sizeof(Entry{}))
	// maxColumnar is the largest entry that is split into columns, which take several times its size in memory.
	maxColumnar = 4 << 20
)

// block holds consecutive entries.
type block struct {
	entries  []Entry
	verbatim bool // write the entries as they are
}

// encode returns the stored form. The reader rebuilds entries from their records, so the block is stored verbatim
// unless that gives the same bytes.
func (b *block) encode() []byte {
	var again block
	if data := encode(b); decode(data, &again) == nil && slices.EqualFunc(b.entries, again.entries, sameEntry) {
		return data
	}
	return encode(&block{entries: b.entries, verbatim: true})
}

func sameEntry(a, b Entry) bool {
	return a.Index == b.Index && a.Term == b.Term && a.Type == b.Type && bytes.Equal(a.Data, b.Data) &&
		a.Rewritten == b.Rewritten && a.OriginalCRC == b.OriginalCRC
}

func (b *block) code(section *codec) {
	c, hash := section.column(), xxhash.New()
	records := recordCodec{headers: c.at(0), records: c.at(1), latest: map[grainKey]grainState{}}
	each(c, &b.entries, func(e *Entry) {
		number(c.at(2), &e.Index)
		number(c.at(3), &e.Term)
		number(c.at(4), &e.Type)
		if c.at(5).flag(&e.Rewritten); e.Rewritten {
			crc := binary.LittleEndian.Uint32(e.OriginalCRC[:])
			number(c.at(6), &crc)
			binary.LittleEndian.PutUint32(e.OriginalCRC[:], crc)
		}
		columnar := e.HasRecords() && len(e.Data) <= maxColumnar && !b.verbatim
		if c.at(7).flag(&columnar); columnar {
			records.entry(e)
		} else if c.at(8).bytes(&e.Data); c.reading && len(e.Data) <= maxColumnar {
			e.Data = append([]byte(nil), e.Data...) // releases the section
		}
		_, _ = hash.Write(e.Data)
	})
	// Detects a later release that rebuilds entries differently.
	sum := hash.Sum64()
	number(c.at(9), &sum)
	c.require(sum == hash.Sum64())
}

func (b *block) memory() int {
	n := cap(b.entries) * entryOverhead
	for i := range b.entries {
		n += cap(b.entries[i].Data)
	}
	return n
}
