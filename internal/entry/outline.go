package entry

import (
	"bytes"
	"fmt"
)

// Outline is a [Directory] without the entry's bytes, at 8 bytes per record. With it, the records of one grain are
// copied from a borrowed entry without reading the rest.
type Outline struct {
	header          Header
	names           []string
	hashes, offsets []uint32
	start, size     int // of the first record, and of the entry
	checksum        [4]byte
}

// Outline returns the outline of a whole entry. It does not alias the entry.
func (d *Directory) Outline() *Outline {
	r := &d.reader
	size := len(r.data)
	return &Outline{header: r.Header, names: r.names, hashes: d.hashes, offsets: d.offsets,
		start: size - 4 - len(r.rest), size: size, checksum: [4]byte(r.data[size-4:])}
}

// Size is roughly what the outline takes in memory, in bytes.
func (o *Outline) Size() int { return 8*len(o.offsets) + 32*len(o.names) + 256 }

// Extract copies the records with a key from the frame of the outlined entry. The result addresses them by their
// original ordinals, and may also have records of other grains.
func (o *Outline) Extract(frame, key []byte) (*Directory, error) {
	data := frame[:max(len(frame)-4, 0)] // without the frame's own checksum
	if len(data) < o.size || !bytes.HasSuffix(data, o.checksum[:]) {
		return nil, fmt.Errorf("entry: %w: it changed since it was first read", ErrCorrupt)
	}
	records, hash := data[len(data)-o.size:][o.start:o.size-4], directoryHash(key)
	d := &Directory{reader: Reader{Header: o.header, names: o.names, ordinals: []uint32{}}}
	r := &d.reader
	for i, h := range o.hashes {
		if h != hash {
			continue
		}
		end := len(records)
		if i+1 < len(o.offsets) {
			end = int(o.offsets[i+1])
		}
		d.hashes, d.offsets = append(d.hashes, h), append(d.offsets, uint32(len(r.rest)))
		r.ordinals, r.rest = append(r.ordinals, uint32(i)), append(r.rest, records[o.offsets[i]:end]...)
	}
	r.Count, d.size = len(r.ordinals), len(r.rest)+256
	return d, nil
}
