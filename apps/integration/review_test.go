package integration

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/system/review"
	"github.com/granary-dev/granary/node/backup"
	"github.com/granary-dev/granary/persistence/retention"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	reviewv1 "github.com/granary-dev/granary/proto/granary/review/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/sample"
	"github.com/granary-dev/granary/test/testkit/simtime"
	"github.com/granary-dev/granary/test/testkit/testclient"
)

var decliningSource = strings.Replace(sample.DecidingApp, "card.all > 100", "card.all >= 0", 1)

func (c *cluster) reviews() reviewv1.ReviewServiceClient {
	return reviewv1.NewReviewServiceClient(c.Conn)
}

// awaitQueue waits for the numbers of open and of fraudulent cases, and returns the open ones.
func (c *cluster) awaitQueue(open, frauds int) []*reviewv1.Case {
	c.T.Helper()
	var found [2][]*reviewv1.Case
	testkit.SucceedsSoon(c.T, func() error {
		for i, state := range []reviewv1.State{reviewv1.State_STATE_OPEN, reviewv1.State_STATE_FRAUD} {
			res, err := c.reviews().ListCases(c.T.Context(), &reviewv1.ListCasesRequest{State: state})
			if found[i] = res.GetCases(); err != nil {
				return err
			}
			res, err = c.reviews().ListCases(c.T.Context(), &reviewv1.ListCasesRequest{State: state, Totals: true})
			if err != nil {
				return err
			}
			counted := 0
			for _, total := range res.Totals {
				counted += int(total.Cases)
			}
			if counted != len(found[i]) {
				return fmt.Errorf("the totals of %v have %d cases, want %d", state, counted, len(found[i]))
			}
		}
		if len(found[0]) != open || len(found[1]) != frauds {
			return fmt.Errorf("%d cases are open and %d fraud, want %d and %d", len(found[0]), len(found[1]), open, frauds)
		}
		return nil
	})
	return found[0]
}

func (c *cluster) markFraud(marked *reviewv1.Case) {
	req := &reviewv1.MarkCaseRequest{Name: marked.Name, State: reviewv1.State_STATE_FRAUD}
	c.Retry(codes.OK, func() error { return errorOf(c.reviews().MarkCase(c.T.Context(), req)) })
}

func declinedPayments(n int) (events []string) {
	for i := range n {
		events = append(events, sample.Payment(i, fmt.Sprint(i), "s"))
	}
	return events
}

func TestReviewQueueSurvivesAFailover(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		c.ApplySource("pay", decliningSource)
		c.SendPayments("pay", declinedPayments(10)...)
		first := c.awaitQueue(10, 0)[0]
		c.markFraud(first)
		c.kill(max(1, c.leader(1), c.leader(2))) // the client uses node 0
		c.markFraud(first)                       // a retry
		c.SendPayments("pay", declinedPayments(20)...)
		c.markFraud(c.awaitQueue(19, 1)[0])
		c.awaitQueue(18, 2)
		c.expectPublished(2)
	})
}

func (c *cluster) expectPublished(verdicts int) {
	c.T.Helper()
	if messages, _, _ := c.Tail(app.LabelStream, ""); messages != verdicts {
		c.T.Errorf("%s has %d messages, want %d", app.LabelStream, messages, verdicts)
	}
}

func TestReviewQueueSurvivesASplitAndARestore(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		c.ApplySource("pay", decliningSource)
		c.SendPayments("pay", declinedPayments(20)...)
		c.markFraud(c.awaitQueue(20, 0)[0])
		c.Split(1)
		c.markFraud(c.awaitQueue(19, 1)[0])
		r := testclient.NewRepository(t)
		c.BackUp(r)
		c.dirs[0] = c.Restore(r, backup.RestoreOptions{})
		c.restartAfter(0)
		c.awaitQueue(18, 2)
		c.expectPublished(2)

		c.remove("pay")
		c.awaitGone("pay")
		c.Expect(fmt.Sprint(c.StoredKeys(review.KindName)), "[]")
		c.ApplySource("pay", decliningSource)
		c.awaitQueue(0, 0)
		c.stopAndVerify()
	})
}

func TestReviewsAreErasedAndExpire(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		c.ApplySource("pay", decliningSource)
		c.SendPayments("pay", fmt.Sprintf(`{"id":"x","card":%q,"note":%q}`, erasedKey, erasedText),
			sample.Payment(keptText, "ada", "s"),
			sample.Payment("marked", "bob", "s"))
		for _, open := range c.awaitQueue(3, 0) {
			if open.Id == "x" {
				c.Must(errorOf(c.reviews().MarkCase(t.Context(),
					&reviewv1.MarkCaseRequest{Name: open.Name, State: reviewv1.State_STATE_GENUINE, Note: erasedText})))
			}
		}
		c.expectPublished(1)
		c.compact()
		deletion := &appv1.DeleteEntityRequest{App: "pay", Entity: "card", Key: erasedKey}
		c.Must(errorOf(c.Apps().DeleteEntity(t.Context(), deletion)))
		c.Expect(fmt.Sprint(len(c.StoredKeys(review.KindName))), "2")
		c.compact()
		c.pass(1000 * oneDay)
		c.compact()
		c.ExpectErased(c.dirs[0], ".seg")
		c.expectPublished(0)

		c.awaitQueue(2, 0) // without a policy, a gap in time deletes nothing
		c.Label("marked")
		c.awaitQueue(1, 1)
		limit := func(kind string, ttl time.Duration) {
			c.SetPolicy(&retention.Policy{Kind: kind, IdleTtl: durationpb.New(ttl)})
			c.compact()
		}
		limit(review.KindName, oneDay)
		c.awaitQueue(0, 1)
		c.pass(30 * time.Minute)
		limit(app.CaseKind, time.Minute)
		c.awaitQueue(0, 0)
		c.stopAndVerify()
	})
}
