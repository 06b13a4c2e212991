package review_test

import (
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains/grainstest"
	"github.com/granary-dev/granary/grains/system/review"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// The labels of two reviewers arrive in the order in which they were applied, and their marks at any point.
func TestConcurrentMarksAgreeWithTheLastLabel(t *testing.T) {
	for _, later := range []int64{5, 6} {
		for i := range 3 * 4 {
			events := []proto.Message{&pb.MarkReview{Time: 5}, &pb.MarkReview{Time: later, Fraud: true}}
			events = slices.Insert(events, i%3, proto.Message(&pb.MarkReview{Time: 5, Reviewer: "ada"}))
			events = slices.Insert(events, i/3, proto.Message(&pb.MarkReview{Time: later, Fraud: true, Reviewer: "bob"}))

			c, grain := grainstest.NewCluster(t, review.Kind.MustDefine()), review.Grain("a")
			for _, e := range append([]proto.Message{&pb.OpenReview{}}, events...) {
				if _, err := c.Publish(grain, grainstest.Event{Message: e}); err != nil {
					t.Fatal(err)
				}
			}
			m := c.State(grain).(*pb.Review).Mark
			if !m.Fraud || m.Reviewer == "ada" || later > 5 && m.Reviewer != "bob" {
				t.Errorf("%v ends with %v", events, m)
			}
		}
	}
}

// A case sends its messages without knowing what a reviewer has done meanwhile.
func TestReopeningKeepsWhatAReviewerHasDone(t *testing.T) {
	for _, m := range []*pb.MarkReview{{Time: 5, Reviewer: "ada"}, {Time: 5, Reviewer: "ada", Dismissed: true}} {
		for i := range 2 {
			if m.Dismissed && i == 1 { // a failed case cannot be dismissed
				continue
			}
			events := []proto.Message{&pb.OpenReview{}, &pb.MarkReview{Failed: true}, &pb.RemoveReview{Reopen: true},
				&pb.OpenReview{}}
			c, grain := grainstest.NewCluster(t, review.Kind.MustDefine()), review.Grain("a")
			for _, e := range slices.Insert(events, 1+i, proto.Message(m)) {
				if _, err := c.Publish(grain, grainstest.Event{Message: e}); err != nil {
					t.Fatal(err)
				}
			}
			if got := c.State(grain).(*pb.Review).Mark; !proto.Equal(got, m) {
				t.Errorf("%v at %d ends with %v", m, 1+i, got)
			}
		}
	}
}

// The gateway may have read the case just before its payment failed.
func TestDismissalOfAFailedCaseIsRejected(t *testing.T) {
	c, grain := grainstest.NewCluster(t, review.Kind.MustDefine()), review.Grain("a")
	opened := &pb.OpenReview{Event: &pb.Open{}}
	dismissal := &pb.MarkReview{Time: 5, Reviewer: "ada", Dismissed: true}
	events := []proto.Message{opened, &pb.MarkReview{Failed: true}, dismissal, &pb.ResolveReview{Mark: dismissal}}
	for i, e := range events {
		_, err := c.Publish(grain, grainstest.Event{Message: e})
		if rejected := err != nil; rejected != (i >= 2) {
			t.Errorf("%v gets %v", e, err)
		}
	}
}
