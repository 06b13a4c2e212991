package app_test

import (
	"fmt"
	"math/rand/v2"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/granary-dev/granary/cluster/node"
	"github.com/granary-dev/granary/internal/testkit/testapp"
	"github.com/granary-dev/granary/internal/testkit/testnode"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

func exampleApp(b *testing.B) *testapp.Client {
	source, err := os.ReadFile("../../../examples/apps/payments/app.yaml")
	if err != nil {
		b.Fatal(err)
	}
	options := node.Options{DataDir: b.TempDir(), Catalog: testapp.Catalog(), Shards: 8}
	c := testapp.New(b, testnode.Serve(b, node.ProcessOptions{Options: options}).Conn)
	c.Apply(string(source))
	return c
}

func examplePayments(first int64, n int) (events []string) {
	r := rand.New(rand.NewPCG(uint64(first), 0))
	for i := range int64(n) {
		card := r.IntN(10_000)
		events = append(events, fmt.Sprintf(
			`{"id":"p%d","at":%q,"card":"c%d","merchant":"m%d","device":"d%d","cents":%d,"country":"NO",`+
				`"declined":false}`, first+i,
			noon.Add(time.Duration(first+i)*time.Second).Format(time.RFC3339), card, card%300, card/2, r.IntN(900)))
	}
	return events
}

// BenchmarkSendEvents measures one event, sent in batches of 1,000.
func BenchmarkSendEvents(b *testing.B) {
	c, next := exampleApp(b), atomic.Int64{}
	b.ReportAllocs()
	b.SetParallelism(2)
	b.ResetTimer()
	b.RunParallel(func(pb *testing.PB) {
		for n := 0; pb.Next(); n++ {
			if n%1000 > 0 {
				continue
			}
			req := &appv1.SendEventsRequest{App: c.App, Event: "payment", Events: examplePayments(next.Add(1000), 1000)}
			if _, err := c.SendEvents(b.Context(), req); err != nil {
				b.Error(err)
			}
		}
	})
}
