package entry

import "encoding/binary"

// Extensions that change how event ids are remembered.
const (
	// ExtensionFingerprint marks an event whose id has the long window. Its 8 bytes replace the hash of the body.
	ExtensionFingerprint = 18
	// ExtensionForget has 8 bytes for each id that a turn has forgotten: the hash under which it was remembered.
	ExtensionForget = 20
)

// Fingerprint returns the data of [ExtensionFingerprint], or 0.
func (rec *Record) Fingerprint() uint64 {
	data, _ := rec.Extension(ExtensionFingerprint)
	if len(data) != 8 {
		return 0
	}
	return binary.LittleEndian.Uint64(data)
}
