package transport

import (
	"context"

	peerv1 "github.com/granary-dev/granary/proto/granary/peer/v1"
)

// ArchiveControl is implemented by a [Control] that serves segments to other members.
type ArchiveControl interface {
	Archive(ctx context.Context, from Hello, r *peerv1.ArchiveRequest) (*peerv1.ArchiveResponse, error)
}

// Archive calls the archiver of the node at an address.
func (t *Transport) Archive(ctx context.Context, addr string, r *peerv1.ArchiveRequest,
) (*peerv1.ArchiveResponse, error) {
	conn, err := t.connection(addr)
	if err != nil {
		return nil, err
	}
	defer conn.release()
	r.Hello = t.Self().proto()
	response, err := peerv1.NewArchiveServiceClient(conn.conn).Archive(ctx, r)
	return response, refusalOf(ctx, err)
}

type archiveService struct {
	peerv1.UnimplementedArchiveServiceServer
	peers   service
	control ArchiveControl
}

func (s archiveService) Archive(ctx context.Context, r *peerv1.ArchiveRequest) (*peerv1.ArchiveResponse, error) {
	from, err := s.peers.caller(r.GetHello(), true)
	if err != nil {
		return nil, outcome(err)
	}
	response, err := s.control.Archive(ctx, from, r)
	return response, outcome(err)
}
