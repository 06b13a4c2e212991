package pbwire

import (
	"errors"
	"fmt"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// ErrTooDeep is the error of [CountValues] for a message with too many levels.
var ErrTooDeep = errors.New("nested too deeply")

// CountValues returns the number of list elements and map entries at all levels of a message, without allocating.
// A packed list counts as one, because it grows at most eightfold. Malformed data is an error, because a generated
// decoder may read more of it.
func CountValues(d protoreflect.MessageDescriptor, data []byte, levels int) (count int, _ error) {
	if levels == 0 {
		return 0, ErrTooDeep
	}
	for fields := d.Fields(); len(data) > 0; {
		number, typ, tagSize := protowire.ConsumeTag(data)
		if tagSize < 0 {
			return 0, protowire.ParseError(tagSize)
		}
		data = data[tagSize:]
		size := protowire.ConsumeFieldValue(number, typ, data)
		if size < 0 {
			return 0, protowire.ParseError(size)
		}
		if f := fields.ByNumber(number); f != nil {
			n, err := countInField(f, typ, data[:size], levels)
			if err != nil {
				return 0, err
			}
			count += n
		}
		data = data[size:]
	}
	return count, nil
}

func countInField(f protoreflect.FieldDescriptor, typ protowire.Type, value []byte, levels int) (count int, err error) {
	kind := f.Kind()
	delimited := kind == protoreflect.MessageKind || kind == protoreflect.StringKind || kind == protoreflect.BytesKind
	if delimited && typ != protowire.BytesType {
		return 0, fmt.Errorf("field %d has the wrong wire type", f.Number())
	}
	if kind == protoreflect.MessageKind {
		inner, _ := protowire.ConsumeBytes(value)
		count, err = CountValues(f.Message(), inner, levels-1)
	}
	if f.Cardinality() == protoreflect.Repeated {
		count++
	}
	return count, err
}
