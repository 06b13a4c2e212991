package crowd

import (
	"fmt"

	"google.golang.org/grpc"
	"google.golang.org/grpc/resolver"
	"google.golang.org/grpc/resolver/manual"

	"github.com/granary-dev/granary/client"
)

// Dial makes a connection for a crowd: one that repeats no call by itself, and is back soon after the node is.
func Dial(target string, options ...grpc.DialOption) (*grpc.ClientConn, error) {
	return client.Dial(target, append([]grpc.DialOption{grpc.WithDisableRetry()}, options...)...)
}

// DialAny is [Dial] for several nodes, each HOST:PORT: the connection is with the first, and goes on with the next one that
// answers when that is gone. It stays there until it breaks again.
func DialAny(targets []string, options ...grpc.DialOption) (*grpc.ClientConn, error) {
	if len(targets) == 0 {
		return nil, fmt.Errorf("crowd: no node address given")
	}
	r := manual.NewBuilderWithScheme("crowd")
	var state resolver.State
	for _, t := range targets {
		state.Addresses = append(state.Addresses, resolver.Address{Addr: t})
	}
	r.InitialState(state)
	return Dial("crowd:///nodes", append([]grpc.DialOption{grpc.WithResolvers(r)}, options...)...)
}

// DialEach makes n connections by [DialAny], which begin at the nodes in turn, so that clients are spread over them.
func DialEach(targets []string, n int, options ...grpc.DialOption) (conns []*grpc.ClientConn, err error) {
	for i := range n {
		var order []string
		for j := range targets {
			order = append(order, targets[(i+j)%len(targets)])
		}
		c, err := DialAny(order, options...)
		if err != nil {
			for _, c := range conns {
				_ = c.Close() // nothing is in flight
			}
			return nil, err
		}
		conns = append(conns, c)
	}
	return conns, nil
}
