package plan

import (
	"encoding/binary"

	"github.com/cespare/xxhash/v2"
	"github.com/tidwall/gjson"
)

// maxHashedDepth bounds the work, because each level reads its text again. Deeper values are hashed as text.
const maxHashedDepth = 8

// Fingerprint hashes an event without its spacing, the order of its members, null members and the quotes around
// scalars. It needs no version of the app, so [Event.Equal] accepts more. It is journaled, and must never change.
func Fingerprint(event, json string) uint64 {
	return max(1, hashPair(xxhash.Sum64String(event), hashJSON(gjson.Parse(json), maxHashedDepth)))
}

func hashJSON(value gjson.Result, depth int) uint64 {
	if value.Type == gjson.Null {
		return 0
	}
	if value.Type != gjson.JSON || depth == 0 {
		return xxhash.Sum64String(scalarText(&value))
	}
	sum, isArray := uint64(value.Raw[0]), value.IsArray()
	value.ForEach(func(name, child gjson.Result) bool {
		switch {
		case isArray:
			sum = hashPair(sum, hashJSON(child, depth-1))
		case child.Type != gjson.Null:
			sum += hashPair(xxhash.Sum64String(name.Str), hashJSON(child, depth-1))
		}
		return true
	})
	return sum
}

func hashPair(a, b uint64) uint64 {
	var pair [16]byte
	binary.LittleEndian.PutUint64(pair[:], a)
	binary.LittleEndian.PutUint64(pair[8:], b)
	return xxhash.Sum64(pair[:])
}
