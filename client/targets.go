package client

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"google.golang.org/grpc/attributes"
	"google.golang.org/grpc/resolver"
)

// listScheme is the scheme of connections to one of several addresses.
const listScheme = "granary"

// splitTargets takes "a:1,b:2" apart.
func splitTargets(list string) ([]string, error) {
	targets := strings.Split(list, ",")
	for i, t := range targets {
		targets[i] = strings.TrimSpace(t)
		if host, port, err := net.SplitHostPort(targets[i]); err != nil || host == "" || port == "" {
			return nil, fmt.Errorf("target %q in %q is not HOST:PORT", t, list)
		}
	}
	return unique(targets), nil
}

// unique drops what came before.
func unique(list []string) []string {
	var out []string
	for _, s := range list {
		if !slices.Contains(out, s) {
			out = append(out, s)
		}
	}
	return out
}

// callable tells whether an address that a node gives for itself can be called from elsewhere: a node that listens on all
// addresses and was not told by which it is reached gives none.
func callable(address string) bool {
	host, port, err := net.SplitHostPort(address)
	if err != nil || host == "" || port == "" || port == "0" {
		return false
	}
	ip, err := netip.ParseAddr(host)
	return err != nil || !ip.IsUnspecified()
}

// addresses are those that one connection tries in their order, at first and whenever the node is lost that it had. They may
// change.
type addresses struct {
	mu   sync.Mutex
	list []string
	conn resolver.ClientConn // nil while gRPC does not ask

	first      int          // index of the address to try first
	generation atomic.Int64 // counts rotations; written under mu
}

// Scheme is part of [resolver.Builder].
func (*addresses) Scheme() string { return listScheme }

// Build is part of [resolver.Builder].
func (a *addresses) Build(_ resolver.Target, conn resolver.ClientConn, _ resolver.BuildOptions) (resolver.Resolver, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.list) == 0 {
		return nil, errors.New("no target address given")
	}
	a.conn = conn
	return a, conn.UpdateState(a.state(a.generation.Load()))
}

// ResolveNow is part of [resolver.Resolver]. Who knows more calls set.
func (*addresses) ResolveNow(resolver.ResolveNowOptions) {}

// Close is part of [resolver.Resolver].
func (a *addresses) Close() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.conn = nil
}

// set makes the list another one. A connection to a node that stands in both lists stays.
func (a *addresses) set(list []string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if slices.Equal(a.list, list) {
		return
	}
	a.list, a.first = slices.Clone(list), 0
	if a.conn != nil {
		_ = a.conn.UpdateState(a.state(a.generation.Load())) // what it does not like shows at the next call
	}
}

// rotate reconnects, starting one address later. Calls that fail on the same generation cause one rotation.
func (a *addresses) rotate(generation int64) { a.move(generation, 1) }

// move reconnects, starting one address later (1) or earlier (-1), unless the generation has ended.
func (a *addresses) move(generation int64, direction int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.list) < 2 || a.conn == nil || a.generation.Load() != generation {
		return
	}
	a.first = (a.first + direction + len(a.list)) % len(a.list)
	_ = a.conn.UpdateState(a.state(generation + 1)) // an error shows at the next call
	a.generation.Add(1)                             // last, so that a call that reads it uses the new connection
}

func (a *addresses) all() []string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Clone(a.list)
}

func (a *addresses) count() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.list)
}

func (a *addresses) state(generation int64) resolver.State {
	var s resolver.State
	// gRPC keeps a connection while its address stays in the list; another attribute makes it another address.
	tag := attributes.New(generationKey{}, generation)
	for _, t := range slices.Concat(a.list[a.first:], a.list[:a.first]) {
		// By the name of the server each node is asked for its own certificate, and addressed as itself.
		address := resolver.Address{Addr: t, ServerName: t, Attributes: tag}
		s.Endpoints = append(s.Endpoints, resolver.Endpoint{Addresses: []resolver.Address{address}})
		s.Addresses = append(s.Addresses, address)
	}
	return s
}
