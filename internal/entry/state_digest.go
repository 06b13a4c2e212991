package entry

import "encoding/binary"

// Extension ids. Both are even, so readers that do not know them skip them.
const (
	// ExtensionStateDigest holds the XXH64 of the grain's encoded state after the turn.
	ExtensionStateDigest = 2
	// ExtensionChangedHandler marks a turn whose handler was known to contradict earlier digests, and names those.
	ExtensionChangedHandler = 4
)

// Extension returns the data of an extension and whether the record has it.
func (rec *Record) Extension(id uint64) ([]byte, bool) {
	for _, x := range rec.Extensions {
		if x.ID == id {
			return x.Data, true
		}
	}
	return nil, false
}

// StateDigest returns the digest of the state after the turn, if the record has one.
func (rec *Record) StateDigest() (uint64, bool) {
	data, _ := rec.Extension(ExtensionStateDigest)
	if len(data) != 8 {
		return 0, false
	}
	return binary.LittleEndian.Uint64(data), true
}
