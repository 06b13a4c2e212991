// Package review is the kind that holds the review queue, with one grain for each decision that was not approved.
//
// A key is SOURCE/TIME/ID/TAGS. It sorts by newest event time, and its tags are hashes of the values that filters
// compare, so a search reads only the states that it is likely to return.
//
// Invariant: an open grain has had only its OpenReview, or at least four events if it is open again after a verdict.
// Most closed ones have had two or three, so a listing skips them by their seq. Moving cases between keys instead would
// cost a deletion for each label.
package review

import (
	"fmt"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/granary-dev/granary/grains"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const (
	// KindName is the name of [Kind].
	KindName = "granary.review"
	// Accounts is the source of the accounts' cases. Any other source is the name of an app.
	Accounts = "_account"
	// OpenSeq is the seq of a case that has never been closed.
	OpenSeq = 1

	// reopenedSeq follows the OpenReview, a verdict, its label and a label that contradicts it.
	reopenedSeq = 4
	maxTime     = 1<<56 - 1
)

// Kind is the declaration of the kind.
var Kind = grains.Kind[*pb.Review]{
	Name: KindName, Version: 3, Doc: "A case of the review queue.", OneEvent: true,
	Streams: []string{LabelStream},
	Handlers: handlers{
		grains.On(open), grains.On(markOrContradict), grains.On(removeOrReopen), grains.On(giveUnchecked), grains.On(give),
	},
	Earlier: []grains.Logic[*pb.Review]{
		{Version: 1, Handlers: handlers{grains.On(open), grains.On(mark), grains.On(remove)}},
		{Version: 2, Handlers: handlers{grains.On(open), grains.On(mark), grains.On(remove), grains.On(resolve)}},
	},
}

type handlers = grains.Handlers[*pb.Review]

// MayBeOpen reports whether a case with a seq can be open.
func MayBeOpen(seq uint64) bool { return seq == OpenSeq || seq >= reopenedSeq }

// Grain returns the grain with a key.
func Grain(key string) string { return KindName + "/" + key }

// Terms is what a case can be found by. In a search, empty values match all.
type Terms struct {
	Outcome, Rule string
	// Keys has the case's id and the keys of its entities.
	Keys []string
}

// Tags returns the texts that the key of a case with these terms contains.
func (t Terms) Tags() (tags []string) {
	add := func(field, value string) {
		if value != "" {
			tags = append(tags, fmt.Sprintf(".%08x", uint32(xxhash.Sum64String(field+value))))
		}
	}
	add("o", t.Outcome)
	add("r", t.Rule)
	for _, key := range t.Keys {
		add("k", key)
	}
	return tags
}

// Turn is a [grains.Turn] or a [grains.Reader].
type Turn interface {
	Key() string
	Seq() uint64
	Now() time.Time
}

// NewKey returns a key that only this turn makes, for a decision with an event time in Unix microseconds.
func NewKey(t Turn, source string, at int64, terms Terms) string {
	id := xxhash.Sum64(fmt.Append(nil, t.Key(), " ", t.Seq(), " ", t.Now().UnixMicro()))
	return fmt.Sprintf("%s/%014x/%016x/%s", source, maxTime-min(max(at, 0), maxTime), id, strings.Join(terms.Tags(), ""))
}

func open(_ *grains.Turn, s *pb.Review, e *pb.OpenReview) error {
	s.Opened = e
	return nil
}

// HasVerdict reports whether a mark, which may be nil, says fraud or genuine.
func HasVerdict(m *pb.MarkReview) bool { return m != nil && !m.Dismissed && !m.Failed }

// overturns reports whether a mark is a dismissal that would hide a verdict or a failure.
func overturns(m, last *pb.MarkReview) bool { return m.Dismissed && last != nil && !last.Dismissed }

// mark keeps the reviewer when a label agrees, because the reviewer's own label may arrive after the mark. At equal
// times only a label changes the value, because marks may arrive in another order than their labels.
func mark(t *grains.Turn, s *pb.Review, e *pb.MarkReview) error {
	switch {
	case s.Opened == nil: // the case has expired
		t.Delete()
	case overturns(e, s.Mark):
		return grains.Reject("the case has a label")
	case s.Mark != nil && e.Failed:
	case !HasVerdict(s.Mark):
		s.Mark, s.Marked = e, t.Now().UnixMicro()
	case e.Time < s.Mark.Time && (e.Replaces == 0 || e.Replaces != s.Mark.Time):
	case e.Time == s.Mark.Time && e.Fraud != s.Mark.Fraud && e.Reviewer != "":
	case e.Fraud == s.Mark.Fraud && e.Reviewer == "":
		s.Mark.Time = e.Time
	default:
		s.Mark, s.Marked = e, t.Now().UnixMicro()
	}
	return nil
}

func remove(t *grains.Turn, s *pb.Review, e *pb.RemoveReview) error {
	if !e.Reopen || s.Mark.GetReviewer() == "" {
		t.Delete()
	}
	return nil
}
