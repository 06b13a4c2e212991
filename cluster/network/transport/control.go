package transport

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"

	peerv1 "github.com/granary-dev/granary/proto/granary/peer/v1"
)

// Hello asks who answers at an address. The answer was compared with this node: it is of the same cluster, or of none yet.
// Errors are a [*Refusal] or that of the context, as for all calls here; a node that has vanished answers only by the
// deadline of the context, or after some twelve seconds.
func (t *Transport) Hello(ctx context.Context, addr string) (Hello, error) {
	r, err := call(ctx, t, addr, peerv1.PeerServiceClient.Hello, &peerv1.HelloRequest{Hello: t.Self().proto()})
	if err != nil {
		return Hello{}, err
	}
	if err := compare(t.Self(), r.GetHello()); err != nil {
		return Hello{}, err
	}
	return helloOf(r.GetHello()), nil
}

// Vote asks the node at an address for its vote on who forms the cluster. The hello is put in here, as in all calls.
func (t *Transport) Vote(ctx context.Context, addr string, r *peerv1.VoteRequest) (*peerv1.VoteResponse, error) {
	r.Hello = t.Self().proto()
	return call(ctx, t, addr, peerv1.PeerServiceClient.Vote, r)
}

// Join asks the node at an address for a node id.
func (t *Transport) Join(ctx context.Context, addr string, r *peerv1.JoinRequest) (*peerv1.JoinResponse, error) {
	r.Hello = t.Self().proto()
	return call(ctx, t, addr, peerv1.PeerServiceClient.Join, r)
}

// Boot registers this start with the node at an address.
func (t *Transport) Boot(ctx context.Context, addr string, r *peerv1.BootRequest) (*peerv1.BootResponse, error) {
	r.Hello = t.Self().proto()
	return call(ctx, t, addr, peerv1.PeerServiceClient.Boot, r)
}

// Propose hands a command of the meta group to the node at an address.
func (t *Transport) Propose(ctx context.Context, addr string, r *peerv1.ProposeRequest) (*peerv1.ProposeResponse, error) {
	r.Hello = t.Self().proto()
	return call(ctx, t, addr, peerv1.PeerServiceClient.Propose, r)
}

// Report tells the node at an address about the shards that this one leads.
func (t *Transport) Report(ctx context.Context, addr string, r *peerv1.ReportRequest) (*peerv1.ReportResponse, error) {
	r.Hello = t.Self().proto()
	return call(ctx, t, addr, peerv1.PeerServiceClient.Report, r)
}

// Heat asks the node at an address for the grains that run most turns there.
func (t *Transport) Heat(ctx context.Context, addr string, r *peerv1.HeatRequest) (*peerv1.HeatResponse, error) {
	r.Hello = t.Self().proto()
	return call(ctx, t, addr, peerv1.PeerServiceClient.Heat, r)
}

// Ready asks the node at an address whether it is ready to lead a shard, and lets it get ready.
func (t *Transport) Ready(ctx context.Context, addr string, r *peerv1.ReadyRequest) (*peerv1.ReadyResponse, error) {
	r.Hello = t.Self().proto()
	return call(ctx, t, addr, peerv1.PeerServiceClient.Ready, r)
}

func call[Q, A any](ctx context.Context, t *Transport, addr string, method func(peerv1.PeerServiceClient, context.Context, Q, ...grpc.CallOption) (A, error), q Q) (A, error) {
	conn, err := t.connection(addr)
	if err != nil {
		var none A
		return none, err
	}
	defer conn.release()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(t.ctx, func() { cancel(ErrClosed) })()
	a, err := method(peerv1.NewPeerServiceClient(conn.conn), ctx, q)
	return a, refusalOf(ctx, err)
}

// maxConns is how many connections for calls and images are kept beside those in use.
const maxConns = 16

// pooled is a connection for calls and images. Links have their own, so that nothing is in their way.
type pooled struct {
	t     *Transport
	addr  string
	conn  *grpc.ClientConn
	users int
}

