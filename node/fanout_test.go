package node

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/client"
	productv1 "github.com/granary-dev/granary/proto/granary/product/v1"
	userv1 "github.com/granary-dev/granary/proto/granary/user/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/simtime"
	"github.com/granary-dev/granary/test/testkit/testclient"
)

// Every node answers a query whose grains are spread over the shards of all nodes.
func TestQueryReadsAcrossNodes(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newThree(t, 3, 4)
		c.start(0, 1, 2)
		ctx, cancel := context.WithTimeout(t.Context(), hang)
		defer cancel()
		for i, p := range c.procs {
			conn, err := testclient.Dial(p.Addr())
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
	})
}

// No node answers from a state that it cached before an acknowledged change, whichever node took the change.
func TestQueriesSeeAcknowledgedChanges(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newThree(t, 3, 4)
		c.start(0, 1, 2)
		c.settled(3)
		ctx, cancel := context.WithTimeout(t.Context(), hang)
		defer cancel()
		var conns []*grpc.ClientConn
		for _, p := range c.procs {
			conn, err := testclient.Dial(p.Addr())
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = conn.Close() })
			conns = append(conns, conn)
		}
		ask := func(grain string, event proto.Message) {
			t.Helper()
			if _, err := client.Ask(ctx, conns[0], grain, event, nil); err != nil {
				t.Fatal(err)
			}
		}
		list := func(conn *grpc.ClientConn) (products []string) {
			t.Helper()
			var reply userv1.Recommendations
			if _, err := client.Query(ctx, conn, "user/new", &userv1.Recommend{}, &reply); err != nil {
				t.Fatal(err)
			}
			for _, r := range reply.Products {
				products = append(products, r.Product)
			}
			slices.Sort(products)
			return products
		}
		expect := func(after string, want ...string) {
			t.Helper()
			for i, conn := range slices.Repeat(conns, 2) {
				if got := list(conn); !slices.Equal(got, want) {
					t.Fatalf("after %s, query %d: got %v, want %v", after, i, got, want)
				}
			}
		}
		for _, product := range []string{"a", "b", "c"} {
			ask("user/fan", &userv1.Rated{Product: product, HalfStars: 10})
		}
		testkit.Eventually(t, "the list has three products", func() bool { return len(list(conns[0])) >= 3 })
		ask("user/new", &userv1.Hidden{Product: "a"})
		expect("the user hid a", "b", "c")
		_, err := granaryv1.NewRetentionServiceClient(conns[1]).DeleteGrain(ctx,
			&granaryv1.DeleteGrainRequest{Grain: "user/new"})
		if err != nil {
			t.Fatal(err)
		}
		ask("user/new", &userv1.Hidden{Product: "b"})
		expect("a new user of the same name hid b", "a", "c")
		ask("product/c", &productv1.Hidden{})
		expect("c was hidden", "a")
		c.kill(2)
		conns = conns[:2]
		expect("a failover", "a")
		ask("product/a", &productv1.Hidden{})
		expect("a was hidden")
	})
}
