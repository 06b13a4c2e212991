package peer

import (
	"time"

	"github.com/granary-dev/granary/cluster/capacity/flow"
)

// Flow reports travel as inputs for a shard that cannot exist. The values are part of the peer protocol.
const (
	flowShard = 0
	flowKind  = 8
)

// ShareFlow exchanges a controller's reports with the other nodes. It must be called before the network opens.
func (p *Endpoint) ShareFlow(c *flow.Controller) {
	p.flow = c
	c.Announce = func(r flow.Report) {
		data := r.Encode()
		for _, s := range p.net.Links.Peers() {
			if s.Out {
				_ = p.net.Links.Input(s.Node, flowShard, flowKind, data) // the next report follows within a second
			}
		}
	}
}

func (p *Endpoint) observeFlow(from uint64, data []byte) {
	if r, ok := flow.DecodeReport(data); ok && p.flow != nil {
		p.flow.Observe(time.Now(), from, r)
	}
}

// RoundTrip returns the longest round trip to a linked peer.
func (n *Network) RoundTrip() (longest time.Duration) {
	for _, s := range n.Links.Peers() {
		if s.Out {
			longest = max(longest, s.RTT)
		}
	}
	return longest
}
