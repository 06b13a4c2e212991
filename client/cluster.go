package client

import (
	"cmp"
	"context"
	"errors"
	"hash/maphash"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/internal/retry"
	"github.com/granary-dev/granary/internal/rpcretry"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// When a [Cluster] asks for the table of leaders and the nodes.
const (
	// refreshEvery is how often it asks when all goes well.
	refreshEvery = 5 * time.Second
	// refreshSoon is the shortest time between two tries, and the pause behind one that failed.
	refreshSoon = 200 * time.Millisecond
	// refreshTimeout is how long an answer may take.
	refreshTimeout = 3 * time.Second
	// returnTimeout is how long it may take to go back home.
	returnTimeout = time.Second
)

// Cluster is a connection to a cluster. It has a home, the first of its targets that answers, and when that is lost goes to
// another node: one that it was given, or one that it has learnt of. Each client has an order of its own for them, so that those
// who lose a node spread over all others. When home answers again they return, or all of them would be with one node after the
// others were restarted: a producer's stream ends with what is answered and goes on at home, other streams stay where they are.
//
// Unary calls that name a grain (Ask, Get, History, Query, and Publish and GetFeatures by their first) go to the leader
// of its shard, if that is known. This only saves a hop: if the leader fails or has changed, the call goes home.
//
// Everything else goes home: other calls, subscriptions, and the streams of producers. The stream of a producer cannot be
// split over leaders: its session has one epoch and one order of batches, which one node keeps. That node forwards. To spread
// producers over nodes give each a connection of its own, with the targets in another order.
//
// It is used as any connection: for the generated clients, [NewProducer], [Ask], [Query] and [Subscribe]. It may be used by
// many goroutines.
type Cluster struct {
	options []grpc.DialOption
	given   []string
	seed    maphash.Seed // of the order of homes
	homes   *addresses
	home    *grpc.ClientConn

	settled string       // where home was reached when it was to stay there; of follow
	returns atomic.Int64 // how often home was moved back there

	poked  chan struct{}
	cancel context.CancelFunc
	tasks  sync.WaitGroup

	mu      sync.Mutex
	leaders leaders
	links   map[string]*link // to leaders, by address
}

// link is a connection to a node that leads shards.
type link struct {
	conn     *grpc.ClientConn
	calls    int // under way
	watchdog *watchdog
	silent   atomic.Bool
}

// newLink returns a link that is not used while its node is silent.
func (c *Cluster) newLink(conn *grpc.ClientConn) *link {
	l := &link{conn: conn}
	generation := new(atomic.Int64)
	leave := func(_ int64, answered <-chan struct{}) func() {
		l.silent.Store(true)
		generation.Add(1)
		c.poke()
		go func() {
			<-answered
			l.silent.Store(false)
		}()
		return nil // the answer to the probe brings the calls back
	}
	l.watchdog = &watchdog{conn: conn, generation: generation, leave: leave}
	return l
}

// ErrNoTargets refuses a cluster of no nodes.
var ErrNoTargets = errors.New("no target address given")

// DialCluster makes a connection to the cluster of which the targets, each HOST:PORT, are nodes, without waiting for it; one
// that lives is enough. Options are as for [Dial], and hold for the connections to all nodes. Close ends it.
func DialCluster(targets []string, options ...grpc.DialOption) (*Cluster, error) {
	if len(targets) == 0 {
		return nil, ErrNoTargets
	}
	given, err := splitTargets(strings.Join(targets, ","))
	if err != nil {
		return nil, err
	}
	options = append(slices.Clip(options), new(throttle))
	c := &Cluster{options: options, given: given, seed: maphash.MakeSeed(), homes: &addresses{list: given}, poked: make(chan struct{}, 1), links: map[string]*link{}}
	if c.home, err = dialOne(c.homes, options); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	c.cancel = cancel
	c.tasks.Go(func() { c.follow(ctx) })
	return c, nil
}

// Close ends the connections; calls under way fail.
func (c *Cluster) Close() error {
	c.cancel()
	c.tasks.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	err := c.home.Close()
	for _, l := range c.links {
		err = errors.Join(err, l.conn.Close())
	}
	c.links, c.leaders = nil, leaders{}
	return err
}

// Nodes are the addresses that may become home, in the order in which they are tried.
func (c *Cluster) Nodes() []string { return c.homes.all() }

// GetState is the state of the connection with home.
func (c *Cluster) GetState() connectivity.State { return c.home.GetState() }

// Leader is the address of the node that leads the shard of a grain ("kind/key"), as far as is known.
func (c *Cluster) Leader(grain string) (address string, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.leaders.of(grain)
}

// NewStream is part of [grpc.ClientConnInterface]. Streams go home.
func (c *Cluster) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, options ...grpc.CallOption) (grpc.ClientStream, error) {
	returns := c.returns.Load()
	stream, err := c.home.NewStream(ctx, desc, method, options...)
	if err != nil || method != granaryv1.EventService_PublishStream_FullMethodName {
		return stream, err
	}
	return &producerStream{stream, &c.returns, returns}, nil
}

