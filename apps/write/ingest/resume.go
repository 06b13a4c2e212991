package ingest

import (
	"cmp"
	"context"
	"slices"

	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/plan"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// A run that was cut off has stored some events before earlier ones. Live decisions look ahead, so the repetition takes
// those events out of the copies on which it prefetches, and adds each again at its position.

// hiddenSamples is what a key has from a stored step.
type hiddenSamples struct {
	position int
	at       int64
	samples  []byte
}

// findKnown returns all remaining steps whose ids are taken, if one of some suspects is among them.
func (s *schedule) findKnown(ctx context.Context, suspects []*step) (all []*step, _ error) {
	known, err := s.knownAmong(ctx, suspects)
	remaining := len(s.segment) + len(s.rest)
	if len(known) == 0 || len(suspects) == remaining {
		return known, err
	}
	for steps := range slices.Chunk(slices.Concat(s.segment, s.rest), registry.MaxEvents) {
		known, err = s.knownAmong(ctx, steps)
		if err != nil {
			return nil, err
		}
		all = append(all, known...)
	}
	return all, nil
}

func (s *schedule) knownAmong(ctx context.Context, steps []*step) ([]*step, error) {
	return known(ctx, s.service, steps, func(e *step) eventID { return idOf(*e.event()) })
}

// hideStored takes the stored steps once they have their results.
func (s *schedule) hideStored(ctx context.Context) error {
	stored := s.stored
	s.stored = nil
	if s.origin != fromFeed || len(stored) == 0 || len(s.segment)+len(s.rest) == 0 {
		return nil
	}
	first := slices.Concat(s.segment, s.rest)[0]
	for _, e := range stored {
		if !e.result().Duplicate || e.position < first.position && e.time() != first.time() {
			continue
		}
		record, _, err := e.batch.storedEvent(ctx, *e.event(), e.result().Seq)
		if s.isOutage(ctx, err) {
			return err
		}
		if record != nil && record.Delivery == e.message().Delivery { // any other message came before this run
			s.hide(e, record.Read(s.loaded.App))
		}
	}
	for key, all := range s.hidden {
		slices.SortStableFunc(all, func(a, b hiddenSamples) int { return cmp.Compare(a.position, b.position) })
		if s.options.forced != nil {
			s.options.forced[key] = true
		}
	}
	return nil
}

func (s *schedule) hide(e *step, stored plan.Stored) {
	for _, part := range append([]plan.Stored{stored}, stored.Lines()...) {
		for _, d := range part.Deliveries(0) {
			s.hidden[d.Key] = append(s.hidden[d.Key], hiddenSamples{e.position, e.time(), d.Update.Samples})
		}
	}
}

// timeline collects the samples that bring a copy of a key's state to each of its accesses.
type timeline struct {
	samples [][]byte
	hidden  []hiddenSamples
}

// timelineFrom also takes out the ties that directly precede the access, because they have arrived in any order.
func (s *schedule) timelineFrom(first *access) *timeline {
	t := &timeline{}
	for _, h := range s.hidden[first.key] {
		tied := h.at == first.at && h.position >= s.reached[first.key]
		if h.position > first.step.position || tied {
			t.samples = append(t.samples, aggregate.Removals(&pb.Update{Samples: h.samples}))
			t.hidden = append(t.hidden, h)
		}
	}
	return t
}

// advance adds the hidden samples that precede an access.
func (t *timeline) advance(to *access) {
	for ; len(t.hidden) > 0 && t.hidden[0].position < to.step.position; t.hidden = t.hidden[1:] {
		t.samples = append(t.samples, t.hidden[0].samples)
	}
}

// noteReached takes a wave of new events.
func (s *schedule) noteReached(steps []*step) {
	for a := range accessesOf(steps) {
		if s.hidden[a.key] != nil {
			s.reached[a.key] = max(s.reached[a.key], a.step.position)
		}
	}
}
