// Package transport links the nodes of a cluster: each dials each other one, and what waits for a peer goes to it in
// frames, Raft first.
//
// Here live the links with their handshake, queues, pings and reconnects, the streams of shard images, and the calls by
// which nodes form, join and look after a cluster. Here never live decisions of the cluster (who is a member is told by
// the owner, see [Options]), and nothing that knows what an entry, an input or a request means.
//
// Invariant: an input or a request that was taken reaches its node whole, once and in order, or the owner hears
// [Receiver.Down] of that node afterwards; and so does who waits for an answer.
package transport

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"

	"github.com/granary-dev/granary/cluster/network/transport/frame"
	"github.com/granary-dev/granary/internal/network"
	peerv1 "github.com/granary-dev/granary/proto/granary/peer/v1"
)

// RaftMessage is a message between replicas of a shard.
type RaftMessage = frame.RaftMessage

// Receiver is given what comes from other nodes. All methods may be called from several goroutines, those with the same
// from one after the other for each class. While one runs nothing more is read of that link, so they hand over and return.
// Data that is the receiver's to keep lies among that of other messages, up to a megabyte of them: what is kept for long is
// better copied. None may call Close.
type Receiver interface {
	// Raft is given messages of Raft, in the order in which they were sent.
	Raft(from uint64, messages []RaftMessage)
	// Input is given something for a shard. The data is the receiver's to keep.
	Input(from, shard uint64, kind uint32, data []byte)
	// Request is given a request, to be answered by [Transport.Answer] with its id. The data is the receiver's to keep.
	Request(from, id uint64, data []byte)
	// Answer is given the answer to a request of this node. The data is the receiver's to keep.
	Answer(from, id uint64, data []byte)
	// Up tells that a node is linked in both directions: inputs and requests for it are taken from now on.
	Up(peer Hello)
	// Down tells that a node is not, or was not for a moment: inputs and requests that it was sent before may be lost, and
	// so may answers from it. It may come without an Up before it, if there was none for long.
	Down(node uint64)
	// Unreachable tells that messages of Raft for a node were dropped: it is not linked, or they had no room.
	Unreachable(node uint64)
	// Image is given the image of a shard. Next returns its next chunk, which is valid until it is called again, io.EOF behind the
	// last one when all of it has come as it was sent, or why it has not. What it returns the sender gets to know: nil says
	// that the image is installed or not needed.
	Image(ctx context.Context, from Hello, h ImageHeader, next func() ([]byte, error)) error
}

// Control answers the calls by which nodes form, join and look after a cluster. The hello of the caller has been compared
// with this node's; for Propose, Report, Heat and Ready it is that of a member. An error that is a [*Refusal] goes to the caller as it
// is.
type Control interface {
	// Vote of an empty node on who forms the cluster; it is asked of nodes of the same cluster name.
	Vote(ctx context.Context, from Hello, r *peerv1.VoteRequest) (*peerv1.VoteResponse, error)
	// Join gives a node its id.
	Join(ctx context.Context, from Hello, r *peerv1.JoinRequest) (*peerv1.JoinResponse, error)
	// Boot registers a start. Whether the epoch is new is for the owner to say.
	Boot(ctx context.Context, from Hello, r *peerv1.BootRequest) (*peerv1.BootResponse, error)
	// Propose a command of the meta group.
	Propose(ctx context.Context, from Hello, r *peerv1.ProposeRequest) (*peerv1.ProposeResponse, error)
	// Report of a node about the shards that it leads.
	Report(ctx context.Context, from Hello, r *peerv1.ReportRequest) (*peerv1.ReportResponse, error)
	// Heat of the shards that this node leads.
	Heat(ctx context.Context, from Hello, r *peerv1.HeatRequest) (*peerv1.HeatResponse, error)
	// Ready tells whether this node is ready to lead a shard, and lets it get ready.
	Ready(ctx context.Context, from Hello, r *peerv1.ReadyRequest) (*peerv1.ReadyResponse, error)
}

