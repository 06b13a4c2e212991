package transport

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/keepalive"

	"github.com/granary-dev/granary/cluster/network/transport/frame"
	"github.com/granary-dev/granary/internal/retry"
	peerv1 "github.com/granary-dev/granary/proto/granary/peer/v1"
)

// resolveEvery is how often is looked whether a node that cannot be reached has another address.
const resolveEvery = 50 * time.Millisecond

// peer is another node: the link to it, and what is known of the link from it.
type peer struct {
	t      *Transport
	node   uint64
	ctx    context.Context
	forget context.CancelCauseFunc
	ended  chan struct{}
	wake   chan struct{} // something waits
	counts counts
	// ask is the timer behind which the node is asked whether it is there; nil while there is no link to it.
	ask atomic.Pointer[time.Timer]
	// lookAt is when its clock is to be looked at again, in monotonic nanoseconds since created.
	lookAt  atomic.Int64
	created time.Time
	// socket is that of the latest link to the node, or nil.
	socket atomic.Pointer[net.TCPConn]

	mu    sync.Mutex
	queue *frame.Queue
	out   *link // nil while there is none
	in    *link
	last  *link // the newest from it, whose messages may still be handed over when it has ended
	// newest start of the node that was met.
	newest uint64
	// What the receiver is to be told.
	news    bool
	fell    bool // it was linked in both directions, and then was not
	told    bool // the receiver knows it as up
	dropped bool // messages of Raft
	refused bool // a connection
	silent  time.Time
	clock   peerClock
}

// link is one of the two of a peer, once both sides have said hello.
type link struct {
	hello Hello
	addr  string
	since time.Time
	cut   context.CancelCauseFunc
	ready bool          // of an incoming one: the caller knows that it stands
	done  chan struct{} // of an incoming one: its messages have been handed over
}

func newPeer(t *Transport, node uint64) *peer {
	l := t.limits
	p := &peer{t: t, node: node, ended: make(chan struct{}), wake: make(chan struct{}, 1),
		queue: frame.NewQueue([...]int{frame.Raft: l.RaftQueue, frame.Inputs: l.InputQueue, frame.Requests: l.RequestQueue, frame.Answers: l.AnswerQueue}, l.MaxRaft)}
	p.created = time.Now()
	p.ctx, p.forget = context.WithCancelCause(t.ctx)
	return p
}

// linked tells whether both directions stand.
func (p *peer) linked() bool { return p.out != nil && p.in != nil && p.in.ready }

// change does something to the links, and sees to it that the receiver hears of it.
func (p *peer) change(f func()) {
	p.mu.Lock()
	before := p.linked()
	f()
	after := p.linked()
	p.fell = p.fell || before && !after
	if before != after {
		p.news = true
	}
	p.mu.Unlock()
	if before != after {
		p.t.wakeTeller()
	}
}

// meet notes a start of the node, and ends what is left of earlier ones.
func (p *peer) meet(peer Hello) {
	p.mu.Lock()
	p.newest = max(p.newest, peer.Epoch)
	out, in := p.out, p.in
	p.mu.Unlock()
	for _, l := range []*link{out, in} {
		if l != nil && l.hello.Epoch < peer.Epoch {
			l.cut(fmt.Errorf("%v restarted with boot epoch %d", peer, peer.Epoch))
		}
	}
}

func (p *peer) raft(messages []RaftMessage) {
	p.mu.Lock()
	dropped := len(messages)
	var err error
	if p.out != nil {
		dropped, err = p.queue.Raft(messages)
	}
	tell := false
	if dropped > 0 {
		p.counts.dropped[frame.Raft].Add(uint64(dropped))
		tell = !p.dropped
		p.dropped, p.news = true, true
	}
	p.mu.Unlock()
	if err != nil {
		p.t.log.Error("cannot send Raft message", "to", p.node, "err", err)
	}
	if dropped < len(messages) {
		rouse(p.wake)
	}
	if tell {
		p.t.wakeTeller()
	}
}

func (p *peer) send(class frame.Class, size int, add func(*frame.Queue) bool) error {
	p.mu.Lock()
	up := p.linked()
	if class == frame.Answers {
		up = p.out != nil
	}
	if !up {
		p.mu.Unlock()
		p.counts.dropped[class].Add(1)
		return ErrUnlinked
	}
	if !add(p.queue) {
		out := p.out
		p.mu.Unlock()
		p.counts.dropped[class].Add(1)
		if class == frame.Answers && size <= frame.ShortAnswer {
			out.cut(errors.New("the peer is not reading its responses"))
		}
		return ErrOverloaded
	}
	p.mu.Unlock()
	rouse(p.wake)
	return nil
}

