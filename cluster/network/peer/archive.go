package peer

import (
	"context"
	"errors"
	"time"

	"github.com/granary-dev/granary/cluster/network/transport"
	peerv1 "github.com/granary-dev/granary/proto/granary/peer/v1"
)

// segmentTimeout limits the transfer of one segment.
const segmentTimeout = time.Minute

// CallArchiver fails at once for a node that is down, because archivers call their peers in turn.
func (n *Network) CallArchiver(ctx context.Context, node uint64, q *peerv1.ArchiveRequest,
) (*peerv1.ArchiveResponse, error) {
	addr, ok := n.Address(node)
	if !ok || !n.Linked(node) {
		return nil, transport.ErrUnlinked
	}
	timeout := CallTimeout
	if q.Hold != nil || q.Check != nil || q.Abandon != nil {
		timeout = segmentTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return n.Links.Archive(ctx, addr, q)
}

// Archive implements [transport.ArchiveControl].
func (p *Endpoint) Archive(ctx context.Context, from transport.Hello, q *peerv1.ArchiveRequest,
) (*peerv1.ArchiveResponse, error) {
	if !p.engine.Running() {
		return nil, errors.New("the node is still starting")
	}
	return p.engine.Archiver.Serve(ctx, from.Node, q)
}
