package node

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/granary-dev/granary/client"
	userv1 "github.com/granary-dev/granary/proto/granary/user/v1"
)

// Every node answers a query whose grains are spread over the shards of all nodes.
func TestQueryReadsAcrossNodes(t *testing.T) {
	t.Parallel()
	c := newThree(t, 3, 4)
	c.start(0, 1, 2)
	ctx, cancel := context.WithTimeout(t.Context(), hang)
	defer cancel()
	for i, p := range c.procs {
		conn, err := client.Dial(p.Addr())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		for k := range 3 {
			rating := &userv1.Rated{Product: fmt.Sprint("p", i, k), HalfStars: 10}
			if _, err := client.Ask(ctx, conn, "user/fan", rating, nil); err != nil {
				t.Fatal(err)
			}
		}
		for reply := new(userv1.Recommendations); len(reply.Products) != 3*(i+1); time.Sleep(5 * time.Millisecond) {
			if _, err := client.Query(ctx, conn, "user/new", &userv1.Recommend{}, reply); err != nil {
				t.Fatalf("node %d, after %v: %v", i+1, reply, err)
			}
		}
	}
}