// connection to an address, to be released.
func (t *Transport) connection(addr string) (*pooled, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed {
		return nil, ErrClosed
	}
	c := t.conns[addr]
	if c == nil {
		for other, idle := range t.conns {
			if len(t.conns) < maxConns {
				break
			}
			if idle.users == 0 {
				_ = idle.conn.Close()
				delete(t.conns, other)
			}
		}
		conn, err := t.dial(addr, grpc.WithIdleTimeout(30*t.limits.PingEvery))
		if err != nil {
			return nil, err
		}
		c = &pooled{t: t, addr: addr, conn: conn}
		t.conns[addr] = c
	}
	c.users++
	return c, nil
}

func (c *pooled) release() {
	c.t.mu.Lock()
	c.users--
	c.t.mu.Unlock()
}

// caller checks who calls: any node that this one goes together with, or only a member.
func (s service) caller(m *peerv1.Hello, member bool) (Hello, error) {
	if s.t.o.Control == nil {
		return Hello{}, refuse(codes.Unimplemented, Internal, "%v does not serve control calls", s.t.Self())
	}
	var err error
	from := helloOf(m)
	if member {
		from, err = s.t.admit(m)
	} else {
		err = compare(s.t.Self(), m)
	}
	if err != nil {
		s.t.complain(m, err)
	}
	return from, err
}

// serve lets the owner answer a call of any node that this one goes together with, or only of a member.
func serve[Q interface{ GetHello() *peerv1.Hello }, A any](ctx context.Context, s service, member bool, answer func(Control, context.Context, Hello, Q) (A, error), r Q) (A, error) {
	from, err := s.caller(r.GetHello(), member)
	if err != nil {
		var none A
		return none, outcome(err)
	}
	a, err := answer(s.t.o.Control, ctx, from, r)
	return a, outcome(err)
}

// Hello is of peerv1.PeerServiceServer.
func (s service) Hello(_ context.Context, r *peerv1.HelloRequest) (*peerv1.HelloResponse, error) {
	if err := compare(s.t.Self(), r.GetHello()); err != nil {
		return nil, outcome(err)
	}
	return &peerv1.HelloResponse{Hello: s.t.Self().proto()}, nil
}

// Vote is of peerv1.PeerServiceServer.
func (s service) Vote(ctx context.Context, r *peerv1.VoteRequest) (*peerv1.VoteResponse, error) {
	return serve(ctx, s, false, Control.Vote, r)
}

// Join is of peerv1.PeerServiceServer.
func (s service) Join(ctx context.Context, r *peerv1.JoinRequest) (*peerv1.JoinResponse, error) {
	return serve(ctx, s, false, Control.Join, r)
}

// Boot is of peerv1.PeerServiceServer.
func (s service) Boot(ctx context.Context, r *peerv1.BootRequest) (*peerv1.BootResponse, error) {
	from, err := s.caller(r.GetHello(), false)
	if err == nil && from.Node == 0 {
		err = refuse(codes.FailedPrecondition, NoCluster, "a node without an id cannot register its start")
	}
	if err != nil {
		return nil, outcome(err)
	}
	a, err := s.t.o.Control.Boot(ctx, from, r)
	return a, outcome(err)
}

// Propose is of peerv1.PeerServiceServer.
func (s service) Propose(ctx context.Context, r *peerv1.ProposeRequest) (*peerv1.ProposeResponse, error) {
	return serve(ctx, s, true, Control.Propose, r)
}

// Report is of peerv1.PeerServiceServer.
func (s service) Report(ctx context.Context, r *peerv1.ReportRequest) (*peerv1.ReportResponse, error) {
	return serve(ctx, s, true, Control.Report, r)
}

// Heat is of peerv1.PeerServiceServer.
func (s service) Heat(ctx context.Context, r *peerv1.HeatRequest) (*peerv1.HeatResponse, error) {
	return serve(ctx, s, true, Control.Heat, r)
}

// Ready is of peerv1.PeerServiceServer.
func (s service) Ready(ctx context.Context, r *peerv1.ReadyRequest) (*peerv1.ReadyResponse, error) {
	return serve(ctx, s, true, Control.Ready, r)
}
