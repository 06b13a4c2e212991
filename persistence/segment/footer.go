package segment

import "unsafe"

const (
	magic         = "GSEG"
	checksumBytes = 8
	trailerBytes  = 20 + checksumBytes
)

// Formats. Only rowFormat is written.
const (
	columnFormat = 1
	rowFormat    = 2
)

// contents are the decoded form of a section.
type contents interface {
	code(*codec)
	// memory estimates the bytes that the value keeps alive.
	memory() int
}

// section locates a block of format 1, an outline, a part, an index page or the footer.
type section struct {
	offset   int64 // not stored: sections have no gaps
	size     uint32
	checksum uint64
}

func (s section) end() int64 { return s.offset + int64(s.size) }

// Block describes a part of a segment that can be read by itself.
type Block struct {
	First, Last uint64
	// LastData is the index of the block's last entry with records, or 0.
	LastData         uint64
	MinTime, MaxTime int64
	// Kinds of the block's grains and Streams that they published to, sorted.
	Kinds, Streams []string

	section // the outline; in format 1, the whole block
	parts   []part
}

// pageRef locates the index page that starts with a grain.
type pageRef struct {
	first string
	section
}

type footer struct {
	format uint32 // stored in the trailer
	blocks []Block
	pages  []pageRef
}

func (f *footer) code(c *codec) {
	counts, sections, indexes, times, names := c.column(), c.column(), c.column(), c.column(), c.column()
	var offset int64
	locate := func(s *section) {
		number(sections, &s.size)
		number(sections.at(0), &s.checksum)
		s.offset, offset = offset, offset+int64(s.size)
	}
	var last uint64
	each(counts, &f.blocks, func(b *Block) {
		locate(&b.section)
		number(indexes, &b.First)
		number(indexes, &b.Last)
		number(indexes, &b.LastData)
		number(times, &b.MinTime)
		number(times, &b.MaxTime)
		each(counts, &b.Kinds, names.text)
		each(counts, &b.Streams, names.text)
		if f.format != columnFormat {
			each(counts, &b.parts, func(p *part) {
				locate(&p.section)
				names.text(&p.kind)
				counts.flag(&p.snapshots)
				counts.flag(&p.shuffled)
				each(counts, &p.streams, names.text)
			})
		}
		c.require(b.First > 0 && b.First <= b.Last && (last == 0 || b.First == last+1))
		last = b.Last
	})
	each(counts, &f.pages, func(p *pageRef) {
		locate(&p.section)
		names.text(&p.first)
	})
	c.require(len(f.blocks) > 0)
}

func (f *footer) memory() int {
	const perName = 64
	n := cap(f.blocks)*int(unsafe.Sizeof(Block{})) + cap(f.pages)*int(unsafe.Sizeof(pageRef{}))
	for _, b := range f.blocks {
		n += perName*(len(b.Kinds)+2*len(b.Streams)) + cap(b.parts)*(int(unsafe.Sizeof(part{}))+perName)
	}
	for _, p := range f.pages {
		n += len(p.first)
	}
	return n
}

// describe completes the description of an object.
func (f *footer) describe(name string, size int64, checksum uint64) Info {
	info := Info{Name: name, Size: size, Checksum: checksum}
	info.First, info.Last = f.blocks[0].First, f.blocks[len(f.blocks)-1].Last
	for _, b := range f.blocks {
		info.MinTime, info.MaxTime = earliest(info.MinTime, b.MinTime), max(info.MaxTime, b.MaxTime)
	}
	return info
}

// earliest returns the smaller of two times, where 0 means none.
func earliest(a, b int64) int64 {
	if a == 0 || b != 0 && b < a {
		return b
	}
	return a
}
