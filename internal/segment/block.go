package segment

import "unsafe"

const entryOverhead = int(unsafe.Sizeof(Entry{}))

// block holds consecutive entries.
type block struct{ entries []Entry }

func (b *block) code(c *codec) {
	flags, indexes, terms, verbatim := c.column(), c.column(), c.column(), c.column()
	each(flags, &b.entries, func(e *Entry) {
		delta(indexes, &e.Index)
		delta(terms, &e.Term)
		number(flags, &e.Type)
		if flags.flag(&e.Rewritten); e.Rewritten {
			crc := e.OriginalCRC[:]
			verbatim.raw(&crc, uint64(len(crc)))
			copy(e.OriginalCRC[:], crc)
		}
		verbatim.bytes(&e.Data)
	})
}

func (b *block) memory() int {
	n := cap(b.entries) * entryOverhead
	for i := range b.entries {
		n += cap(b.entries[i].Data)
	}
	return n
}
