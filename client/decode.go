package client

import (
	"encoding/binary"
	"math"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// The fields that hold the features of a decision. The generated decoder allocates three objects for each feature.
const (
	responseDecisions = 4
	decisionFeatures  = 12
	decisionRow       = 13
	rowValues         = 1

	intValueTag    = 2<<3 | byte(protowire.VarintType)
	doubleValueTag = 3<<3 | byte(protowire.Fixed64Type)
)

// decodeResponse takes ownership of data. The responses of apps keep their strings in it, which is safe because they
// have no bytes fields.
func decodeResponse(data []byte, res fastUnmarshaler) error {
	res.Reset()
	switch res := res.(type) {
	case *appv1.SendEventsResponse:
		return splitField(data, responseDecisions, res.UnmarshalVTUnsafe, func(decision []byte) error {
			d := &appv1.Decision{}
			res.Decisions = append(res.Decisions, d)
			return decodeDecision(decision, d)
		})
	case *appv1.GetFeaturesResponse:
		return res.UnmarshalVTUnsafe(data)
	}
	return res.UnmarshalVT(data)
}

func decodeDecision(data []byte, d *appv1.Decision) error {
	d.Features = slices.Grow(d.Features, countField(data, decisionFeatures))
	return splitField(data, decisionRow, d.UnmarshalVTUnsafe, func(row []byte) error {
		if d.Row == nil {
			d.Row = &appv1.FeatureRow{}
		}
		return decodeRow(row, d.Row)
	})
}

func decodeRow(data []byte, row *appv1.FeatureRow) error {
	cells := make([]valueCell, countField(data, rowValues))
	row.Values = slices.Grow(row.Values, len(cells))
	return splitField(data, rowValues, row.UnmarshalVTUnsafe, func(value []byte) error {
		cell := &cells[0]
		cells = cells[1:]
		row.Values = append(row.Values, &cell.value)
		return cell.decode(value)
	})
}

// valueCell is a value with the memory for a number.
type valueCell struct {
	value   appv1.Value
	integer appv1.Value_IntValue
	double  appv1.Value_DoubleValue
}

func (c *valueCell) decode(data []byte) error {
	if len(data) == 0 {
		return nil
	}
	tag, rest := data[0], data[1:]
	integer, size := protowire.ConsumeVarint(rest)
	switch {
	case tag == intValueTag && size == len(rest):
		c.integer.IntValue = int64(integer)
		c.value.Kind = &c.integer
	case tag == doubleValueTag && len(rest) == 8:
		c.double.DoubleValue = math.Float64frombits(binary.LittleEndian.Uint64(rest))
		c.value.Kind = &c.double
	default:
		return c.value.UnmarshalVTUnsafe(data)
	}
	return nil
}

// splitField passes the values of a length-delimited field to each, and all other data to others, in order.
func splitField(data []byte, field protowire.Number, others, each func([]byte) error) error {
	for {
		before, value, after := cutField(data, field)
		err := others(before)
		if err != nil || value == nil {
			return err
		}
		err = each(value)
		if err != nil {
			return err
		}
		data = after
	}
}

func countField(data []byte, field protowire.Number) (n int) {
	for {
		_, value, after := cutField(data, field)
		if value == nil {
			return n
		}
		n, data = n+1, after
	}
}

// cutField is like [bytes.Cut]. The value is nil if the data end or are malformed before the field.
func cutField(data []byte, field protowire.Number) (before, value, after []byte) {
	for at := 0; ; {
		number, wireType, tag := protowire.ConsumeTag(data[at:])
		if tag < 0 {
			return data, nil, nil
		}
		rest := data[at+tag:]
		size := protowire.ConsumeFieldValue(number, wireType, rest)
		if size < 0 {
			return data, nil, nil
		}
		if number == field && wireType == protowire.BytesType {
			value, _ = protowire.ConsumeBytes(rest)
			return data[:at], value, rest[size:]
		}
		at += tag + size
	}
}
