package transport

import (
	"cmp"
	"slices"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/granary-dev/granary/cluster/network/transport/frame"
)

// Status of a peer.
type Status struct {
	// Node is its id.
	Node uint64
	// Out and In tell whether the link to it and the one from it stand.
	Out, In bool
	// Addr at which it was reached, empty if Out is false, and who answered there.
	Addr string
	Peer Hello
	// Since when the link to it stands.
	Since time.Time
	// RTT is how long its last answer to a ping took, and Offset how far its clock is ahead of this node's, give or take
	// half of that. 0 before the first.
	RTT, Offset time.Duration
	// Outvoted is set if it knows its clock to be wrong.
	Outvoted bool
}

// Peers are the nodes that this one has links to or tries to, by their ids.
func (t *Transport) Peers() []Status {
	t.mu.Lock()
	list := make([]Status, 0, len(t.peers))
	for _, p := range t.peers {
		list = append(list, p.status())
	}
	t.mu.Unlock()
	slices.SortFunc(list, func(a, b Status) int { return cmp.Compare(a.Node, b.Node) })
	return list
}

func (p *peer) status() Status {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := Status{Node: p.node, In: p.in != nil && p.in.ready}
	if p.out != nil {
		s.Out, s.Addr, s.Peer, s.Since = true, p.out.addr, p.out.hello, p.out.since
		s.RTT, s.Offset, s.Outvoted = p.clock.rtt, p.clock.Now().Sub(p.t.now()), p.clock.outvoted
	}
	return s
}

// collector shows the counters of all peers. It reads them when it is asked.
type collector struct{ t *Transport }

func describe(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("granary_peer_"+name, help, labels, nil)
}

var (
	linkedDesc   = describe("linked", "1 while the peer is connected.", "node")
	linksDesc    = describe("links_total", "Connections established to the peer.", "node")
	rttDesc      = describe("rtt_seconds", "Round-trip time of the last ping to the peer.", "node")
	framesDesc   = describe("frames_total", "Frames sent to or received from the peer.", "node", "direction")
	bytesDesc    = describe("bytes_total", "Bytes sent to or received from the peer.", "node", "direction")
	messagesDesc = describe("messages_total", "Messages sent to or received from the peer. "+
		"Each sent fragment of a large message counts as one.", "node", "direction", "class")
	droppedDesc = describe("dropped_total",
		"Messages to the peer dropped because the queue was full or the connection was down.", "node", "class")
	queueDesc       = describe("queue_bytes", "Bytes queued for the peer.", "node", "class")
	imagesDesc      = describe("images_total", "Raft snapshots sent or received, by outcome.", "direction", "outcome")
	imageBytesDesc  = describe("image_bytes_total", "Bytes of Raft snapshots sent or received.", "direction")
	imagesNowDesc   = describe("images", "Raft snapshot transfers in progress.", "direction")
	allDescriptions = []*prometheus.Desc{linkedDesc, linksDesc, rttDesc, framesDesc, bytesDesc, messagesDesc, droppedDesc, queueDesc,
		imagesDesc, imageBytesDesc, imagesNowDesc}
)

// Describe implements [prometheus.Collector].
func (collector) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range allDescriptions {
		ch <- d
	}
}

// Collect implements [prometheus.Collector].
func (c collector) Collect(ch chan<- prometheus.Metric) {
	counter := func(d *prometheus.Desc, v uint64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.CounterValue, float64(v), labels...)
	}
	gauge := func(d *prometheus.Desc, v float64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
	}
	c.t.mu.Lock()
	peers := make([]*peer, 0, len(c.t.peers))
	for _, p := range c.t.peers {
		peers = append(peers, p)
	}
	c.t.mu.Unlock()
	for _, p := range peers {
		node := strconv.FormatUint(p.node, 10)
		s := p.status()
		linked := 0.0
		if s.Out {
			linked = 1
		}
		gauge(linkedDesc, linked, node)
		gauge(rttDesc, s.RTT.Seconds(), node)
		counter(linksDesc, p.counts.links.Load(), node)
		counter(framesDesc, p.counts.framesSent.Load(), node, "sent")
		counter(framesDesc, p.counts.framesReceived.Load(), node, "received")
		counter(bytesDesc, p.counts.bytesSent.Load(), node, "sent")
		counter(bytesDesc, p.counts.bytesReceived.Load(), node, "received")
		for _, class := range frame.Classes {
			counter(messagesDesc, p.counts.sent[class].Load(), node, "sent", class.String())
			counter(messagesDesc, p.counts.received[class].Load(), node, "received", class.String())
			counter(droppedDesc, p.counts.dropped[class].Load(), node, class.String())
			p.mu.Lock()
			waiting := p.queue.Bytes(class)
			p.mu.Unlock()
			gauge(queueDesc, float64(waiting), node, class.String())
		}
	}
	i := &c.t.images
	counter(imagesDesc, i.doneOut.Load(), "sent", "installed")
	counter(imagesDesc, i.failedOut.Load(), "sent", "failed")
	counter(imagesDesc, i.doneIn.Load(), "received", "installed")
	counter(imagesDesc, i.failedIn.Load(), "received", "failed")
	counter(imageBytesDesc, i.bytesOut.Load(), "sent")
	counter(imageBytesDesc, i.bytesIn.Load(), "received")
	gauge(imagesNowDesc, float64(i.out.Load()), "sent")
	gauge(imagesNowDesc, float64(i.in.Load()), "received")
}

// Collector of the transport's metrics.
func (t *Transport) Collector() prometheus.Collector { return collector{t} }
