package entry

import (
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
)

// ExtensionFloor marks a snapshot that was taken so that the floor can pass the grain's records. It has no data.
const ExtensionFloor = 8

// Segment describes an immutable object that holds the entries First to Last of a shard's log.
type Segment struct {
	Name                  string
	Size                  int64
	Checksum, First, Last uint64
	// MinTime and MaxTime bound the journal times of its records, in Unix microseconds.
	MinTime, MaxTime int64
}

// ManifestChange is the payload of a [Manifest] record.
type ManifestChange struct {
	// Version of the manifest that the change was made for. It has no effect on any other.
	Version uint64
	// Remove names listed segments. Add is in index order.
	Remove []string
	Add    []Segment
	// ErasedThrough completes the erasures that were journaled up to this index.
	ErasedThrough uint64
	// Marks raise the manifest's marks. A value of 0 deletes one.
	Marks map[string]uint64
}

// Append appends the encoded segment to dst.
func (s Segment) Append(dst []byte) []byte {
	dst = appendBytes(dst, []byte(s.Name))
	for _, v := range [...]uint64{uint64(s.Size), s.Checksum, s.First, s.Last, uint64(s.MinTime), uint64(s.MaxTime)} {
		dst = binary.AppendUvarint(dst, v)
	}
	return dst
}

func (d *decoder) segment() Segment {
	return Segment{string(d.bytes()), int64(d.uv()), d.uv(), d.uv(), d.uv(), int64(d.uv()), int64(d.uv())}
}

// ReadSegment is the reverse of [Segment.Append].
func ReadSegment(data []byte) (Segment, error) {
	d := decoder{buf: data}
	if s := d.segment(); !d.bad && len(d.buf) == 0 {
		return s, nil
	}
	return Segment{}, fmt.Errorf("segment description: %w", ErrCorrupt)
}

// Append appends the payload to dst.
func (c ManifestChange) Append(dst []byte) []byte {
	dst = binary.AppendUvarint(binary.AppendUvarint(dst, c.Version), c.ErasedThrough)
	dst = binary.AppendUvarint(dst, uint64(len(c.Remove)))
	for _, name := range c.Remove {
		dst = appendBytes(dst, []byte(name))
	}
	dst = binary.AppendUvarint(dst, uint64(len(c.Add)))
	for _, s := range c.Add {
		dst = s.Append(dst)
	}
	dst = binary.AppendUvarint(dst, uint64(len(c.Marks)))
	for _, name := range slices.Sorted(maps.Keys(c.Marks)) {
		dst = binary.AppendUvarint(appendBytes(dst, []byte(name)), c.Marks[name])
	}
	return dst
}

// ReadManifestChange is the reverse of [ManifestChange.Append].
func ReadManifestChange(payload []byte) (ManifestChange, error) {
	d := decoder{buf: payload}
	c := ManifestChange{Version: d.uv(), ErasedThrough: d.uv(), Marks: map[string]uint64{}}
	for range d.count(1) {
		c.Remove = append(c.Remove, string(d.bytes()))
	}
	for range d.count(7) {
		c.Add = append(c.Add, d.segment())
	}
	for range d.count(2) {
		name := string(d.bytes())
		c.Marks[name] = d.uv()
	}
	if d.bad || len(d.buf) != 0 {
		return ManifestChange{}, fmt.Errorf("manifest change: %w", ErrCorrupt)
	}
	return c, nil
}