// producerStream ends when its connection has moved: nothing more is sent, and what was sent is answered.
type producerStream struct {
	grpc.ClientStream
	moves   *atomic.Int64
	atStart int64
}

// SendMsg is part of [grpc.ClientStream].
func (s *producerStream) SendMsg(m any) error {
	if s.moves.Load() == s.atStart {
		return s.ClientStream.SendMsg(m)
	}
	_ = s.CloseSend() // it never fails
	return io.EOF
}

// Invoke is part of [grpc.ClientConnInterface].
func (c *Cluster) Invoke(ctx context.Context, method string, args, reply any, options ...grpc.CallOption) error {
	if l := c.linkTo(grainOf(args)); l != nil {
		via := func(conn *grpc.ClientConn) attemptFunc {
			return func(ctx context.Context, reply any) error { return conn.Invoke(ctx, method, args, reply, options...) }
		}
		var second attemptFunc
		if hedgeable(args, reply, options) {
			second = via(c.home)
		}
		err := l.watchdog.hedge(ctx, reply, via(l.conn), second)
		c.leave(l)
		if err == nil || rpcretry.Ended(ctx) || isFinal(err) || !c.mayAskHome(err, args) {
			return err
		}
		c.poke()
		if !waitAsAsked(ctx, err) {
			return err
		}
	}
	err := c.home.Invoke(ctx, method, args, reply, options...)
	if err != nil && lostLeader(reasonOf(err)) {
		c.poke()
	}
	return err
}

// mayAskHome tells whether another node may be asked what the leader did not answer: nothing has happened yet, or nothing
// happens twice.
func (c *Cluster) mayAskHome(err error, args any) bool {
	switch status.Code(err) {
	case codes.Unavailable, codes.ResourceExhausted:
		if p, ok := args.(*granaryv1.PublishRequest); ok && len(p.GetEvents()) > 1 {
			return repeatable(args) // the reason is that of the first shard, and another one may have taken its part
		}
		return repeatable(args) || lostLeader(reasonOf(err))
	}
	return false
}

// waitAsAsked waits as long as a node asked to. It returns false if there is no time for that.
func waitAsAsked(ctx context.Context, err error) bool {
	pause, _ := pauseAsked(err)
	if pause <= 0 || lostLeader(reasonOf(err)) {
		return true
	}
	return endsInTime(ctx, pause) && retry.Sleep(ctx, pause+rand.N(pause/4+1))
}

// lostLeader tells whether a call failed because a shard is led elsewhere, or nowhere. Then nothing was taken.
func lostLeader(reason string) bool {
	return reason == "NOT_LEADER" || reason == "NO_LEADER" || reason == reasonStarting
}

// reasonOf is the reason of the ErrorInfo of a status; empty if it has none.
func reasonOf(err error) string {
	for _, d := range status.Convert(err).Details() {
		if info, ok := d.(*errdetails.ErrorInfo); ok {
			return info.GetReason()
		}
	}
	return ""
}

// grainOf is the grain that a request is about, by which it is routed; empty if there is none.
func grainOf(req any) string {
	switch r := req.(type) {
	case *granaryv1.PublishRequest:
		if len(r.GetEvents()) > 0 {
			return r.GetEvents()[0].GetGrain()
		}
	case *granaryv1.AskRequest:
		return r.GetEvent().GetGrain()
	case *granaryv1.GetRequest:
		return r.GetGrain()
	case *granaryv1.HistoryRequest:
		return r.GetGrain()
	case *granaryv1.QueryRequest:
		return r.GetGrain()
	case *appv1.CallActorRequest:
		return Actor{r.GetApp(), r.GetActor(), r.GetKey()}.grain()
	case *appv1.GetActorRequest:
		return Actor{r.GetApp(), r.GetActor(), r.GetKey()}.grain()
	case *appv1.GetFeaturesRequest:
		if len(r.GetKeys()) > 0 {
			return "granary.entity/" + r.GetApp() + "/" + r.GetEntity() + "/" + r.GetKeys()[0]
		}
	}
	return ""
}

