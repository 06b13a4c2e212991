package transport

import (
	"context"
	"errors"
	"io"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/cluster/network/transport/frame"
	peerv1 "github.com/granary-dev/granary/proto/granary/peer/v1"
)

// service is what this node answers to others.
type service struct {
	peerv1.UnimplementedPeerServiceServer
	t *Transport
}

// Ping is of peerv1.PeerServiceServer.
func (s service) Ping(context.Context, *peerv1.PingRequest) (*peerv1.PingResponse, error) {
	return &peerv1.PingResponse{UnixNanos: s.t.now().UnixNano(), Outvoted: s.t.o.Outvoted != nil && s.t.o.Outvoted()}, nil
}

// Link is of peerv1.PeerServiceServer.
func (s service) Link(stream grpc.BidiStreamingServer[peerv1.LinkRequest, peerv1.LinkResponse]) error {
	t := s.t
	in := &received{decoder: frame.NewDecoder(t.limits.MaxMessage)}
	if err := t.first(func() error { return in.next(stream) }); err != nil {
		return ended(err)
	}
	var hello peerv1.Hello
	if err := hello.UnmarshalVT(in.frame.Hello); err != nil || in.frame.Hello == nil {
		return refuse(codes.InvalidArgument, BadFrame, "the connection does not start with a handshake")
	}
	from, err := t.admit(&hello)
	if err != nil {
		t.complain(&hello, err)
		if self := t.Self(); t.o.Foreign != nil && from.ClusterName == self.ClusterName &&
			from.ClusterID != 0 && from.ClusterID != self.ClusterID {
			t.o.Foreign()
		}
		return outcome(err)
	}
	p := t.peer(from.Node)
	if p == nil {
		return outcome(ErrClosed)
	}
	ctx, cut := context.WithCancelCause(stream.Context())
	defer cut(nil)
	defer context.AfterFunc(p.ctx, func() { cut(context.Cause(p.ctx)) })()
	l := &link{hello: from, since: t.now(), cut: cut, done: make(chan struct{})}
	var before *link
	old := false
	p.change(func() {
		if old = from.Epoch < p.newest; !old {
			before, p.in, p.last = p.last, l, l
		}
	})
	if old {
		return refuse(codes.Aborted, Replaced, "%v has restarted", from)
	}
	if before != nil { // what came by it goes first
		before.cut(refuse(codes.Aborted, Replaced, "%v opened a new connection", from))
		select {
		case <-before.done:
		case <-ctx.Done():
			if t.begin() {
				go func() { // whoever comes next waits for it too
					defer t.wg.Done()
					<-before.done
					close(l.done)
				}()
			}
			p.leave(l)
			return ended(context.Cause(ctx))
		}
	}
	// Reading is done beside, because only the return of this function ends it.
	if !t.begin() {
		close(l.done)
		p.leave(l)
		return outcome(ErrClosed)
	}
	go func() {
		defer t.wg.Done()
		defer close(l.done)
		err := p.read(stream, in, l)
		if errors.Is(err, io.EOF) {
			err = errors.New("the peer closed the connection")
		}
		cut(err)
	}()
	if err := stream.Send(&peerv1.LinkResponse{Hello: t.Self().proto(), AcceptsFragments: true}); err != nil {
		cut(err)
	}
	<-ctx.Done()
	p.leave(l)
	return ended(context.Cause(ctx))
}

// leave notes that a link from the node has ended, unless there is another one.
func (p *peer) leave(l *link) {
	p.change(func() {
		if p.in == l {
			p.in = nil
		}
	})
}

// first waits for the first message of a stream, which comes at once if it comes from a node. Only the return of the stream's
// handler ends the waiting for it.
func (t *Transport) first(receive func() error) error {
	if !t.begin() {
		return ErrClosed
	}
	done := make(chan error, 1)
	go func() {
		defer t.wg.Done()
		done <- receive()
	}()
	late := time.NewTimer(t.limits.DialTimeout)
	defer late.Stop()
	select {
	case err := <-done:
		return err
	case <-t.ctx.Done():
		return ErrClosed
	case <-late.C:
		return refuse(codes.DeadlineExceeded, Stalled, "nothing received within %v", t.limits.DialTimeout)
	}
}

// begin takes part in what Close waits for, unless it has been called.
func (t *Transport) begin() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.closed {
		t.wg.Add(1)
	}
	return !t.closed
}

// next reads the next frame.
func (in *received) next(stream grpc.ServerStream) error {
	if err := stream.RecvMsg(in); err != nil {
		return err
	}
	if in.err != nil {
		return refuse(codes.InvalidArgument, BadFrame, "%s", in.err)
	}
	return nil
}

// read hands the messages of a link over until it ends.
func (p *peer) read(stream grpc.ServerStream, in *received, l *link) error {
	r := p.t.o.Receiver
	for {
		if err := in.next(stream); err != nil {
			return err
		}
		if !l.ready {
			p.change(func() { l.ready = true })
		}
		f := in.frame
		if f.Hello != nil {
			return refuse(codes.InvalidArgument, BadFrame, "duplicate handshake")
		}
		if shows(f) {
			p.there()
		}
		p.counts.framesReceived.Add(1)
		p.counts.bytesReceived.Add(uint64(in.bytes))
		p.counts.received[frame.Raft].Add(uint64(len(f.Raft)))
		p.counts.received[frame.Inputs].Add(uint64(len(f.Inputs)))
		p.counts.received[frame.Requests].Add(uint64(len(f.Requests)))
		p.counts.received[frame.Answers].Add(uint64(len(f.Answers)))
		if len(f.Raft) > 0 {
			r.Raft(p.node, f.Raft)
		}
		for _, m := range f.Inputs {
			r.Input(p.node, m.Shard, m.Kind, m.Data)
		}
		for _, m := range f.Answers {
			r.Answer(p.node, m.ID, m.Data)
		}
		for _, m := range f.Requests {
			r.Request(p.node, m.ID, m.Data)
		}
		in.frame = nil
	}
}

// complain logs why a node was refused, once for each line: it tries again.
func (t *Transport) complain(hello *peerv1.Hello, err error) {
	line := err.Error()
	t.mu.Lock()
	known := t.complained[hello.GetNode()] == line
	if len(t.complained) > 1000 {
		clear(t.complained)
	}
	t.complained[hello.GetNode()] = line
	t.mu.Unlock()
	if !known {
		t.log.Error("rejected peer connection: "+line, "node", hello.GetNode(), "epoch", hello.GetEpoch())
	}
}
