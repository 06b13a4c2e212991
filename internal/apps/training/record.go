package training

import (
	"math"
	"time"

	"github.com/granary-dev/granary/internal/base/extsort"
)

// sorter accounts for the temporary space of an [extsort.Sorter].
type sorter struct {
	extsort.Sorter
	reserve  func(bytes int64) error // may be nil
	reserved int64
}

func (s *sorter) add(record []byte) error {
	if s.reserve != nil {
		const lengthBytes = 3
		size := int64(len(record) + lengthBytes)
		if err := s.reserve(size); err != nil {
			return err
		}
		s.reserved += size
	}
	return s.Add(record)
}

func (s *sorter) close() {
	if s.Close(); s.reserved > 0 {
		_ = s.reserve(-s.reserved) // a release cannot fail
		s.reserved = 0
	}
}

// A value in a record starts with its type.
const (
	nullTag byte = iota
	stringTag
	intTag
	doubleTag
	boolTag
	timeTag
	listTag
)

// appendValue encodes a value of a plan.Row.
func appendValue(r extsort.Record, value any) extsort.Record {
	switch v := value.(type) {
	case string:
		return append(r, stringTag).Text(v)
	case int64:
		return append(r, intTag).Int(v)
	case float64:
		return append(r, doubleTag).Int(int64(math.Float64bits(v)))
	case bool:
		return append(r, boolTag).Bool(v)
	case time.Time:
		return append(r, timeTag).Int(v.UnixMicro())
	case []any:
		r = append(r, listTag).Int(int64(len(v)))
		for _, element := range v {
			r = appendValue(r, element)
		}
		return r
	}
	return append(r, nullTag)
}

func nextByte(r *extsort.Record) byte {
	b := (*r)[0]
	*r = (*r)[1:]
	return b
}

func nextValue(r *extsort.Record) any {
	switch nextByte(r) {
	case stringTag:
		return r.NextText()
	case intTag:
		return r.NextInt()
	case doubleTag:
		return math.Float64frombits(uint64(r.NextInt()))
	case boolTag:
		return r.NextBool()
	case timeTag:
		return time.UnixMicro(r.NextInt()).UTC()
	case listTag:
		list := make([]any, r.NextInt())
		for i := range list {
			list[i] = nextValue(r)
		}
		return list
	}
	return nil
}