func rouse(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// run keeps a link to the node until it is forgotten.
func (p *peer) run() {
	var pause time.Duration
	said := map[string]bool{} // failures that were logged since there was a link
	for p.ctx.Err() == nil {
		addr, ok := p.t.o.Resolve(p.node)
		if !ok || p.t.Self().Node == 0 {
			p.sleep(resolveEvery, "")
			continue
		}
		linked, err := p.link(addr)
		if p.ctx.Err() != nil {
			return
		}
		if linked {
			pause = 0
			clear(said)
		}
		if line := err.Error(); !said[line] && len(said) < 100 {
			said[line] = true
			switch {
			case linked:
				p.t.log.Warn("lost connection to peer", "node", p.node, "addr", addr, "err", err)
			case refused(err):
				p.t.log.Error("cannot connect to peer: "+line, "node", p.node, "addr", addr)
			default:
				p.t.log.Warn("cannot reach peer; retrying", "node", p.node, "addr", addr, "err", err)
			}
		}
		longest := p.t.limits.BackoffMax
		if refused(err) { // at first it may only be that the other node has not heard of this one yet
			longest = p.t.limits.BackoffRefused
		}
		pause = retry.Next(pause, p.t.limits.BackoffMin, longest)
		p.sleep(retry.Jitter(pause, rand.Float64()), addr)
	}
}

// sleep waits, until the node is found at another address than the one given.
func (p *peer) sleep(d time.Duration, addr string) {
	end := time.NewTimer(d)
	defer end.Stop()
	look := time.NewTicker(resolveEvery)
	defer look.Stop()
	for {
		select {
		case <-p.ctx.Done():
			return
		case <-end.C:
			return
		case <-look.C:
			if now, ok := p.t.o.Resolve(p.node); ok && addr != "" && now != addr {
				return
			}
		}
	}
}

// dial returns a connection that is made when it is first used.
func (t *Transport) dial(addr string, options ...grpc.DialOption) (*grpc.ClientConn, error) {
	l := t.limits
	return grpc.NewClient("passthrough:///"+addr, append([]grpc.DialOption{
		grpc.WithTransportCredentials(t.o.ClientCredentials),
		grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) { return t.o.Dial(ctx, addr) }),
		grpc.WithDefaultCallOptions(grpc.ForceCodecV2(codec{}), grpc.MaxCallRecvMsgSize(l.maxFrame()), grpc.MaxCallSendMsgSize(l.maxFrame())),
		grpc.WithStaticStreamWindowSize(int32(l.Window)), grpc.WithStaticConnWindowSize(int32(4 * l.Window)),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second, Timeout: l.PingTimeout, PermitWithoutStream: false}),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: backoff.Config{BaseDelay: l.BackoffMin, Multiplier: 2, Jitter: 0.2, MaxDelay: l.BackoffMax}, MinConnectTimeout: l.DialTimeout}),
		grpc.WithDisableServiceConfig(), grpc.WithDisableRetry(), grpc.WithNoProxy(),
	}, options...)...)
}

// link dials the node, and sends it what waits until one of the two ends it. linked tells whether it stood.
func (p *peer) link(addr string) (linked bool, err error) {
	t, l := p.t, p.t.limits
	conn, err := t.dial(addr, grpc.WithContextDialer(p.connect))
	if err != nil {
		return false, err
	}
	ctx, cut := context.WithCancelCause(p.ctx)
	var helpers sync.WaitGroup
	defer func() {
		cut(errors.New("connection closed"))
		_ = conn.Close()
		helpers.Wait()
	}()
	late := time.AfterFunc(l.DialTimeout, func() { cut(fmt.Errorf("no response within %v", l.DialTimeout)) })
	defer late.Stop()
	client := peerv1.NewPeerServiceClient(conn)
	stream, err := client.Link(ctx)
	if err != nil {
		return false, refusalOf(ctx, err)
	}
	hello, err := t.Self().proto().MarshalVT()
	if err != nil {
		return false, err
	}
	if err := p.write(stream, frame.Greeting(hello)); err != nil {
		return false, refusalOf(ctx, lastError(stream, err))
	}
	answer, err := stream.Recv()
	if err != nil {
		return false, refusalOf(ctx, err)
	}
	other, err := t.admit(answer.GetHello())
	if err == nil && other.Node != p.node {
		err = refuse(codes.FailedPrecondition, OtherNode, "expected node %d at %s, but found %v", p.node, addr, other)
	}
	if err != nil {
		return false, err
	}
	clock, err := readClock(ctx, client)
	if err != nil {
		return false, refusalOf(ctx, err)
	}
	if err := inTime(ctx, late); err != nil {
		return false, err
	}
	now := t.now()
	old := false
	p.change(func() {
		if old = other.Epoch < p.newest; !old {
			p.out = &link{hello: other, addr: addr, since: now, cut: cut}
			p.clock = clock
			p.queue.SetFragmenting(answer.GetAcceptsFragments())
		}
	})
	if old {
		return false, fmt.Errorf("%v has restarted", other)
	}
	p.counts.links.Add(1)
	if t.o.Linked != nil {
		t.o.Linked()
	}
	t.log.Info("connected to peer", "node", p.node, "addr", addr, "epoch", other.Epoch, "version", other.Version)
	defer func() {
		p.change(func() {
			p.out = nil
			for class, n := range p.queue.Clear() {
				p.counts.dropped[class].Add(uint64(n))
			}
			p.dropped, p.news = true, true // what was on its way, too
		})
		t.wakeTeller()
	}()
	// Only now the node hears that it is linked: an answer to what it sends then finds this link.
	if err := p.write(stream, &frame.Outgoing{}); err != nil {
		return true, refusalOf(ctx, lastError(stream, err))
	}
	helpers.Go(func() {
		_, err := stream.Recv()
		if err == nil {
			err = errors.New("duplicate handshake")
		}
		cut(refusalOf(ctx, err))
	})
	helpers.Go(func() { p.ping(ctx, cut, client) })
	for {
		select {
		case <-ctx.Done():
			return true, context.Cause(ctx)
		case <-p.wake:
		}
		// Go runs a woken goroutine next. Yielding lets the shards that are already runnable share the frame.
		runtime.Gosched()
		for {
			p.mu.Lock()
			f := p.queue.Next()
			p.mu.Unlock()
			if f == nil {
				break
			}
			if err := p.write(stream, f); err != nil {
				<-ctx.Done() // by the first helper, with what the peer says
				return true, context.Cause(ctx)
			}
		}
	}
}

