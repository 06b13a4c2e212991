package plan

import (
	"encoding/binary"
	"iter"
	"maps"
	"math"
	"slices"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/granary-dev/granary/grains/app/aggregate"
)

// A decision journals each value as its column's id, a byte with the precision and whether trainers sample the column,
// and the value itself. The ids let any later version find the columns that it has kept.

// maxValuesBytes keeps a turn's value within its limit. Only long lists of long texts can reach it.
const maxValuesBytes = 128 << 10

const sampledFlag = 0x80

// A value starts with its type.
const (
	nullTag byte = iota
	stringTag
	intTag
	doubleTag
	falseTag
	trueTag
	timeTag
	listTag
	objectTag
)

// AppendValue encodes a value of a [Row].
func AppendValue(data []byte, value any) []byte {
	switch v := value.(type) {
	case string:
		return protowire.AppendString(append(data, stringTag), v)
	case int64:
		return binary.AppendVarint(append(data, intTag), v)
	case float64:
		return binary.LittleEndian.AppendUint64(append(data, doubleTag), math.Float64bits(v))
	case bool:
		return append(data, falseTag+byte(protowire.EncodeBool(v)))
	case time.Time:
		return binary.AppendVarint(append(data, timeTag), v.UnixMicro())
	case []any:
		data = binary.AppendUvarint(append(data, listTag), uint64(len(v)))
		for _, element := range v {
			data = AppendValue(data, element)
		}
		return data
	case map[string]any:
		var members []any
		for _, name := range slices.Sorted(maps.Keys(v)) {
			members = append(members, name, v[name])
		}
		return AppendValue(append(data, objectTag), members)
	}
	return append(data, nullTag)
}

// ConsumeValue reverses [AppendValue], and returns the remaining bytes. It may panic on other bytes.
func ConsumeValue(data []byte) (value any, rest []byte) {
	switch tag, data := data[0], data[1:]; tag {
	case stringTag:
		text, n := protowire.ConsumeString(data)
		return text, data[n:]
	case intTag:
		v, n := binary.Varint(data)
		return v, data[n:]
	case doubleTag:
		return math.Float64frombits(binary.LittleEndian.Uint64(data)), data[8:]
	case falseTag, trueTag:
		return tag == trueTag, data
	case timeTag:
		v, n := binary.Varint(data)
		return time.UnixMicro(v).UTC(), data[n:]
	case listTag:
		length, n := binary.Uvarint(data)
		list, data := make([]any, length), data[n:]
		for i := range list {
			list[i], data = ConsumeValue(data)
		}
		return list, data
	case objectTag:
		members, rest := ConsumeValue(data)
		object := map[string]any{}
		for member := range slices.Chunk(members.([]any), 2) {
			object[member[0].(string)] = member[1]
		}
		return object, rest
	default:
		return nil, data
	}
}

// EncodeValues returns what a decision journals of a row of all columns. The other fields are in the event.
func (e *Event) EncodeValues(row Row, precisions []aggregate.Precision) []byte {
	data := make([]byte, 0, 1024) // on the stack
	data = append(data, e.stamp...)
	for i := range e.Columns {
		c := &e.Columns[i]
		if e.IsRead(i) && !c.sampled {
			continue
		}
		data = c.appendValue(data, row[i], precisions[i])
	}
	return append([]byte{}, data...)
}

func (c *Column) appendValue(data []byte, value any, precision aggregate.Precision) []byte {
	flags := byte(precision)
	if c.sampled {
		flags |= sampledFlag
	}
	data = binary.LittleEndian.AppendUint32(data, c.ID)
	start := len(data)
	data = AppendValue(append(data, flags), value)
	if len(data) > maxValuesBytes && !c.sampled {
		data = AppendValue(append(data[:start], byte(aggregate.Incomplete)), nil)
	}
	return data
}

// Journaled is one value that a decision has journaled.
type Journaled struct {
	// ID is that of its column.
	ID        uint32
	Value     any
	Precision aggregate.Precision
	sampled   bool
}

