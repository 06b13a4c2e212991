package training

import (
	"context"
	"slices"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/internal/extsort"
	"github.com/granary-dev/granary/internal/pace"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

func (q Query) newSorter(ctx context.Context) *extsort.Sorter {
	s := &extsort.Sorter{Space: extsort.Space{Reserve: q.Reserve}}
	s.Work.Yield = func() { pace.Yield(ctx) }
	return s
}

func appendJudgment(r extsort.Record, j *pb.Judgment) extsort.Record {
	size := j.SizeVT()
	r = slices.Grow(r.Int(int64(size)), size)
	r = r[:len(r)+size]
	_, _ = j.MarshalToSizedBufferVT(r) // it fills the end, and cannot fail
	return r
}

func nextJudgment(r *extsort.Record) (*pb.Judgment, error) {
	size := r.NextInt()
	if size == 0 {
		return nil, nil
	}
	j, data := &pb.Judgment{}, (*r)[:size]
	*r = (*r)[size:]
	return j, j.UnmarshalVT(data)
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
