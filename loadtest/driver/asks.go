package driver

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/granary-dev/granary/client"
	"github.com/granary-dev/granary/internal/retry"
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
	probev1 "github.com/granary-dev/granary/proto/granary/probe/v1"
)

// AskOptions say how decisions are asked for beside a load.
type AskOptions struct {
	// Conns to the cluster, at least one.
	Conns []grpc.ClientConnInterface
	// Rate of asks a second.
	Rate float64
	// First is the number of the first account that asks, and Accounts how many do. They should not be those of the load, so
	// that its ledger finds nothing that it does not know.
	First, Accounts int
	// Terminals is the number of merchants.
	Terminals int
	// WarmUp is how long asks are left out of the latency, as in [Options].
	WarmUp time.Duration
	// Plain sends a measurement in place of each Authorize, as a reference for the latency.
	Plain bool
}

// AskReport is what came of asking.
type AskReport struct {
	// Asked and Answered count asks; Failed counts others by what they were told.
	Asked    uint64            `json:"asked"`
	Answered uint64            `json:"answered"`
	Failed   map[string]uint64 `json:"failed,omitempty"`
	// Degraded counts the answers that are degraded decisions.
	Degraded uint64 `json:"degraded"`
	// Latency from the time at which an ask should have been sent to its answer.
	Latency Latency `json:"latency"`
}

// Ask asks accounts to authorize payments.
// It is an open loop: an ask is due whether those before it are answered or not. It ends with ctx, and waits for the
// answers that are due by then.
func Ask(ctx context.Context, o AskOptions) (*AskReport, error) {
	if len(o.Conns) == 0 || o.Rate <= 0 || o.Accounts < 1 || o.Terminals < 1 {
		return nil, errors.New("driver: asks require connections, a rate, accounts and terminals")
	}
	r := &AskReport{Failed: map[string]uint64{}}
	latency := newHistogram()
	var mu sync.Mutex
	var asking sync.WaitGroup
	start, run := time.Now(), rand.Text()[:6] // an account recognizes the ids of an earlier run
	for i := 0; ; i++ {
		due := start.Add(time.Duration(float64(i) / o.Rate * float64(time.Second)))
		if !retry.Sleep(ctx, time.Until(due)) {
			asking.Wait()
			r.Latency = latencyOf(latency)
			return r, nil
		}
		r.Asked++
		asking.Go(func() {
			var d accountv1.Decision
			err := o.ask(context.WithoutCancel(ctx), i, run, &d)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				r.Failed[err.Error()]++
				return
			}
			if r.Answered++; d.Degraded {
				r.Degraded++
			}
			if due.Sub(start) < o.WarmUp {
				return
			}
			record(latency, time.Since(due), 1)
		})
	}
}

func (o *AskOptions) ask(ctx context.Context, i int, run string, d *accountv1.Decision) (err error) {
	conn, key := o.Conns[i%len(o.Conns)], strconv.Itoa(o.First+i%o.Accounts)
	if o.Plain {
		_, err = client.Ask(ctx, conn, "probe/"+key, &probev1.Measured{Amount: 1}, nil)
		return err
	}
	_, err = client.Ask(ctx, conn, "account/"+key, &accountv1.Authorize{
		TransactionId: fmt.Sprintf("ask-%d-%s", i, run), Merchant: strconv.Itoa(i % o.Terminals),
		AmountCents: 1 + int64(i%20_000),
	}, d)
	return err
}