// Options of a transport.
type Options struct {
	// Self is who this node is; see [Transport.Identify].
	Self Hello
	// Listener of the peer port. The transport closes it.
	Listener net.Listener
	// ClientCredentials and ServerCredentials are for TLS; nil means none.
	ClientCredentials, ServerCredentials credentials.TransportCredentials
	// Resolve tells the address of a node's peer port, if it is known. It is asked often and must be quick.
	Resolve func(node uint64) (addr string, ok bool)
	// Check tells why a node may not link; nil if it may. The line of its error is what both sides log. Nil means that all
	// may. A [*Refusal] keeps its reason, any other error gets [NotMember].
	Check func(peer Hello) error
	// Linked is called when a link to a node is established and that node's clock is known, before the link carries
	// anything. May be nil.
	Linked func()
	// Outvoted reports whether this node knows its clock to be wrong. May be nil.
	Outvoted func() bool
	// Foreign is called when a member of another cluster of the same name tries to link. May be nil.
	Foreign func()
	// Receiver is given what comes.
	Receiver Receiver
	// Control answers calls; nil refuses them.
	Control Control
	// Limits; the zero value is the defaults.
	Limits Limits
	// Dial connects to an address; nil means TCP.
	Dial func(ctx context.Context, addr string) (net.Conn, error)
	// Logger for links that come and go; nil means none.
	Logger *slog.Logger
	// Now is the clock; nil means that of the machine.
	Now func() time.Time
}

// Transport is this node's end of all links.
type Transport struct {
	o      Options
	limits Limits
	log    *slog.Logger
	now    func() time.Time
	self   atomic.Pointer[Hello]
	server *grpc.Server
	ctx    context.Context
	cancel context.CancelCauseFunc
	wg     sync.WaitGroup
	notify chan struct{} // some peer has news for the receiver

	images images

	mu     sync.Mutex
	peers  map[uint64]*peer
	seen   map[uint64]seen
	conns  map[string]*pooled
	closed bool
	// complained is what was logged last of a node that was refused.
	complained map[uint64]string
}

// New returns a transport that answers nobody until Serve is called. It fails when limits do not go together.
func New(o Options) (*Transport, error) {
	if err := o.Limits.fill(); err != nil {
		return nil, err
	}
	if o.Receiver == nil || o.Resolve == nil || o.Listener == nil {
		return nil, errors.New("transport: a listener, a receiver and a resolver are required")
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.ClientCredentials == nil {
		o.ClientCredentials = insecure.NewCredentials()
	}
	if o.ServerCredentials == nil {
		o.ServerCredentials = insecure.NewCredentials()
	}
	if o.Dial == nil {
		o.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
			ctx, cancel := context.WithTimeout(ctx, o.Limits.DialTimeout)
			defer cancel()
			return network.Dial(ctx, addr)
		}
	}
	t := &Transport{o: o, limits: o.Limits, log: o.Logger, now: o.Now, notify: make(chan struct{}, 1),
		peers: map[uint64]*peer{}, seen: map[uint64]seen{}, conns: map[string]*pooled{}, complained: map[uint64]string{}}
	t.self.Store(&o.Self)
	t.images.limiter = newSnapshotLimiter(t.limits.ImageRate)
	t.ctx, t.cancel = context.WithCancelCause(context.Background())
	l := t.limits
	t.server = grpc.NewServer(grpc.Creds(o.ServerCredentials), grpc.ForceServerCodecV2(codec{}),
		grpc.MaxRecvMsgSize(l.maxFrame()), grpc.StaticStreamWindowSize(int32(l.Window)), grpc.StaticConnWindowSize(int32(4*l.Window)),
		grpc.ConnectionTimeout(l.DialTimeout), grpc.WaitForHandlers(true),
		// Whoever dials a link pings it, so a caller that is silent for so long is dead. gRPC takes no less than a second.
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: max(l.PingEvery, time.Second), Timeout: l.PingTimeout - min(l.PingEvery, l.PingTimeout/2)}),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: time.Second, PermitWithoutStream: true}))
	peerv1.RegisterPeerServiceServer(t.server, service{t: t})
	if control, ok := o.Control.(ArchiveControl); ok {
		peerv1.RegisterArchiveServiceServer(t.server, archiveService{peers: service{t: t}, control: control})
	}
	if control, ok := o.Control.(TaskControl); ok {
		peerv1.RegisterTaskServiceServer(t.server, taskService{peers: service{t: t}, control: control})
	}
	t.wg.Add(1)
	go func() {
		defer t.wg.Done()
		t.tell()
	}()
	return t, nil
}

