package main

import (
	"context"
	"fmt"
	"sync/atomic"

	"google.golang.org/grpc"

	"github.com/granary-dev/granary/loadtest/driver"
)

// asker sends Authorize calls at a fixed rate to all nodes. A refused call is repeated, and its latency counts from the
// time at which the first attempt was due.
type asker struct {
	options driver.AskOptions
	conns   []*grpc.ClientConn
	result  result // of the last run
}

func (s *granaryServer) newAsker() (*asker, error) {
	// The accounts are not those of the lanes, which the recount checks.
	a := &asker{options: driver.AskOptions{
		Rate: s.v.asks, First: s.v.keys, Accounts: s.v.keys, Terminals: terminals, Plain: !s.v.cards,
	}}
	for _, address := range s.addresses {
		conn, err := dialStock(address) // the Go client's retries would hide refusals
		if err != nil {
			return nil, err
		}
		s.host.closeLater(conn)
		a.conns = append(a.conns, conn)
	}
	return a, nil
}

// run asks until sending ends, and waits for the answers until ctx ends.
func (a *asker) run(ctx, sending context.Context) error {
	var refusals atomic.Int64
	options := a.options
	for _, conn := range a.conns {
		options.Conns = append(options.Conns, countingConn{conn, ctx, &refusals})
	}
	report, err := driver.Ask(sending, options)
	if err != nil {
		return err
	}
	if len(report.Failed) > 0 {
		return fmt.Errorf("calls of Authorize failed: %v", report.Failed)
	}
	a.result = result{askP50: report.Latency.P50, askP99: report.Latency.P99, refused: float64(refusals.Load())}
	return nil
}

// countingConn counts failed calls, and ends calls with its own context.
type countingConn struct {
	grpc.ClientConnInterface
	ctx      context.Context
	failures *atomic.Int64
}

func (c countingConn) Invoke(_ context.Context, method string, request, response any, opts ...grpc.CallOption) error {
	err := c.ClientConnInterface.Invoke(c.ctx, method, request, response, opts...)
	if err != nil {
		c.failures.Add(1)
	}
	return err
}
