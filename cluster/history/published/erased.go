package published

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

// ErasedItem replaces an erased item in a message that is a batch. The others keep their positions, and so their ids.
const ErasedItem = `"[erased]"`

const erasedKeyPrefix = "[erased] "

// isErased recognizes the placeholder that keeps the positions of a record's later messages. No client can publish it,
// because a tombstone needs a key.
func isErased(m *pb.Message) bool { return m.Tombstone && m.Key == "" }

// Pack returns the messages of an [AppendEvent], as [Unpack] returns them.
func Pack(items []*pb.Message) (packed []byte, _ error) {
	for _, m := range items {
		if m == nil {
			m = &pb.Message{Tombstone: true}
		}
		data, err := proto.MarshalOptions{Deterministic: true}.Marshal(m)
		if err != nil {
			return nil, err
		}
		packed = protowire.AppendBytes(packed, data)
	}
	return packed, nil
}

// ErasedKey returns the replacement of a message's key. It has the same [KeyHash], by which subscriptions order
// messages and find those that they have put off.
func ErasedKey(key string) string { return fmt.Sprintf("%s%016x", erasedKeyPrefix, KeyHash(key)) }

// KeyHash returns the hash of a message's key.
func KeyHash(key string) uint64 {
	if digits, erased := strings.CutPrefix(key, erasedKeyPrefix); erased && len(digits) == 16 {
		if hash, err := strconv.ParseUint(digits, 16, 64); err == nil {
			return hash
		}
	}
	return xxhash.Sum64String(key)
}
