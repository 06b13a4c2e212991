package driver

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strconv"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"github.com/granary-dev/granary/client"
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
	// Asked and Answered count asks; Failed counts others by "CODE REASON".
	Asked    uint64            `json:"asked"`
	Answered uint64            `json:"answered"`
	Failed   map[string]uint64 `json:"failed,omitempty"`
	// Degraded counts the answers that are degraded decisions.
	Degraded uint64 `json:"degraded"`
	// Latency from the time at which an ask should have been sent to its answer.
	Latency Latency `json:"latency"`
}

// maxAsks bounds the asks in flight. Further ones wait, which counts as latency.
const maxAsks = 100_000

// Ask asks accounts to authorize payments, in an open loop. It ends with ctx, and then waits for the answers.
func Ask(ctx context.Context, o AskOptions) (*AskReport, error) {
	if o.Rate <= 0 || o.Accounts < 1 || o.Terminals < 1 {
		return nil, errors.New("asks require a rate, accounts and terminals")
	}
	var degraded atomic.Uint64
	run := rand.Text()[:6] // an account recognizes the ids of an earlier run
	call := func(ctx context.Context, conn grpc.ClientConnInterface, i int) (bool, error) {
		var d accountv1.Decision
		err := o.ask(ctx, conn, i, run, &d)
		if d.Degraded {
			degraded.Add(1)
		}
		return false, err
	}
	r, err := Run(ctx, Feed[int]{Next: Sequence(0), Call: call},
		Options{Conns: o.Conns, Rate: o.Rate, WarmUp: o.WarmUp, Callers: maxAsks}, nil)
	if r == nil {
		return nil, err
	}
	return &AskReport{r.Sent, r.Acknowledged, r.Refusals, degraded.Load(), r.Latency}, nil
}

func (o *AskOptions) ask(ctx context.Context, conn grpc.ClientConnInterface, i int, run string, d *accountv1.Decision,
) (err error) {
	key := strconv.Itoa(o.First + i%o.Accounts)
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
