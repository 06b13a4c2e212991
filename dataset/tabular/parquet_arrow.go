package tabular

import (
	"encoding/base64"
	"encoding/binary"
	"slices"
	"time"

	"github.com/parquet-go/parquet-go/format"
)

// Parquet has no type for durations. Arrow writes them as integers, and their units into a copy of its own schema. That
// is a FlatBuffer, with these numbers from Arrow's Message.fbs and Schema.fbs.
const (
	messageHeader = 2
	schemaFields  = 1
	fieldTypeTag  = 2
	fieldType     = 3
	fieldChildren = 5
	durationUnit  = 0
	durationTag   = 18
)

var arrowTimeUnits = map[int]time.Duration{0: time.Second, 1: time.Millisecond, 2: time.Microsecond, 3: time.Nanosecond}

// flatBuffer reads zeros outside of its bounds. The offset 0 means that a table or field is absent.
type flatBuffer []byte

func (b flatBuffer) number(at, size int) int {
	var padded [4]byte
	if at >= 0 && at <= len(b)-size {
		copy(padded[:size], b[at:])
	}
	return int(int32(binary.LittleEndian.Uint32(padded[:])))
}

func (b flatBuffer) field(table, index int) int {
	offsets := table - b.number(table, 4)
	entry := 4 + 2*index
	if table == 0 || entry >= b.number(offsets, 2) || b.number(offsets+entry, 2) == 0 {
		return 0
	}
	return table + b.number(offsets+entry, 2)
}

// child returns the table or vector that a field points to.
func (b flatBuffer) child(table, index int) int {
	at := b.field(table, index)
	if at == 0 {
		return 0
	}
	return at + b.number(at, 4)
}

// arrowUnits returns the unit of each leaf in the Arrow schema, which is 0 unless it has durations.
func arrowUnits(metadata []format.KeyValue) []time.Duration {
	i := slices.IndexFunc(metadata, func(pair format.KeyValue) bool { return pair.Key == "ARROW:schema" })
	if i < 0 {
		return nil
	}
	data, err := base64.StdEncoding.DecodeString(metadata[i].Value)
	prefix := 4 // the length
	if flatBuffer(data).number(0, 4) == -1 {
		prefix = 8 // and a marker before it
	}
	if err != nil || len(data) < prefix {
		return nil
	}
	s := arrowSchema{flatBuffer: data[prefix:], budget: len(data) / 4}
	s.visit(s.child(s.child(s.number(0, 4), messageHeader), schemaFields), 0)
	return s.units
}

type arrowSchema struct {
	flatBuffer
	units []time.Duration
	// budget limits the fields to visit, because corrupt offsets may form cycles.
	budget int
}

func (s *arrowSchema) visit(fields, depth int) {
	for i := 0; fields != 0 && i < s.number(fields, 4) && s.budget > 0 && depth <= maxSchemaDepth; i++ {
		s.budget--
		at := fields + 4 + 4*i
		field := at + s.number(at, 4)
		if children := s.child(field, fieldChildren); children != 0 && s.number(children, 4) > 0 {
			s.visit(children, depth+1)
		} else {
			s.units = append(s.units, s.unit(field))
		}
	}
}

func (s *arrowSchema) unit(field int) time.Duration {
	if tag := s.field(field, fieldTypeTag); tag == 0 || s.number(tag, 1) != durationTag {
		return 0
	}
	at := s.field(s.child(field, fieldType), durationUnit)
	if at == 0 {
		return time.Millisecond // the default, which is not stored
	}
	return arrowTimeUnits[s.number(at, 2)]
}
