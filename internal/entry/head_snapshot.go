package entry

import (
	"encoding/binary"
	"fmt"
)

// Extensions that let replicas keep a small snapshot in its grain's head key, without reading that key.
const (
	// ExtensionHead marks such a snapshot. Its data is a [HeadSnapshot].
	ExtensionHead = 12
	// ExtensionCovered marks a numbered record that a head snapshot follows immediately. It has no data.
	ExtensionCovered = 14
	// ExtensionSpill marks any other numbered record that overwrites a head with a snapshot. It has no data.
	ExtensionSpill = 16
)

// HeadSnapshot locates the grain's last numbered record, relative to the snapshot.
type HeadSnapshot struct {
	// Exclusive says that the snapshot follows a covered record, and supersedes nothing but another head snapshot.
	Exclusive bool
	// Back is the distance in indexes, and Age that in journal time.
	Back, Age uint64
	Ordinal   uint32
}

// Append appends the data of [ExtensionHead].
func (h HeadSnapshot) Append(dst []byte) []byte {
	var flags uint64
	if h.Exclusive {
		flags = 1
	}
	for _, n := range [...]uint64{flags, h.Back, h.Age, uint64(h.Ordinal)} {
		dst = binary.AppendUvarint(dst, n)
	}
	return dst
}

// ConsumeHeadSnapshot reverses [HeadSnapshot.Append], and returns the bytes that follow.
func ConsumeHeadSnapshot(data []byte) (h HeadSnapshot, rest []byte, _ error) {
	d := decoder{buf: data}
	flags := d.uv()
	h = HeadSnapshot{Exclusive: flags == 1, Back: d.uv(), Age: d.uv(), Ordinal: d.u32()}
	if d.bad || flags > 1 {
		return HeadSnapshot{}, nil, fmt.Errorf("head snapshot: %w", ErrCorrupt)
	}
	return h, d.buf, nil
}

// Has reports whether the record has an extension.
func (rec *Record) Has(id uint64) bool {
	_, ok := rec.Extension(id)
	return ok
}

func (x Extension) level() uint64 {
	switch x.ID {
	case ExtensionHead, ExtensionCovered, ExtensionSpill, ExtensionFingerprint, ExtensionForget:
		return headSnapshotLevel
	case ExtensionRedacted:
		return redactionLevel
	}
	return FeatureLevel
}
