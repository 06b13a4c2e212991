package actors

import (
	"slices"
	"strconv"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/entry"
)

// readLetter reads a dead letter, also a resolved one below the floor. A settlement never waits for the archive.
func (s *Shard) readLetter(r *Read) error {
	l := r.DeadLetter
	switch err := s.letterInLog(l); {
	case !archived(err):
		r.archive = nil
		return err
	case r.settle != nil:
		return failf(NotOpen, "%s/%s #%d is not an open dead letter: it is already resolved, or never was one",
			l.Kind, l.Key, l.Seq)
	}
	if l.history == nil {
		l.history = &History{Kind: &grains.Definition{Name: l.Kind}, Key: l.Key, From: l.Seq, Limit: searched}
	}
	page := Read{History: l.history, archive: r.archive}
	err := s.readHistory(&page)
	if r.archive, r.Oldest = page.archive, page.Oldest; err != nil || r.NeedsArchive() {
		return err
	}
	return l.fromHistory(l.history)
}

// fromHistory fills in a resolved dead letter from a page of history that starts with it.
func (l *DeadLetter) fromHistory(h *History) error {
	if len(h.Records) == 0 || h.Records[0].Seq != l.Seq || h.Records[0].Type != entry.DeadLetter {
		return failf(NotFound, "%s/%s #%d is not a dead letter", l.Kind, l.Key, l.Seq)
	}
	if l.Record, l.Lineage = h.Records[0], h.Lineage; !h.More {
		l.Settled = dropped
	}
	seq := strconv.FormatUint(l.Seq, 10)
	marksRetry := func(a entry.Attribute) bool { return string(a.Name) == RetryHeader && string(a.Value) == seq }
	for i := range h.Records {
		if r := &h.Records[i]; slices.ContainsFunc(r.Headers, marksRetry) {
			l.Settled, l.RetriedAs, l.Became = retried, r.Seq, r.Type
		}
	}
	return nil
}
