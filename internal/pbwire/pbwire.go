// Package pbwire reads single fields of an encoded protobuf message. A repeated occurrence replaces the earlier one,
// and reading stops at malformed data.
package pbwire

import (
	"iter"

	"google.golang.org/protobuf/encoding/protowire"
)

// Bytes returns a string, bytes or message field, or nil if it is absent.
func Bytes(message []byte, number protowire.Number) []byte {
	value, _ := protowire.ConsumeBytes(last(message, number, protowire.BytesType))
	return value
}

// Fixed64 returns a field of eight bytes, or 0 if it is absent.
func Fixed64(message []byte, number protowire.Number) uint64 {
	value, _ := protowire.ConsumeFixed64(last(message, number, protowire.Fixed64Type))
	return value
}

// Bool returns a boolean field, or false if it is absent.
func Bool(message []byte, number protowire.Number) bool {
	value, _ := protowire.ConsumeVarint(last(message, number, protowire.VarintType))
	return value != 0
}

// Fields yields the fields of a message, each with its tag.
func Fields(message []byte) iter.Seq2[protowire.Number, []byte] {
	return func(yield func(protowire.Number, []byte) bool) {
		for len(message) > 0 {
			number, _, n := protowire.ConsumeField(message)
			if n < 0 || !yield(number, message[:n]) {
				return
			}
			message = message[n:]
		}
	}
}

func last(message []byte, number protowire.Number, wireType protowire.Type) (value []byte) {
	for len(message) > 0 {
		n, t, tagSize := protowire.ConsumeTag(message)
		if tagSize < 0 {
			break
		}
		message = message[tagSize:]
		size := protowire.ConsumeFieldValue(n, t, message)
		if size < 0 {
			break
		}
		if n == number && t == wireType {
			value = message[:size]
		}
		message = message[size:]
	}
	return value
}
