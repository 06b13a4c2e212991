package datadir

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"slices"
)

// The watermark file has three slots of one page each, and the valid slot with the highest sequence number counts.
// The writer moves to the next slot before each fsync of the file, so a power cut can tear two slots but never the
// third. A slot is, in little-endian order:
//
//	4 bytes       magic
//	8 bytes       sequence number
//	2 × 16 bytes  file number and synced length of the latest MANIFESTs, newest first; zero if unused
//	29 × 16 bytes the same for the latest WALs
//	4 bytes       CRC-32 (IEEE) of the above
const (
	magic      = "GWM1"
	slots      = 3
	slotBytes  = 512
	slotStride = 4096
)

// extent is the synced prefix of a file.
type extent struct {
	Number uint64
	Length int64
}

type watermark struct {
	Sequence uint64
	// Pebble syncs a new MANIFEST before it switches to it, so either of the last two may be current.
	Manifests [2]extent
	WALs      [29]extent
}

// advance records e as the newest of extents.
func advance(extents []extent, e extent) {
	if extents[0].Number != e.Number {
		copy(extents[1:], extents)
	}
	extents[0] = e
}

// synced returns the recorded length of a file, or 0.
func synced(extents []extent, number uint64) int64 {
	if i := slices.IndexFunc(extents, func(e extent) bool { return e.Number == number }); i >= 0 {
		return extents[i].Length
	}
	return 0
}

// encode writes one slot to the start of buf and returns it. It is on the commit path and does not allocate.
func (w *watermark) encode(buf []byte) []byte {
	le := binary.LittleEndian
	b := le.AppendUint64(append(buf[:0], magic...), w.Sequence)
	for _, extents := range [][]extent{w.Manifests[:], w.WALs[:]} {
		for _, e := range extents {
			b = le.AppendUint64(le.AppendUint64(b, e.Number), uint64(e.Length))
		}
	}
	return le.AppendUint32(b, crc32.ChecksumIEEE(b))
}

// decodeWatermark returns the newest valid slot of a watermark file.
func decodeWatermark(file []byte) (newest watermark, ok bool) {
	if len(file) != slots*slotStride {
		return newest, false
	}
	for slot := range slices.Chunk(file, slotStride) {
		var w watermark
		_, err := binary.Decode(slot[len(magic):], binary.LittleEndian, &w)
		if err == nil && bytes.HasPrefix(slot, w.encode(nil)) && w.Sequence >= newest.Sequence {
			newest, ok = w, true
		}
	}
	return newest, ok
}

// writeWatermark replaces the watermark file.
func (d Dir) writeWatermark(w *watermark) error {
	slot := make([]byte, slotStride)
	w.encode(slot)
	return d.WriteFile(WatermarkFile, bytes.NewReader(bytes.Repeat(slot, slots)))
}
