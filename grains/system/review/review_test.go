package review_test

import (
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains/grainstest"
	"github.com/granary-dev/granary/grains/system/review"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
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

func publish(t *testing.T, c *grainstest.Cluster, events ...proto.Message) *pb.Review {
	t.Helper()
	for _, e := range events {
		if _, err := c.Publish(review.Grain("a"), grainstest.Event{Message: e}); err != nil {
			t.Fatal(err)
		}
	}
	return c.State(review.Grain("a")).(*pb.Review)
}

func verdict(reviewer string, time int64, fraud bool) *pb.GiveVerdict {
	return &pb.GiveVerdict{Verdict: &pb.ResolveReview{Mark: &pb.MarkReview{Reviewer: reviewer, Time: time, Fraud: fraud}}}
}

func openEvent() *pb.OpenReview {
	return &pb.OpenReview{Event: &pb.Open{Event: &pb.Event{}, Judgment: &pb.Judgment{Decision: &appv1.Decision{}}}}
}

// Both gateways have read the case while it was open.
func TestVerdictOnAnEarlierRevisionIsRejected(t *testing.T) {
	c := grainstest.NewCluster(t, review.Kind.MustDefine())
	first, retry, second := verdict("ada", 5, true), verdict("ada", 6, true), verdict("bob", 7, false)
	first.Seen, retry.Seen, second.Seen = new(int64(0)), new(int64(0)), new(int64(0))
	publish(t, c, openEvent(), first, retry)
	_, err := c.Publish(review.Grain("a"), grainstest.Event{Message: second})
	if s := publish(t, c); err == nil || s.Mark.Reviewer != "ada" || len(s.History) != 1 {
		t.Errorf("the second verdict gets %v, and leaves %v", err, s)
	}
}

func TestOnlyAnUnknownLabelContradictsAVerdict(t *testing.T) {
	c := grainstest.NewCluster(t, review.Kind.MustDefine())
	overruled, ofAda := &pb.MarkReview{Time: 2, Fraud: true}, &pb.MarkReview{Time: 5, Fraud: true}
	s := publish(t, c, openEvent(), overruled, verdict("ada", 5, true), verdict("bob", 6, false), ofAda, overruled,
		&pb.MarkReview{Time: 2, Fraud: true, Late: true}, &pb.MarkReview{Time: 3, Late: true})
	if review.IsOpen(s) {
		t.Fatalf("the case is open again: %v", s)
	}
	if s = publish(t, c, &pb.MarkReview{Time: 4, Fraud: true}, &pb.MarkReview{Time: 6}); !review.IsOpen(s) {
		t.Fatalf("the case is still closed: %v", s)
	}
	if s = publish(t, c, &pb.MarkReview{Time: 7, Fraud: true}); review.IsOpen(s) {
		t.Errorf("a later label has left the case open: %v", s)
	}
}

func TestLabelsDoNotDisplaceVerdicts(t *testing.T) {
	c := grainstest.NewCluster(t, review.Kind.MustDefine())
	s := publish(t, c, openEvent(), verdict("ada", 5, true))
	for i := range int64(300) {
		s = publish(t, c, &pb.MarkReview{Time: 10 + i})
	}
	if verdicts := review.Verdicts(s); len(verdicts) != 1 || len(s.History) != 100 {
		t.Errorf("the case has %d marks, with the verdicts %v", len(s.History), verdicts)
	}
}
