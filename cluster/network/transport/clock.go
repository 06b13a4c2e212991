package transport

import (
	"context"
	"time"

	"github.com/granary-dev/granary/internal/clusterclock"
	peerv1 "github.com/granary-dev/granary/proto/granary/peer/v1"
)

// peerClock is a reading of a peer's clock, accurate to half the round trip.
type peerClock struct {
	clusterclock.Reading
	rtt      time.Duration
	outvoted bool
}

func readClock(ctx context.Context, client peerv1.PeerServiceClient) (peerClock, error) {
	start := time.Now()
	answer, err := client.Ping(ctx, &peerv1.PingRequest{})
	rtt := time.Since(start)
	reading := clusterclock.Read(time.Unix(0, answer.GetUnixNanos()).Add(rtt / 2))
	return peerClock{Reading: reading, rtt: rtt, outvoted: answer.GetOutvoted()}, err
}

// Ping measures the round trip and the clock offset of the node at an address, which need not be a member yet.
func (t *Transport) Ping(ctx context.Context, addr string) (Status, error) {
	conn, err := t.dial(addr)
	if err != nil {
		return Status{}, err
	}
	defer conn.Close()
	clock, err := readClock(ctx, peerv1.NewPeerServiceClient(conn))
	if err != nil {
		return Status{}, refusalOf(ctx, err)
	}
	return Status{Out: true, Addr: addr, RTT: clock.rtt, Offset: clock.Now().Sub(t.now()), Outvoted: clock.outvoted}, nil
}
