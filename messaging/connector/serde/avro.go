package serde

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"sync"
	"unicode/utf8"

	"github.com/twmb/avro"
)

var errTooLarge = fmt.Errorf("the JSON form exceeds %d bytes", maxJSONBytes)

// avroDecoder turns the data of one writer schema into JSON. A union becomes the value of its branch.
type avroDecoder struct {
	schema *avro.Schema
	// bare is set for the schema "bytes", whose values Confluent's serializer writes without their length.
	bare bool

	mu sync.Mutex
	// budget counts down a lower bound of the result's size, because a few bytes can expand without limit.
	budget int
}

// newAvroDecoder takes a schema after those that it refers to.
func newAvroDecoder(texts []string) (_ *avroDecoder, err error) {
	var cache avro.SchemaCache
	d := &avroDecoder{}
	options := []avro.SchemaOpt{avro.WithLaxNames(nil)}
	// Only naming a type turns off the library's own logical types. "" matches the rest.
	for _, name := range []string{"int", "long", "bytes", "fixed", ""} {
		options = append(options, avro.CustomType{AvroType: name, Decode: d.convert})
	}
	for _, text := range texts {
		if d.schema, err = cache.Parse(text, options...); err != nil {
			return nil, err
		}
	}
	d.bare = d.schema.Root().Type == "bytes"
	return d, nil
}

func (d *avroDecoder) decode(data []byte) ([]byte, error) {
	if d.bare {
		data = append(binary.AppendVarint(nil, int64(len(data))), data...)
	}
	var value any
	d.mu.Lock()
	d.budget = maxJSONBytes
	rest, err := d.schema.Decode(data, &value)
	d.mu.Unlock()
	if err != nil {
		return nil, err
	}
	if len(rest) > 0 {
		return nil, fmt.Errorf("%d bytes follow the Avro value, so the schema is not the writer's", len(rest))
	}
	return marshal(value)
}

// convert is called for every value, after those that it contains.
func (d *avroDecoder) convert(value any, node *avro.SchemaNode) (any, error) {
	if d.budget--; d.budget < 0 {
		return nil, errTooLarge
	}
	connectName, _ := node.Props["connect.name"].(string)
	t := cmp.Or(temporals[node.LogicalType], temporals[connectName])
	switch v := value.(type) {
	case int32:
		if t.unit != 0 {
			return t.format(int64(v)), nil
		}
	case int64:
		if t.unit != 0 {
			return t.format(v), nil
		}
	case float32:
		return finite(v), nil
	case float64:
		return finite(v), nil
	case string:
		d.budget -= len(v)
		return v, checkUTF8(v)
	case []byte:
		d.budget -= len(v)
		return logicalBytes(v, node)
	case map[string]any:
		for name := range v {
			if d.budget -= len(name); !utf8.ValidString(name) {
				return nil, checkUTF8(name)
			}
		}
		unscaled, _ := v["value"].([]byte)
		if scale, ok := v["scale"].(int32); ok && connectName == variableDecimal {
			return decimal(unscaled, int64(scale))
		}
	}
	return value, nil
}

func checkUTF8(text string) error {
	if utf8.ValidString(text) {
		return nil
	}
	return errors.New("a string is not UTF-8")
}

// finite writes the values that JSON lacks as the strings that protobuf's JSON accepts.
func finite[T float32 | float64](v T) any {
	switch f := float64(v); {
	case math.IsNaN(f):
		return "NaN"
	case math.IsInf(f, 1):
		return "Infinity"
	case math.IsInf(f, -1):
		return "-Infinity"
	}
	return v
}

func logicalBytes(b []byte, node *avro.SchemaNode) (any, error) {
	switch {
	case node.LogicalType == "decimal":
		return decimal(b, int64(node.Scale))
	case node.LogicalType == "big-decimal":
		if size, n := binary.Varint(b); n > 0 && size >= 0 && size <= int64(len(b)-n) {
			end := n + int(size)
			if scale, m := binary.Varint(b[end:]); m > 0 && end+m == len(b) {
				return decimal(b[n:end], scale)
			}
		}
		return nil, errors.New("a big-decimal is malformed")
	case node.LogicalType == "uuid" && len(b) == 16:
		return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:]), nil
	case node.LogicalType == "duration" && len(b) == 12:
		part := binary.LittleEndian.Uint32
		return map[string]uint32{"months": part(b), "days": part(b[4:]), "milliseconds": part(b[8:])}, nil
	case b == nil: // not null
		return "", nil
	}
	return b, nil
}
