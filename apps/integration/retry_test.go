package integration

import (
	"fmt"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/test/testkit/sample"
	"github.com/granary-dev/granary/test/testkit/simtime"
)

func TestReorderedRetriesAcrossNodesSplitsAndSealing(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		c.ApplySource("pay", sample.DecidingApp)
		var events, retries []string
		for i := range 16 {
			events = append(events, fmt.Sprintf(`{"id":"%d","card":"%[1]d","shop":"s"}`, i))
			retries = append(retries, fmt.Sprintf(`{"shop": "s", "card": %d, "id": %[1]d}`, i))
		}
		first := c.SendPayments("pay", events...)
		expectRetries := func(step string) {
			t.Helper()
			res := c.SendPayments("pay", retries...)
			if len(res.Duplicates) != len(events) {
				t.Fatalf("%s: got the conflicts %v and %d new events", step, res.Conflicts, res.Accepted)
			}
			for i, d := range res.Decisions {
				if !proto.Equal(d, first.Decisions[i]) {
					t.Errorf("%s: got %v, want %v", step, d, first.Decisions[i])
				}
			}
		}
		expectRetries("at once")
		c.Split(1)
		expectRetries("after a split")
		c.compact()
		expectRetries("after sealing")
		c.restartAfter(30 * 24 * time.Hour)
		c.SendPayments("pay", `{"id":"new","card":"1","shop":"s"}`)
		c.compact()
		expectRetries("after a month")

		// The original is erased, and another event has its seq.
		c.deleteCard("0")
		c.SendPayments("pay", `{"id":"other","card":"0","shop":"s"}`)
		if res := c.SendPayments("pay", retries[0]); res.Accepted != 0 {
			t.Errorf("a retry has brought back a deleted event: %v", res)
		}
		c.stopAndVerify()
	})
}
