package node

import (
	"cmp"

	"github.com/granary-dev/granary/internal/netaddr"
)

// advertised returns the address that the node announces for a port: the configured one, or else the bound one, and
// never a wildcard.
func (o *ClusterOptions) advertised(configured, bound string) string {
	return netaddr.Dialable(cmp.Or(configured, bound),
		bound, o.AdvertisePeer, o.AdvertiseGossip, o.ListenPeer, o.ListenGossip)
}

// advertisedGossip may return a host without a port; membership then adds the port that it binds.
func (o *ClusterOptions) advertisedGossip() string {
	// The peer address is no candidate: gossip needs an IP at once, and that may be a name that does not resolve yet.
	return netaddr.Dialable(cmp.Or(o.AdvertiseGossip, netaddr.Host(o.ListenGossip)), o.ListenGossip)
}
