package peer

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/granary-dev/granary/cluster/network/linkhealth"
	peerv1 "github.com/granary-dev/granary/proto/granary/peer/v1"
)

// probeKind is part of the peer protocol. Like flow reports, probes travel as inputs.
const probeKind = 9

// maxNamedLinks bounds the description of a node's bad links.
const maxNamedLinks = 3

// ProbeLinks runs every [linkhealth.Interval], on one goroutine.
func (n *Network) ProbeLinks(own linkhealth.Self) {
	t, self := n.dir.Placement(), n.Self()
	if t == nil || n.Left.Load() {
		return
	}
	if n.monitor.Load() == nil {
		n.monitor.Store(linkhealth.New(self.Node, self.Epoch))
	}
	var peers []linkhealth.Peer
	for _, s := range n.Links.Peers() {
		if t.Member(s.Node) != nil {
			peers = append(peers, linkhealth.Peer{Node: s.Node, Linked: s.In && s.Out,
				Retransmits: n.Links.Retransmits(s.Node)})
		}
	}
	for _, m := range n.monitor.Load().Tick(time.Now(), peers, own) {
		n.sendProbe(m.To, m.Probe)
	}
	n.noteFitness(n.LinkView())
}

// noteFitness stands in for the reports that a bad link to the meta leader keeps from arriving.
func (n *Network) noteFitness(v linkhealth.View) {
	if len(v.Excluded) == 0 {
		return
	}
	for node, fit := range v.Fit {
		if v.Excluded[node] {
			n.dir.SetDegraded(node, n.LinkProblem(v, node))
		} else if fit && n.dir.Degraded(node) == "" {
			n.dir.SetDegraded(node, "")
		}
	}
}

func (n *Network) sendProbe(to uint64, p *peerv1.LinkProbe) {
	data, _ := p.MarshalVT()                          // it cannot fail
	_ = n.Links.Input(to, flowShard, probeKind, data) // the probe then times out
}

func (n *Network) receiveProbe(from uint64, data []byte) {
	monitor, p := n.monitor.Load(), &peerv1.LinkProbe{}
	if monitor == nil || p.UnmarshalVT(data) != nil {
		return
	}
	echo := monitor.Receive(time.Now(), from, p)
	if echo != nil {
		n.sendProbe(from, echo)
	}
}

// LinkView returns the cluster's bad links.
func (n *Network) LinkView() linkhealth.View {
	monitor := n.monitor.Load()
	if monitor == nil {
		return linkhealth.View{}
	}
	return monitor.View(time.Now())
}

// LinkStalled is [linkhealth.Monitor.Stalled].
func (n *Network) LinkStalled(node uint64) bool {
	monitor := n.monitor.Load()
	return monitor != nil && monitor.Stalled(time.Now(), node)
}

// LinkProblem names the bad links of a node if they keep it from leading, and otherwise returns "".
func (n *Network) LinkProblem(v linkhealth.View, node uint64) string {
	if !v.Excluded[node] {
		return ""
	}
	var problems []string
	for _, other := range slices.Sorted(maps.Keys(v.Links[node])) {
		state := "does not carry requests"
		if v.Links[node][other] == linkhealth.Lossy {
			state = "loses packets"
		}
		problems = append(problems, fmt.Sprintf("its link to %s %s", n.Label(other), state))
	}
	if len(problems) > maxNamedLinks {
		problems = append(problems[:maxNamedLinks], fmt.Sprintf("%d links are bad in all", len(problems)))
	}
	return strings.Join(problems, ", ")
}

// Label names a node in a message.
func (n *Network) Label(node uint64) string {
	if known := n.registered(node); known != nil {
		return fmt.Sprintf("node %d (%s)", node, known.Name)
	}
	return fmt.Sprint("node ", node)
}
