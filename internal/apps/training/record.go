package training

import (
	"github.com/granary-dev/granary/internal/base/extsort"
	"github.com/granary-dev/granary/internal/kinds/app/plan"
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

// appendValue encodes a value of a plan.Row.
func appendValue(r extsort.Record, value any) extsort.Record { return plan.AppendValue(r, value) }

func nextByte(r *extsort.Record) byte {
	b := (*r)[0]
	*r = (*r)[1:]
	return b
}

func nextValue(r *extsort.Record) (value any) {
	value, *r = plan.ConsumeValue(*r)
	return value
}
