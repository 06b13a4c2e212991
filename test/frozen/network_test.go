package frozen

import (
	"context"
	"net"

	"github.com/granary-dev/granary/internal/network"
	"github.com/granary-dev/granary/test/testkit/simnet"
)

// The nodes of the working tree use a network in memory. Time can thus be simulated, and the addresses that a frozen
// cluster remembers reach no socket.
func init() { simnet.DisableSockets() }

// newAddress returns an address that no other node has, and no frozen node had.
func newAddress() string { return simnet.NewHost() + ":1" }

func listen(address string) net.Listener {
	l, err := network.Listen(context.Background(), address)
	if err != nil {
		panic(err) // the address is new
	}
	return l
}

func dial(ctx context.Context, address string) (net.Conn, error) { return network.Dial(ctx, address) }
