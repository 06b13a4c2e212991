package sqlvalue

import (
	"encoding/binary"
	"math"

	"google.golang.org/protobuf/encoding/protowire"

	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

// The tags of a response's rows, of a row's values, and of the usual kinds of value.
const (
	rowTag     = 2<<3 | byte(protowire.BytesType)
	valueTag   = 1<<3 | byte(protowire.BytesType)
	integerTag = 1<<3 | byte(protowire.VarintType)
	realTag    = 2<<3 | byte(protowire.Fixed64Type)
	textTag    = 3<<3 | byte(protowire.BytesType)
)

// cell is a value with the memory for its kind.
type cell struct {
	value   sqlv1.Value
	integer sqlv1.Value_Integer
	real    sqlv1.Value_Real
	text    sqlv1.Value_Text
}

// DecodeRow decodes a row with four allocations. The generated decoder makes two or three for each value.
func DecodeRow(data []byte) (*sqlv1.Row, error) {
	count, rest := 0, data
	for ; len(rest) > 0; count++ {
		value, size := consumeField(rest, valueTag)
		if value == nil { // it has an unknown field, or is malformed
			row := &sqlv1.Row{}
			return row, row.UnmarshalVT(data)
		}
		rest = rest[size:]
	}
	row, cells, texts := &sqlv1.Row{Values: make([]*sqlv1.Value, count)}, make([]cell, count), string(data)
	at := 0
	for i := range cells {
		value, size := consumeField(data[at:], valueTag)
		at += size
		row.Values[i] = &cells[i].value
		err := cells[i].decode(value, texts[:at])
		if err != nil {
			return nil, err
		}
	}
	return row, nil
}

// consumeField returns the contents and the size of the first field, or nil if that lacks a length-delimited tag.
func consumeField(data []byte, tag byte) (contents []byte, size int) {
	switch {
	case len(data) < 2 || data[0] != tag:
		return nil, 0
	case data[1] < 0x80 && 2+int(data[1]) <= len(data):
		return data[2 : 2+int(data[1])], 2 + int(data[1])
	}
	contents, n := protowire.ConsumeBytes(data[1:])
	return contents, 1 + n
}

// decode takes a text from texts, which ends with a copy of data.
func (c *cell) decode(data []byte, texts string) error {
	if len(data) == 0 {
		return nil
	}
	number, numberSize := binary.Uvarint(data[1:])
	switch rest := len(data) - 1; {
	case data[0] == integerTag && numberSize > 0 && numberSize == rest:
		c.value.Kind, c.integer.Integer = &c.integer, protowire.DecodeZigZag(number)
	case data[0] == realTag && rest == 8:
		c.value.Kind, c.real.Real = &c.real, math.Float64frombits(binary.LittleEndian.Uint64(data[1:]))
	case data[0] == textTag && numberSize > 0 && number == uint64(rest-numberSize):
		c.value.Kind, c.text.Text = &c.text, texts[len(texts)-int(number):]
	default:
		return c.value.UnmarshalVT(data)
	}
	return nil
}

// Response is a response whose rows a gRPC codec decodes with [DecodeRow], if it calls UnmarshalVT.
type Response struct{ sqlv1.StreamQueryResponse }

// UnmarshalVT adds to the response, as the generated method does.
func (r *Response) UnmarshalVT(data []byte) error {
	for len(data) > 0 {
		_, _, size := protowire.ConsumeField(data)
		if size < 0 {
			return protowire.ParseError(size)
		}
		err := r.addField(data[:size])
		if err != nil {
			return err
		}
		data = data[size:]
	}
	return nil
}

func (r *Response) addField(field []byte) error {
	encoded, _ := consumeField(field, rowTag)
	if encoded == nil {
		return r.StreamQueryResponse.UnmarshalVT(field)
	}
	row, err := DecodeRow(encoded)
	r.Rows = append(r.Rows, row)
	return err
}
