package fleet

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"sync/atomic"
)

// These ports are above Linux's ephemeral range, so no outgoing connection takes one while its node is down.
const firstPort, portCount = 61000, 65536 - 61000

var (
	portOffset = rand.Uint32N(portCount) // keeps processes apart
	portsTried atomic.Uint32             // keeps the fleets of one process apart
)

// freePorts returns loopback addresses that are free for TCP and UDP.
func freePorts(ctx context.Context, n int) (all []string, err error) {
	for range portCount {
		if len(all) == n {
			return all, nil
		}
		address := fmt.Sprint("127.0.0.1:", firstPort+(portOffset+portsTried.Add(1))%portCount)
		if err = probePort(ctx, address); err == nil {
			all = append(all, address)
		}
	}
	return nil, errors.Join(fmt.Errorf("cannot find %d free ports from %d on", n, firstPort), err)
}

func probePort(ctx context.Context, address string) error {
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
