// Package freeport finds loopback ports for servers that start later, or restart on the same address. A port from
// listening on ":0" does not suit them: once it is closed, the next listener or outgoing connection may get it.
package freeport

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
)

// These ports are above Linux's ephemeral range. They come in pairs: a socket on the second claims the first.
const firstPort, pairs = 61000, (65536 - 61000) / 2

var (
	mu   sync.Mutex
	next = rand.IntN(pairs)
	// claims keeps other processes away from the latest ports, also while their servers are down.
	claims [128]net.PacketConn
	oldest int
)

// Addresses returns n different loopback addresses that are free for TCP and UDP.
func Addresses(ctx context.Context, n int) (all []string, err error) {
	mu.Lock()
	defer mu.Unlock()
	for tries := 0; len(all) < n; tries++ {
		if tries == pairs {
			return nil, errors.Join(fmt.Errorf("cannot find %d free ports from %d on", n, firstPort), err)
		}
		next = (next + 1) % pairs
		if err = claim(ctx, firstPort+2*next); err == nil {
			all = append(all, address(firstPort+2*next))
		}
	}
	return all, nil
}

func address(port int) string { return fmt.Sprint("127.0.0.1:", port) }

func claim(ctx context.Context, port int) error {
	var lc net.ListenConfig
	lock, err := lc.ListenPacket(ctx, "udp", address(port+1))
	if err != nil {
		return err
	}
	if err := probe(ctx, address(port)); err != nil {
		return errors.Join(err, lock.Close())
	}
	expired := claims[oldest]
	if claims[oldest], oldest = lock, (oldest+1)%len(claims); expired != nil {
		return expired.Close()
	}
	return nil
}

func probe(ctx context.Context, address string) error {
	var lc net.ListenConfig
	tcp, err := lc.Listen(ctx, "tcp", address)
	if err != nil {
		return err
	}
	udp, err := lc.ListenPacket(ctx, "udp", address)
	if err == nil {
		err = udp.Close()
	}
	return errors.Join(err, tcp.Close())
}
