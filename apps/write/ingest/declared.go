package ingest

import (
	"cmp"
	"context"

	"github.com/granary-dev/granary/grains/app/dropped"
	"github.com/granary-dev/granary/grains/app/plan"
)

// storedText returns what the journal gets of a valid JSON object. During a backfill, both versions keep their fields.
func (b *Batch) storedText(json string) string {
	stored, _ := b.filter(json)
	return stored
}

// filter is [Batch.storedText] with the shape of [dropped.Filter].
func (b *Batch) filter(json string) (stored string, shape uint64) {
	if !b.declared.StoreDeclared {
		return json, 0
	}
	return dropped.Filter(json, b.declared, b.routed)
}

// redactFault returns an event's fault without any quotation of undeclared members.
func (b *Batch) redactFault(json string, fault *plan.FieldError) *plan.FieldError {
	if !b.declared.StoreDeclared || fault.Field == "" {
		return fault
	}
	_, redacted := b.declared.Check(b.storedText(json), b.service.Apps.Now())
	return cmp.Or(redacted, fault)
}

// Redact returns what a dead letter may keep of an event, which need not be valid. Without store: all, restricted is
// true, and that is only its declared members.
func (s *Service) Redact(ctx context.Context, name, event, json string) (kept string, restricted bool, _ error) {
	b, err := s.NewBatch(ctx, name, event)
	switch {
	case err != nil:
		return "", false, err
	case !b.declared.StoreDeclared:
		return json, false, nil
	case b.declared.CheckStored(json, b.routed) != nil:
		return "", true, nil
	}
	json, unreadTime := b.withLabelTime(json)
	kept = b.storedText(json)
	_, _, fault := b.check(json)
	_, _, keptFault := b.check(kept)
	if cmp.Or(fault, unreadTime) != nil && keptFault == nil {
		return "", true, nil // sent again, {"id": 7, "fraud": false} without its last member would be a true label
	}
	return kept, true, nil
}
