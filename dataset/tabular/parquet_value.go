package tabular

import (
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math"
	"math/big"
	"strconv"
	"strings"
	"time"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/format"
)

// valueForm converts a value for json.Marshal.
type valueForm func(*parquetLeaf, parquet.Value) any

// plain is the form of a cell, in which NaN is an empty text.
func (l *parquetLeaf) plain(v parquet.Value) any { return jsonValue(l.text(v)) }

func jsonValue(text string, typed bool) any {
	if typed {
		return json.RawMessage(text)
	}
	return text
}

// declared is the form within a list that a field reads.
func (l *parquetLeaf) declared(v parquet.Value) any {
	if l.isBinary() {
		return base64.StdEncoding.EncodeToString(v.ByteArray())
	}
	value := l.plain(v)
	if value == "" && !l.isText() {
		return nil
	}
	return value
}

// kept is the form in a column without a field.
func (l *parquetLeaf) kept(v parquet.Value) any {
	if l.unit != 0 {
		return secondsText(v.Int64(), l.unit)
	}
	return l.declared(v)
}

// text returns a value as a cell, and whether it is a number or a boolean.
func (l *parquetLeaf) text(v parquet.Value) (text string, typed bool) {
	if l.isInterval {
		return intervalText(v.ByteArray()), false
	}
	switch logical := l.logical.(type) {
	case *format.TimestampType:
		perSecond := int64(time.Second / logical.Unit.Value.Duration())
		at := time.Unix(v.Int64()/perSecond, v.Int64()%perSecond*int64(logical.Unit.Value.Duration())).UTC()
		if logical.IsAdjustedToUTC {
			return at.Format(time.RFC3339Nano), false
		}
		return at.Format("2006-01-02 15:04:05.999999999"), false
	case *format.DateType:
		return time.Unix(int64(v.Int32())*24*3600, 0).UTC().Format(time.DateOnly), false
	case *format.TimeType: // also fastparquet's durations
		return clockText(time.Duration(v.Int64()) * logical.Unit.Value.Duration()), false
	case *format.Float16Type:
		return floatText(halfFloat(binary.LittleEndian.Uint16(v.ByteArray())), 64, 1<<11)
	case *format.DecimalType:
		return decimalText(v, logical.Scale)
	case *format.UUIDType:
		b := v.ByteArray()
		return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:]), false
	case *format.IntType:
		if !logical.IsSigned && v.Kind() == parquet.Int32 {
			return strconv.FormatUint(uint64(v.Uint32()), 10), true
		} else if !logical.IsSigned {
			return strconv.FormatUint(v.Uint64(), 10), true
		}
	}
	switch v.Kind() {
	case parquet.Boolean:
		return strconv.FormatBool(v.Boolean()), true
	case parquet.Int32:
		return strconv.Itoa(int(v.Int32())), true
	case parquet.Int64:
		return strconv.FormatInt(v.Int64(), 10), true
	case parquet.Int96: // Spark's timestamp: nanoseconds of the day, then the Julian day
		const unixEpoch = 2440588
		n := v.Int96()
		return time.Unix((int64(n[2])-unixEpoch)*24*3600, int64(n[1])<<32|int64(n[0])).UTC().Format(time.RFC3339Nano), false
	case parquet.Float:
		return floatText(float64(v.Float()), 32, 1<<24)
	case parquet.Double:
		return floatText(v.Double(), 64, 1<<53)
	}
	return strings.TrimSpace(string(v.ByteArray())), false
}

// floatText uses an exponent above the exact integers, so that Row.ID refuses a rounded id.
func floatText(f float64, bits int, exact float64) (text string, typed bool) {
	switch {
	case math.IsNaN(f):
		return "", false
	case math.Abs(f) > exact:
		return strconv.FormatFloat(f, 'e', -1, bits), !math.IsInf(f, 0)
	}
	return strconv.FormatFloat(f, 'f', -1, bits), true
}

func decimalText(v parquet.Value, scale int32) (text string, typed bool) {
	const maxScale, maxBytes = 76, 32 // of a 256-bit decimal
	n := new(big.Int)
	switch v.Kind() {
	case parquet.Int32:
		n.SetInt64(int64(v.Int32()))
	case parquet.Int64:
		n.SetInt64(v.Int64())
	default: // big-endian two's complement
		b := v.ByteArray()
		n.SetBytes(b)
		if len(b) > 0 && b[0] >= 0x80 {
			n.Sub(n, new(big.Int).Lsh(big.NewInt(1), uint(8*len(b))))
		}
	}
	if scale < 0 || scale > maxScale || n.BitLen() > 8*maxBytes {
		return "#NUM!", false
	}
	unit := new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(scale)), nil)
	return new(big.Rat).SetFrac(n, unit).FloatString(int(scale)), true
}

// halfFloat decodes an IEEE 754 binary16.
func halfFloat(bits uint16) float64 {
	exponent, fraction := int(bits>>10&31), float64(bits&1023)
	var f float64
	switch {
	case exponent == 0:
		f = math.Ldexp(fraction, -24)
	case exponent < 31:
		f = math.Ldexp(1024+fraction, exponent-25)
	case fraction == 0:
		f = math.Inf(1)
	default:
		f = math.NaN()
	}
	return math.Copysign(f, float64(int16(bits)))
}

// intervalText uses ISO 8601 only for months, which have no length in seconds.
func intervalText(b []byte) string {
	part := func(i int) int64 { return int64(binary.LittleEndian.Uint32(b[4*i:])) }
	months, days, millis := part(0), part(1), part(2)
	if months == 0 {
		return secondsText(days*24*3600*1000+millis, time.Millisecond)
	}
	return fmt.Sprintf("P%dM%dDT%s", months, days, strings.ToUpper(secondsText(millis, time.Millisecond)))
}
