// Package netaddr turns wildcard listen addresses into addresses that other machines can dial.
package netaddr

import (
	"net"
	"net/netip"
	"strings"

	"github.com/hashicorp/go-sockaddr"
)

// IsWildcard reports whether host means "all interfaces".
func IsWildcard(host string) bool {
	if ip, err := netip.ParseAddr(host); err == nil {
		return ip.WithZone("").Unmap().IsUnspecified()
	}
	return strings.Trim(host, "0.") == "" // C resolvers read "0" and "0.0" as 0.0.0.0
}

// Host returns the host of HOST or HOST:PORT.
func Host(address string) string {
	if host, _, err := net.SplitHostPort(address); err == nil {
		return host
	}
	return strings.Trim(address, "[]")
}

// Dialable replaces a wildcard host in address, a HOST or HOST:PORT, with the host that the port is bound to. If that
// is a wildcard too, it takes the first usable host of the node's other addresses, or else an address of this machine.
func Dialable(address, bound string, others ...string) string {
	if !IsWildcard(Host(address)) {
		return address
	}
	host := Host(bound)
	if IsWildcard(host) {
		host = ownHost(others)
	}
	if _, port, err := net.SplitHostPort(address); err == nil {
		return net.JoinHostPort(host, port)
	}
	return host
}

func ownHost(addresses []string) string {
	for _, a := range addresses {
		if host := Host(a); !IsWildcard(host) && host != "localhost" && !net.ParseIP(host).IsLoopback() {
			return host
		}
	}
	// The private address comes first because memberlist chooses the same for gossip.
	for _, find := range []func() (string, error){sockaddr.GetPrivateIP, sockaddr.GetPublicIP} {
		if ip, err := find(); err == nil && ip != "" {
			return ip
		}
	}
	return "127.0.0.1"
}
