package segment

import (
	"encoding/binary"

	"github.com/cespare/xxhash/v2"
)

// maxColumnar is the largest entry that format 1 splits into columns.
const maxColumnar = 4 << 20

// columnBlock is a block of format 1, which is only read.
type columnBlock struct{ block }

func (b *columnBlock) code(section *codec) {
	c, hash := section.column(), xxhash.New()
	records := recordCodec{headers: c.at(0), records: c.at(1), latest: map[grainKey]grainState{}}
	each(c, &b.entries, func(e *Entry) {
		number(c.at(2), &e.Index)
		number(c.at(3), &e.Term)
		number(c.at(4), &e.Type)
		if c.at(5).flag(&e.Rewritten); e.Rewritten {
			var crc uint32
			number(c.at(6), &crc)
			binary.LittleEndian.PutUint32(e.OriginalCRC[:], crc)
		}
		var columnar bool
		if c.at(7).flag(&columnar); columnar {
			records.entry(e)
		} else if c.at(8).bytes(&e.Data); len(e.Data) <= maxColumnar {
			e.Data = append([]byte(nil), e.Data...) // releases the section
		}
		_, _ = hash.Write(e.Data)
		b.bytes += cap(e.Data)
	})
	// Detects a release that rebuilds entries differently than the writer did.
	var sum uint64
	number(c.at(9), &sum)
	c.require(sum == hash.Sum64())
}

// branch reads a small number and returns the child column for it.
func branch[T ~uint8](c *column, v *T) *column {
	number(c, v)
	return c.at(int(*v))
}

// name reads a string that repeats, and returns its number within the column, from 1.
func (c *column) name(v *string) int {
	var id int
	if number(c, &id); id == len(c.names) {
		c.at(0).text(v)
		c.names = append(c.names, *v)
	}
	if !c.require(id >= 0 && id < len(c.names)) {
		return 1
	}
	*v = c.names[id]
	return id + 1
}

// branchName reads a name and returns the child column for it.
func (c *column) branchName(v *string) *column { return c.at(c.name(v)) }
