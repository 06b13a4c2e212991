// Package decode has the steps that all generated decoders share. vtprotobuf would repeat them for each field, which
// doubles the code to compile; tools/codecs replaces those copies with calls. Each function takes a message and an
// offset in it, and returns the next offset. Profile-guided optimization inlines the calls on hot paths.
package decode

import (
	"fmt"
	"io"
	"unsafe"

	"github.com/planetscale/vtprotobuf/protohelpers"
	"google.golang.org/protobuf/encoding/protowire"
)

// Varint reads a varint. Unlike [protowire.ConsumeVarint], it ignores the bits of a tenth byte that exceed 64.
func Varint(data []byte, at int) (value uint64, next int, err error) {
	for shift := uint(0); shift < 64; shift += 7 {
		if uint(at) >= uint(len(data)) {
			return 0, at, io.ErrUnexpectedEOF
		}
		b := data[at]
		at++
		value |= uint64(b&0x7F) << shift
		if b < 0x80 {
			return value, at, nil
		}
	}
	return 0, at, protohelpers.ErrIntOverflow
}

// Tag reads the number and wire type of a field. The name of the message is for errors.
func Tag(data []byte, at int, message string) (number int32, wireType, next int, err error) {
	tag, next, err := Varint(data, at)
	number, wireType = int32(tag>>3), int(tag&7)
	switch {
	case err != nil:
	case wireType == int(protowire.EndGroupType):
		err = fmt.Errorf("proto: %s: wiretype end group for non-group", message)
	case number <= 0:
		err = fmt.Errorf("proto: %s: illegal tag %d (wire type %d)", message, number, tag)
	}
	return number, wireType, next, err
}

// Delimited reads a length, and returns the bounds of the bytes that follow it.
func Delimited(data []byte, at int) (start, end int, err error) {
	length, start, err := Varint(data, at)
	end = start + int(length)
	switch {
	case err != nil:
	case int(length) < 0 || end < 0:
		err = protohelpers.ErrInvalidLength
	case end > len(data):
		err = io.ErrUnexpectedEOF
	}
	return start, end, err
}

// VarintField is [Varint] for the value of a field, whose wire type it checks.
func VarintField(data []byte, at, wireType int, field string) (value uint64, next int, err error) {
	if wireType != int(protowire.VarintType) {
		return 0, at, WrongType(wireType, field)
	}
	return Varint(data, at)
}

// DelimitedField is [Delimited] for the value of a field, whose wire type it checks.
func DelimitedField(data []byte, at, wireType int, field string) (start, end int, err error) {
	if wireType != int(protowire.BytesType) {
		return at, at, WrongType(wireType, field)
	}
	return Delimited(data, at)
}

// Int reads the value of a field that is an integer or an enum.
func Int[T ~int32 | ~int64 | ~uint32 | ~uint64](data []byte, at, wireType int, field string) (T, int, error) {
	if wireType != int(protowire.VarintType) {
		return 0, at, WrongType(wireType, field)
	}
	value, next, err := Varint(data, at)
	return T(value), next, err
}

// String reads the value of a field that is a string.
func String(data []byte, at, wireType int, field string) (value string, next int, err error) {
	start, end, err := DelimitedField(data, at, wireType, field)
	if err != nil {
		return "", at, err
	}
	return string(data[start:end]), end, nil
}

// AliasedString is [String] without a copy. The data must not change while the result is in use.
func AliasedString(data []byte, at, wireType int, field string) (value string, next int, err error) {
	start, end, err := DelimitedField(data, at, wireType, field)
	if err != nil || start == end {
		return "", end, err
	}
	return unsafe.String(&data[start], end-start), end, nil
}

// Unknown appends the field whose tag is at the offset to a message's unknown fields.
func Unknown(data []byte, at int, unknown *[]byte) (next int, err error) {
	length, err := protohelpers.Skip(data[at:])
	next = at + length
	switch {
	case err != nil:
		return at, err
	case length < 0 || next < 0:
		return at, protohelpers.ErrInvalidLength
	case next > len(data):
		return at, io.ErrUnexpectedEOF
	}
	*unknown = append(*unknown, data[at:next]...)
	return next, nil
}

// WrongType returns the error for a field with another wire type than its declaration has.
//
//go:noinline
func WrongType(wireType int, field string) error {
	return fmt.Errorf("proto: wrong wireType = %d for field %s", wireType, field)
}