// linkTo is the link to the leader of a grain's shard if there is one that stands, else nil. leave must follow.
func (c *Cluster) linkTo(grain string) *link {
	if grain == "" {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	address, ok := c.leaders.of(grain)
	if !ok {
		return nil
	}
	l := c.links[address]
	if !l.stands() {
		return nil
	}
	l.calls++
	return l
}

// stands tells whether there is a link that can be used at once. What does not stand is not waited for, as home is there, but connected.
func (l *link) stands() bool {
	if l == nil || l.silent.Load() {
		return false
	}
	s := l.conn.GetState()
	if s == connectivity.Idle {
		l.conn.Connect()
	}
	return s == connectivity.Ready
}

func (c *Cluster) leave(l *link) {
	c.mu.Lock()
	defer c.mu.Unlock()
	l.calls--
}

// poke lets the table be asked for soon.
func (c *Cluster) poke() {
	select {
	case c.poked <- struct{}{}:
	default:
	}
}

// follow keeps the table and the nodes as new as they need be, until ctx ends.
func (c *Cluster) follow(ctx context.Context) {
	version := ""
	for {
		pause := refreshEvery
		table, err := c.refresh(ctx, version)
		switch {
		case status.Code(err) == codes.Unimplemented:
			return // a node without a cluster
		case status.Code(err) == codes.Unauthenticated || status.Code(err) == codes.PermissionDenied:
			// An early retry would only fill the audit log.
		case err != nil:
			asked, _ := pauseAsked(err)
			pause = max(refreshSoon, asked)
		default:
			version = table
		}
		soon := time.NewTimer(refreshSoon)
		select {
		case <-soon.C:
		case <-ctx.Done():
			soon.Stop()
			return
		}
		later := time.NewTimer(pause - refreshSoon)
		select {
		case <-later.C:
		case <-c.poked:
			later.Stop()
		case <-ctx.Done():
			later.Stop()
			return
		}
	}
}

// refresh asks for the nodes and for the table, and returns its version.
func (c *Cluster) refresh(ctx context.Context, version string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, refreshTimeout)
	defer cancel()
	service := granaryv1.NewClusterServiceClient(c.home)
	var at peer.Peer
	nodes, err := service.ListNodes(ctx, &granaryv1.ListNodesRequest{}, grpc.Peer(&at))
	if err != nil {
		return "", err
	}
	list := homes(c.given, c.homes.all()[0], nodes.GetNodes(), c.seed)
	c.homes.set(list)
	table, err := service.Table(ctx, &granaryv1.TableRequest{Known: version})
	if err != nil {
		return "", err
	}
	if err := c.take(table, list); err != nil {
		return "", err
	}
	if at.Addr != nil && at.Addr.String() != c.settled {
		c.goHome(ctx, list, at.Addr.String())
	}
	return table.GetVersion(), nil
}

