package apps_test

import (
	"testing"

	"github.com/granary-dev/granary/grains/app"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

func TestBackfillOutlastsAnUnreadableEvent(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 1, labelled(""))
		r.send(saleOf(1, "ada", "x", 1))
		r.report(1)
		first := &pb.Case{}
		r.must(r.Grains.Get(t.Context(), app.CaseGrain("a/sale/1"), first))
		// An owner without a key can never be read, like a record in a lost segment.
		stuck := &pb.Case{Opened: &pb.Open{Seq: 1}, Verdicts: first.Verdicts}
		stuck.Verdicts[0].Applied = nil
		r.must(r.Grains.Ask(t.Context(), app.CaseGrain("a/sale/stuck"), stuck, nil))

		r.apply(labelled(`small: {count: fraud, where: cents < 5}, `))
		r.fill(nil)
		r.want("small", int64(1), "x")
		r.must(r.Grains.Get(t.Context(), app.CaseGrain("a/sale/stuck"), stuck))
		if stuck.FetchReminder == 0 || len(stuck.Verdicts[0].Waiting) != 1 {
			t.Errorf("the case has given up its label: %v", stuck)
		}
	})
}
