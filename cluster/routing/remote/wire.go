package remote

import (
	"errors"
	"fmt"
	"math"
	"unsafe"

	"google.golang.org/protobuf/encoding/protowire"
)

// ErrMalformed is in every error about bytes that are not what another node sends.
var ErrMalformed = errors.New("malformed peer message")

func malformed(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrMalformed, fmt.Sprintf(format, args...))
}

// Batches and their results, the bulk of what goes between nodes, are written and read by hand, in the form that
// request.proto gives them: straight from and into the values that shards use. The rest goes through generated code.

// field is one field of a message in wire form. Only one of number and bytes is set, by type; fixed numbers are numbers too.
type field struct {
	id    protowire.Number
	typ   protowire.Type
	value uint64
	bytes []byte
}

// nextField cuts the first field off a message.
func nextField(data []byte) (f field, rest []byte, err error) {
	id, typ, n := protowire.ConsumeTag(data)
	if n < 0 {
		return f, nil, malformed("a field without a tag")
	}
	f.id, f.typ, data = id, typ, data[n:]
	switch typ {
	case protowire.VarintType:
		f.value, n = protowire.ConsumeVarint(data)
	case protowire.Fixed64Type:
		f.value, n = protowire.ConsumeFixed64(data)
	case protowire.BytesType:
		f.bytes, n = protowire.ConsumeBytes(data)
	default: // of a later version
		n = protowire.ConsumeFieldValue(id, typ, data)
	}
	if n < 0 {
		return f, nil, malformed("field %d is truncated", id)
	}
	return f, data[n:], nil
}

// is tells whether the field has a type; else it is of nobody's version.
func (f *field) is(typ protowire.Type) error {
	if f.typ != typ {
		return malformed("field %d has unexpected wire type %d", f.id, f.typ)
	}
	return nil
}

// number is the value of a varint of at most 32 bits.
func (f *field) number() (uint32, error) {
	if err := f.is(protowire.VarintType); err != nil {
		return 0, err
	}
	if f.value > math.MaxUint32 {
		return 0, malformed("field %d has out-of-range value %d", f.id, f.value)
	}
	return uint32(f.value), nil
}

// text is the bytes as a string that shares their memory: bytes that came from another node never change.
func text(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }

// sized is how many bytes a field of bytes takes, 0 for none.
func sized[T ~string | ~[]byte](id protowire.Number, v T) int {
	if len(v) == 0 {
		return 0
	}
	return protowire.SizeTag(id) + protowire.SizeBytes(len(v))
}

func counted(id protowire.Number, v uint64) int {
	if v == 0 {
		return 0
	}
	return protowire.SizeTag(id) + protowire.SizeVarint(v)
}

func appendBytes(dst []byte, id protowire.Number, v []byte) []byte {
	if len(v) == 0 {
		return dst
	}
	return protowire.AppendBytes(protowire.AppendTag(dst, id, protowire.BytesType), v)
}

func appendText(dst []byte, id protowire.Number, v string) []byte {
	if len(v) == 0 {
		return dst
	}
	return protowire.AppendString(protowire.AppendTag(dst, id, protowire.BytesType), v)
}

func appendNumber(dst []byte, id protowire.Number, v uint64) []byte {
	if v == 0 {
		return dst
	}
	return protowire.AppendVarint(protowire.AppendTag(dst, id, protowire.VarintType), v)
}

func appendBool(dst []byte, id protowire.Number, v bool) []byte {
	if !v {
		return dst
	}
	return protowire.AppendVarint(protowire.AppendTag(dst, id, protowire.VarintType), 1)
}

// appendHead opens a message inside another: its tag and its length.
func appendHead(dst []byte, id protowire.Number, size int) []byte {
	return protowire.AppendVarint(protowire.AppendTag(dst, id, protowire.BytesType), uint64(size))
}