// inTime stops a timer that would end a context, and returns why it is ended if the timer was quicker: it may have run out and not
// have ended it yet.
func inTime(ctx context.Context, late *time.Timer) error {
	if late.Stop() {
		return nil
	}
	<-ctx.Done()
	return context.Cause(ctx)
}

// write sends a frame and counts it.
func (p *peer) write(stream grpc.ClientStream, f *frame.Outgoing) error {
	size, _ := f.Size()
	if err := stream.SendMsg(f); err != nil {
		return err
	}
	p.counts.framesSent.Add(1)
	p.counts.bytesSent.Add(uint64(size))
	for _, class := range frame.Classes {
		p.counts.sent[class].Add(uint64(f.Messages(class)))
	}
	return nil
}

// lastError is what the other side says when a message could not be sent.
func lastError(stream grpc.ClientStream, err error) error {
	if err == nil {
		return nil
	}
	if other := stream.RecvMsg(&peerv1.LinkResponse{}); other != nil {
		return other
	}
	return err
}

// ping asks whether the node is there when nothing has shown it for a while, and cuts the link when it does not answer. gRPC's own
// keepalive asks every ten seconds at most. An answer does not wait for the link's messages to be read, so that a node which
// is busy is not taken for dead. Now and then it asks all the same, for the node's clock.
func (p *peer) ping(ctx context.Context, cut context.CancelCauseFunc, client peerv1.PeerServiceClient) {
	l := p.t.limits
	wait := time.NewTimer(l.PingEvery)
	defer wait.Stop()
	p.lookAt.Store(int64(time.Since(p.created) + lookEvery*l.PingEvery))
	p.ask.Store(wait)
	defer p.ask.Store(nil)
	for {
		select {
		case <-ctx.Done():
			return
		case <-wait.C:
		}
		asked, done := context.WithTimeout(ctx, l.PingTimeout)
		clock, err := readClock(asked, client)
		if errors.Is(refusalOf(asked, err), context.DeadlineExceeded) {
			done()
			cut(fmt.Errorf("no ping response within %v", l.PingTimeout))
			return
		} else if err != nil {
			done()
			cut(refusalOf(ctx, err))
			return
		}
		done()
		p.mu.Lock()
		p.clock = clock
		p.mu.Unlock()
		p.lookAt.Store(int64(time.Since(p.created) + lookEvery*l.PingEvery))
		wait.Reset(l.PingEvery)
	}
}

// lookEvery is behind how many intervals of pings there is one even if the node is heard of all the time.
const lookEvery = 10

// there puts the next ping off: what came can only have been sent because the link to the node works.
func (p *peer) there() {
	if wait := p.ask.Load(); wait != nil && int64(time.Since(p.created)) < p.lookAt.Load() {
		wait.Reset(p.t.limits.PingEvery)
	}
}

// shows tells whether a frame holds what a node sends only because it has heard of this one just now.
func shows(f *frame.Frame) bool {
	return len(f.Answers) > 0 || slices.ContainsFunc(f.Raft, func(m frame.RaftMessage) bool {
		return m.M.GetType() == raftpb.MsgHeartbeatResp || m.M.GetType() == raftpb.MsgAppResp
	})
}

// counts of a peer, for metrics.
type counts struct {
	links, framesSent, bytesSent, framesReceived, bytesReceived atomic.Uint64
	sent, received, dropped                                     [len(frame.Classes)]atomic.Uint64
}
