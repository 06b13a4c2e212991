package group

import (
	"encoding/binary"
	"math"
	"time"

	"github.com/tidwall/gjson"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/wire"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	scanv1 "github.com/granary-dev/granary/proto/granary/scan/v1"
)

const (
	// maxExact bounds the integers and times that are grouped, so that each is exact as a double.
	maxExact = 1 << 53
	// maxReal bounds the doubles, so that their sums and products cannot overflow.
	maxReal = 1e100

	null = appv1.Type_TYPE_UNSPECIFIED
)

// value is a decoded cell. The zero value is null.
type value struct {
	kind appv1.Type
	// number also holds a time, in Unix microseconds.
	number float64
	text   string
}

// decode returns the value that a table shows for a cell.
func (in *input) decode(cell []byte) value {
	if len(cell) == 0 {
		return value{}
	}
	switch in.Source {
	case scanv1.Source_SOURCE_MEMBER:
		return in.decodeMember(cell)
	case scanv1.Source_SOURCE_VALUE:
		journaled, _ := plan.ConsumeValue(cell[1:]) // after the precision
		return valueOf(journaled)
	case scanv1.Source_SOURCE_DECISION:
		if appv1.Type(in.Type) == appv1.Type_TYPE_STRING {
			return optionalText(wire.TextOf(cell, protowire.Number(in.Number)))
		}
		return in.decodeScore(cell)
	}
	const timeBytes = 8 // a field has its tag before them
	if len(cell) < timeBytes {
		return value{kind: appv1.Type_TYPE_LIST}
	}
	micros := int64(binary.LittleEndian.Uint64(cell[len(cell)-timeBytes:]))
	return value{kind: appv1.Type_TYPE_TIME, number: float64(micros)}
}

func (in *input) decodeMember(cell []byte) value {
	kind := appv1.Type(in.Type)
	if kind == appv1.Type_TYPE_INT || kind == appv1.Type_TYPE_DOUBLE {
		number, whole, ok := shortDecimal(cell)
		if ok && (whole || kind == appv1.Type_TYPE_DOUBLE) {
			return value{kind: kind, number: number}
		}
	}
	member := gjson.ParseBytes(cell)
	if kind == appv1.Type_TYPE_STRING && member.Type == gjson.String && !in.Trims {
		return value{kind: kind, text: member.Str}
	}
	converted, _ := plan.Convert(member, kind) // a value that does not convert is null
	return valueOf(converted)
}

// shortDecimal is the fast path for amounts. Its digits and its scale are exact, so their quotient rounds correctly.
func shortDecimal(cell []byte) (number float64, whole, ok bool) {
	const maxDigits = 15
	if len(cell) > maxDigits {
		return 0, false, false
	}
	var digits, scale int64
	for i, c := range cell {
		switch {
		case '0' <= c && c <= '9':
			digits, scale = 10*digits+int64(c-'0'), 10*scale
		case c == '.' && scale == 0 && i > 0:
			scale = 1
		default:
			return 0, false, false
		}
	}
	return float64(digits) / float64(max(scale, 1)), scale == 0, true
}

func (in *input) decodeScore(cell []byte) value {
	score, ok := wire.ScoreOf(cell, in.Model)
	if !ok {
		return value{}
	}
	return value{kind: appv1.Type_TYPE_DOUBLE, number: score}
}

func optionalText(text []byte) value {
	if len(text) == 0 {
		return value{}
	}
	return value{kind: appv1.Type_TYPE_STRING, text: string(text)}
}

func valueOf(v any) value {
	switch v := v.(type) {
	case nil:
		return value{}
	case string:
		return value{kind: appv1.Type_TYPE_STRING, text: v}
	case int64:
		return value{kind: appv1.Type_TYPE_INT, number: float64(v)}
	case float64:
		return value{kind: appv1.Type_TYPE_DOUBLE, number: v}
	case time.Time:
		return value{kind: appv1.Type_TYPE_TIME, number: float64(v.UnixMicro())}
	}
	return value{kind: appv1.Type_TYPE_LIST}
}

func (in *input) isUnusual(v value) bool {
	return v.kind != null && (v.kind != appv1.Type(in.Type) || !v.isOrdinary())
}

// isOrdinary reports whether a value that is not null can be grouped. A time before 1970 may read as null.
func (v value) isOrdinary() bool {
	switch v.kind {
	case appv1.Type_TYPE_INT:
		return math.Abs(v.number) < maxExact
	case appv1.Type_TYPE_DOUBLE:
		return math.Abs(v.number) < maxReal
	case appv1.Type_TYPE_TIME:
		return 0 <= v.number && v.number < maxExact
	}
	return v.kind == appv1.Type_TYPE_STRING
}

// appendLabelNames leaves out the times of a record's own labels, which differ in every record.
func appendLabelNames(key, cell []byte) []byte {
	for name := range wire.RowLabelNames(cell) {
		key = protowire.AppendBytes(append(key, 1), name)
	}
	return append(key, 0)
}