// DecodeValues reverses [Event.EncodeValues].
func DecodeValues(data []byte) iter.Seq[Journaled] {
	return func(yield func(Journaled) bool) {
		for len(data) > 0 {
			j := Journaled{ID: binary.LittleEndian.Uint32(data), Precision: aggregate.Precision(data[4] &^ sampledFlag),
				sampled: data[4]&sampledFlag != 0}
			if j.Value, data = ConsumeValue(data[5:]); !yield(j) {
				return
			}
		}
	}
}

// SplitValues yields the id of each journaled value, and the bytes that follow the id. It may panic on other bytes.
func SplitValues(data []byte) iter.Seq2[uint32, []byte] {
	return func(yield func(uint32, []byte) bool) {
		for len(data) > 0 {
			end := len(data) - len(skipValue(data[5:]))
			if !yield(binary.LittleEndian.Uint32(data), data[4:end]) {
				return
			}
			data = data[end:]
		}
	}
}

// skipValue is [ConsumeValue] without the value, which most types need not allocate.
func skipValue(data []byte) (rest []byte) {
	switch data[0] {
	case intTag, timeTag:
		_, n := binary.Varint(data[1:])
		return data[1+n:]
	case doubleTag:
		return data[9:]
	}
	_, rest = ConsumeValue(data)
	return rest
}

// IncompleteValues returns the ids of the journaled values that are incomplete.
func IncompleteValues(data []byte) (ids []uint32) {
	for id, value := range SplitValues(data) {
		if aggregate.Precision(value[0]&^sampledFlag) == aggregate.Incomplete {
			ids = append(ids, id)
		}
	}
	return ids
}

// WithoutValues returns a copy of journaled values that lacks the columns with some ids.
func WithoutValues(data []byte, ids []uint32) []byte {
	kept := make([]byte, 0, len(data))
	for id, value := range SplitValues(data) {
		if !slices.Contains(ids, id) {
			kept = append(binary.LittleEndian.AppendUint32(kept, id), value...)
		}
	}
	return kept
}

// SetJournaled copies journaled values into a row of all columns, wherever a column has their definition.
func (e *Event) SetJournaled(row Row, precisions []aggregate.Precision, values []byte) {
	for j := range DecodeValues(values) {
		for i := e.ColumnByID(j.ID); i >= 0; i = e.Columns[i].twin {
			row[i], precisions[i] = j.Value, j.Precision
		}
	}
}

// Example returns the journaled values that trainers sample, as pairs of a column's id and a float32.
func Example(values []byte) (features []byte) {
	for j := range DecodeValues(values) {
		if x := InputOf(j.Value, nil); j.sampled && !math.IsNaN(x) {
			features = appendFeature(features, j.ID, float32(x))
		}
	}
	return features
}

// ExampleReader returns a function that unpacks some columns of an [Example]. A missing one is NaN.
func ExampleReader(columns []uint32) func(features []byte) []float32 {
	indexes := make(map[uint32]int, len(columns))
	missing := make([]float32, len(columns))
	for i, id := range columns {
		indexes[id], missing[i] = i, float32(math.NaN())
	}
	return func(features []byte) []float32 {
		inputs := append([]float32(nil), missing...)
		for ; len(features) >= 8; features = features[8:] {
			if i, ok := indexes[binary.LittleEndian.Uint32(features)]; ok {
				inputs[i] = math.Float32frombits(binary.LittleEndian.Uint32(features[4:]))
			}
		}
		return inputs
	}
}

// EraseValues returns journaled values without the texts that a function selects by their column's id. A list loses
// such an element, and any other value becomes null.
func EraseValues(data []byte, erases func(column uint32, text string) bool) (edited []byte) {
	for len(data) > 0 {
		head := data[:5]
		var value any
		value, data = ConsumeValue(data[5:])
		value = eraseValue(value, func(text string) bool { return erases(binary.LittleEndian.Uint32(head), text) })
		edited = AppendValue(append(edited, head...), value)
	}
	return edited
}

func eraseValue(value any, erases func(string) bool) any {
	switch v := value.(type) {
	case string:
		if erases(v) {
			return nil
		}
	case []any:
		var kept []any
		for _, element := range v {
			if edited := eraseValue(element, erases); edited != nil || element == nil {
				kept = append(kept, edited)
			}
		}
		return kept
	case map[string]any:
		for name, member := range v {
			v[name] = eraseValue(member, erases)
		}
	}
	return value
}