// maxFrame is the length of the longest frame that may come.
func (l Limits) maxFrame() int { return max(l.MaxRaft, l.MaxMessage) + margin }

// Self is who this node is.
func (t *Transport) Self() Hello { return *t.self.Load() }

// Identify changes who this node is, once: a node that had no id has been given one.
func (t *Transport) Identify(self Hello) { t.self.Store(&self) }

// Serve answers other nodes until Close, and returns nil then, or the error of the listener.
func (t *Transport) Serve() error {
	err := t.server.Serve(t.o.Listener)
	if errors.Is(err, grpc.ErrServerStopped) || t.ctx.Err() != nil {
		return nil
	}
	return err
}

// Close ends all links, images and calls. When it returns the receiver is not called any more. It may be called twice.
func (t *Transport) Close() error {
	t.mu.Lock()
	t.closed = true
	conns := t.conns
	t.conns = map[string]*pooled{}
	t.mu.Unlock()
	t.cancel(ErrClosed)
	for _, c := range conns {
		_ = c.conn.Close()
	}
	t.server.Stop()
	_ = t.o.Listener.Close() // if it was never served
	t.wg.Wait()
	return nil
}

// peer of a node, made when it is first needed; nil when the transport is closed, or for this node itself.
func (t *Transport) peer(node uint64) *peer {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.peers[node]
	if p == nil && !t.closed && node != 0 && node != t.self.Load().Node {
		p = newPeer(t, node)
		t.peers[node] = p
		t.wg.Add(1)
		go func() {
			defer t.wg.Done()
			defer close(p.ended)
			p.run()
		}()
	}
	return p
}

// Connect links to a node now, rather than when there is something for it.
func (t *Transport) Connect(node uint64) { t.peer(node) }

// Forget ends the links of a node that was removed, and dials it no more until there is something for it. What was on its
// way to it may be lost, and the receiver hears no Down. Whether it may link to this node is what [Options].Check says.
func (t *Transport) Forget(node uint64) {
	t.mu.Lock()
	p := t.peers[node]
	t.mu.Unlock()
	if p == nil {
		return
	}
	p.forget(errors.New("the node was removed"))
	<-p.ended
	t.mu.Lock()
	if t.peers[node] == p {
		delete(t.peers, node)
	}
	t.mu.Unlock()
}

// Raft sends messages of Raft to a node. They may be lost; where that is known, [Receiver.Unreachable] tells. Nobody may
// change them or their entries any more.
func (t *Transport) Raft(to uint64, messages []RaftMessage) {
	if p := t.peer(to); p != nil {
		p.raft(messages)
	}
}

// Input sends something to a shard's leader on a node. ErrUnlinked, ErrOverloaded and ErrTooLarge say that it was not
// sent. The data is not to be changed any more.
func (t *Transport) Input(to, shard uint64, kind uint32, data []byte) error {
	return t.send(to, frame.Inputs, len(data), func(q *frame.Queue) bool {
		return q.Input(frame.Input{Shard: shard, Kind: kind, Data: data})
	})
}

// Request sends a request to a node. The id stands in the answer, and is the caller's to choose. ErrUnlinked,
// ErrOverloaded and ErrTooLarge say that it was not sent. The data is not to be changed any more.
func (t *Transport) Request(to, id uint64, data []byte) error {
	return t.send(to, frame.Requests, len(data), func(q *frame.Queue) bool { return q.Request(frame.Call{ID: id, Data: data}) })
}

// Answer answers a request of a node. With ErrUnlinked that node hears of it by itself. With ErrOverloaded or ErrTooLarge
// it does not: there is still room for a short answer (4,000 bytes) that says so, and if even that gets ErrOverloaded, the link
// is cut, of which that node hears. The data is not to be changed any more.
func (t *Transport) Answer(to, id uint64, data []byte) error {
	if len(data) > t.limits.MaxMessage {
		return t.largeAnswer(to, id, data)
	}
	return t.send(to, frame.Answers, len(data), func(q *frame.Queue) bool { return q.Answer(frame.Call{ID: id, Data: data}) })
}

func (t *Transport) send(to uint64, class frame.Class, size int, add func(*frame.Queue) bool) error {
	if size > t.limits.MaxMessage {
		return ErrTooLarge
	}
	p := t.peer(to)
	if p == nil {
		return ErrUnlinked
	}
	return p.send(class, size, add)
}