// goHome moves home from a node, told by where it was reached, to the first of the list, if that is another one. It must have led shards before,
// so that there is a link, and answer over it.
func (c *Cluster) goHome(ctx context.Context, list []string, at string) {
	c.mu.Lock()
	first := c.links[list[0]]
	c.mu.Unlock()
	if !first.stands() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, returnTimeout)
	defer cancel()
	answers := func(conn grpc.ClientConnInterface) string {
		var p peer.Peer
		if _, err := granaryv1.NewClusterServiceClient(conn).ListNodes(ctx, &granaryv1.ListNodesRequest{}, grpc.Peer(&p)); err != nil || p.Addr == nil {
			return ""
		}
		return p.Addr.String()
	}
	there := answers(first.conn)
	if there == "" {
		return
	}
	// Whatever comes of it, it is not tried again before home is lost: other calls wait meanwhile. It may be the same node by another address.
	c.settled = at
	if there == at {
		return
	}
	c.homes.set(list[:1]) // gRPC leaves a node only when it is not in the list; calls under way end there
	defer c.homes.set(list)
	for range 10 { // gRPC takes the list in its own time
		if answers(c.home) == there {
			c.settled = there
			c.returns.Add(1)
			return
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// homes is the order in which a client looks for a home: first where it looked first so far, then all nodes that stay, by a hash that is
// another one for each client. Where the nodes call themselves by other names than those that were given, as behind a proxy, they may be
// out of reach, and come last.
func homes(given []string, first string, nodes []*granaryv1.Node, seed maphash.Seed) []string {
	var learnt, leaving []string
	for _, n := range nodes {
		switch {
		case !callable(n.GetApiAddress()):
		case n.GetDrain() == granaryv1.DrainState_DRAIN_STATE_UNSPECIFIED:
			learnt = append(learnt, n.GetApiAddress())
		default:
			leaving = append(leaving, n.GetApiAddress())
		}
	}
	slices.SortFunc(learnt, func(a, b string) int { return cmp.Compare(maphash.String(seed, a), maphash.String(seed, b)) })
	if slices.Contains(learnt, first) {
		learnt = slices.Insert(learnt, 0, first)
	}
	reached := func(a string) bool { return slices.Contains(given, a) }
	if slices.ContainsFunc(learnt, reached) || slices.ContainsFunc(leaving, reached) {
		return unique(slices.Concat(learnt, leaving, given))
	}
	return unique(slices.Concat(given, learnt, leaving))
}

// take puts a table into force, with links to those who lead by it and none to those who are no nodes any more.
func (c *Cluster) take(t *granaryv1.TableResponse, nodes []string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !t.GetUnchanged() {
		c.leaders = c.leaders.newer(t.GetShards())
	}
	wanted := c.leaders.addresses()
	for address, l := range c.links {
		if l.calls == 0 && !slices.Contains(wanted, address) && !slices.Contains(nodes, address) {
			_ = l.conn.Close()
			delete(c.links, address)
		}
	}
	for _, address := range wanted {
		if c.links[address] != nil {
			continue
		}
		// What the leader does not answer is asked at home, and tried again there.
		options := append(slices.Clone(c.options), noRetries{grpc.WithDisableRetry()})
		conn, err := dialOne(&addresses{list: []string{address}}, options)
		if err != nil {
			return err
		}
		conn.Connect()
		c.links[address] = c.newLink(conn)
	}
	return nil
}

// leaders is who leads which part of the hash.
type leaders struct{ shards []*granaryv1.TableShard } // in the order of their hashes

// of a grain.
func (l leaders) of(grain string) (address string, ok bool) {
	kind, key, ok := strings.Cut(grain, "/")
	if !ok || len(l.shards) == 0 {
		return "", false
	}
	hash := GrainHash(kind, key)
	i, _ := slices.BinarySearchFunc(l.shards, hash, func(s *granaryv1.TableShard, h uint64) int {
		if s.GetLastHash() < h {
			return -1
		}
		return 1
	})
	if i == len(l.shards) || l.shards[i].GetFirstHash() > hash {
		return "", false
	}
	address = l.shards[i].GetLeaderAddress()
	return address, callable(address)
}

// newer is the table that is told, but for shards of which the term shows that the one told is older.
func (l leaders) newer(told []*granaryv1.TableShard) leaders {
	known := map[uint64]*granaryv1.TableShard{}
	for _, s := range l.shards {
		known[s.GetId()] = s
	}
	out := leaders{shards: make([]*granaryv1.TableShard, 0, len(told))}
	for _, s := range told {
		if k := known[s.GetId()]; k != nil && s.GetTerm() < k.GetTerm() && k.GetFirstHash() == s.GetFirstHash() && k.GetLastHash() == s.GetLastHash() && s.GetLeader() != 0 {
			s = k
		}
		out.shards = append(out.shards, proto.CloneOf(s))
	}
	slices.SortFunc(out.shards, func(a, b *granaryv1.TableShard) int {
		if a.GetFirstHash() < b.GetFirstHash() {
			return -1
		}
		return 1
	})
	return out
}

func (l leaders) addresses() (list []string) {
	for _, s := range l.shards {
		if callable(s.GetLeaderAddress()) {
			list = append(list, s.GetLeaderAddress())
		}
	}
	return unique(list)
}
