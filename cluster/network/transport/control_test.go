package transport

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"io"
	"math/big"
	"net"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	peerv1 "github.com/granary-dev/granary/proto/granary/peer/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit"
)

// office answers calls.
type office struct {
	from  Hello
	place *peerv1.Place
	fail  error
}

func (o *office) Vote(_ context.Context, from Hello, r *peerv1.VoteRequest) (*peerv1.VoteResponse, error) {
	o.from = from
	return &peerv1.VoteResponse{Store: []byte("me"), VotedFor: r.Store}, o.fail
}
func (o *office) Join(_ context.Context, from Hello, r *peerv1.JoinRequest) (*peerv1.JoinResponse, error) {
	o.from, o.place = from, r.Place
	return &peerv1.JoinResponse{ClusterId: 0xc0ffee, Node: 7, Shards: 64}, o.fail
}
func (o *office) Boot(_ context.Context, from Hello, _ *peerv1.BootRequest) (*peerv1.BootResponse, error) {
	o.from = from
	return &peerv1.BootResponse{}, o.fail
}
func (o *office) Propose(_ context.Context, from Hello, r *peerv1.ProposeRequest) (*peerv1.ProposeResponse, error) {
	o.from = from
	return &peerv1.ProposeResponse{Index: 3, Result: r.Command}, o.fail
}
func (o *office) Report(_ context.Context, from Hello, _ *peerv1.ReportRequest) (*peerv1.ReportResponse, error) {
	o.from = from
	return &peerv1.ReportResponse{}, o.fail
}

func (o *office) Heat(_ context.Context, from Hello, r *peerv1.HeatRequest) (*peerv1.HeatResponse, error) {
	o.from = from
	return &peerv1.HeatResponse{Grains: []*granaryv1.HotGrain{{Grain: "account/1", Shard: uint64(r.GetLimit())}}}, o.fail
}

func (o *office) Ready(_ context.Context, from Hello, r *peerv1.ReadyRequest) (*peerv1.ReadyResponse, error) {
	o.from = from
	return &peerv1.ReadyResponse{Ready: r.GetShard() == 5}, o.fail
}

// TestCalls: the calls of an empty node, of a member and of a stranger, and what each may ask.
func TestCalls(t *testing.T) {
	w := newWorld(t)
	o := &office{}
	a := w.start(hello(1, 1), func(opts *Options) {
		opts.Control = o
		opts.Check = func(h Hello) error {
			if h.Node == 9 {
				return errors.New("node 9 was removed")
			}
			return nil
		}
	})
	addr := a.o.Listener.Addr().String()
	ctx := t.Context()
	empty := hello(0, 1)
	empty.ClusterID = 0
	young := w.start(empty)
	if h, err := young.Hello(ctx, addr); err != nil || h != hello(1, 1) {
		t.Errorf("hello: %v, %v", h, err)
	}
	if r, err := young.Vote(ctx, addr, &peerv1.VoteRequest{Store: []byte("store")}); err != nil || string(r.VotedFor) != "store" || o.from != empty {
		t.Errorf("vote: %v, %v, from %v", r, err, o.from)
	}
	r, err := young.Join(ctx, addr, &peerv1.JoinRequest{Store: []byte("store"), Place: &peerv1.Place{Name: "n", Zone: "z"}})
	if err != nil || r.Node != 7 || o.place.Zone != "z" {
		t.Errorf("join: %v, %v", r, err)
	}
	refusal := func(what string, err error, code codes.Code, reason, line string) {
		t.Helper()
		var got *Refusal
		if !errors.As(err, &got) || got.Code != code || got.Reason != reason || got.Message != line {
			t.Errorf("%s: %#v, want %v %s %q", what, err, code, reason, line)
		}
	}
	_, err = young.Boot(ctx, addr, &peerv1.BootRequest{})
	refusal("boot without an id", err, codes.FailedPrecondition, NoCluster,
		"a node without an id cannot register its start")
	_, err = young.Propose(ctx, addr, &peerv1.ProposeRequest{})
	refusal("proposal of no member", err, codes.FailedPrecondition, NoCluster,
		"a node without an id has not joined a cluster yet, so it cannot connect to node 1")
	_, err = young.Report(ctx, addr, &peerv1.ReportRequest{})
	refusal("report of no member", err, codes.FailedPrecondition, NoCluster,
		"a node without an id has not joined a cluster yet, so it cannot connect to node 1")
	_, err = young.Heat(ctx, addr, &peerv1.HeatRequest{})
	refusal("heat asked by no member", err, codes.FailedPrecondition, NoCluster,
		"a node without an id has not joined a cluster yet, so it cannot connect to node 1")
	_, err = young.Ready(ctx, addr, &peerv1.ReadyRequest{})
	refusal("a shard asked about by no member", err, codes.FailedPrecondition, NoCluster,
		"a node without an id has not joined a cluster yet, so it cannot connect to node 1")
	// It becomes node 7, and is linked to without a restart.
	young.Identify(hello(7, 1))
	w.mu.Lock()
	w.addrs[7] = young.o.Listener.Addr().String()
	w.mu.Unlock()
	young.id = 7
	if _, err := young.Boot(ctx, addr, &peerv1.BootRequest{}); err != nil {
		t.Error(err)
	}
	if r, err := young.Propose(ctx, addr, &peerv1.ProposeRequest{Command: []byte("c")}); err != nil || r.Index != 3 || string(r.Result) != "c" {
		t.Errorf("propose: %v, %v", r, err)
	}
	if _, err := young.Report(ctx, addr, &peerv1.ReportRequest{}); err != nil || o.from != hello(7, 1) {
		t.Errorf("report: %v, from %v", err, o.from)
	}
	if r, err := young.Heat(ctx, addr, &peerv1.HeatRequest{Limit: 5}); err != nil || r.GetGrains()[0].GetShard() != 5 {
		t.Errorf("heat: %v, %v", r, err)
	}
	if r, err := young.Ready(ctx, addr, &peerv1.ReadyRequest{Shard: 5}); err != nil || !r.GetReady() {
		t.Errorf("ready: %v, %v", r, err)
	}
	linkUp(a, young)

	o.fail = &Refusal{Code: codes.FailedPrecondition, Reason: "NOT_META_LEADER", Message: "node 2 leads the meta group", Metadata: map[string]string{"leader": "2"}}
	_, err = young.Propose(ctx, addr, &peerv1.ProposeRequest{})
	refusal("propose", err, codes.FailedPrecondition, "NOT_META_LEADER", "node 2 leads the meta group")
	if r := (*Refusal)(nil); !errors.As(err, &r) || r.Metadata["leader"] != "2" {
		t.Errorf("the hint is lost: %v", err)
	}
	o.fail = errors.New("boom")
	_, err = young.Report(ctx, addr, &peerv1.ReportRequest{})
	refusal("report", err, codes.Internal, Internal, "boom")

	stranger := hello(0, 1)
	stranger.ClusterName = "prod"
	other := w.start(stranger)
	line := `a node without an id belongs to cluster "prod", but node 1 belongs to cluster "test"`
	_, err = other.Hello(ctx, addr)
	refusal("hello of a stranger", err, codes.FailedPrecondition, OtherCluster, line)
	_, err = other.Join(ctx, addr, &peerv1.JoinRequest{})
	refusal("join of a stranger", err, codes.FailedPrecondition, OtherCluster, line)
	foreign := hello(0, 1)
	foreign.ClusterID = 0xbad
	_, err = w.start(foreign).Join(ctx, addr, &peerv1.JoinRequest{})
	refusal("join with the folder of another cluster", err, codes.FailedPrecondition, OtherCluster,
		"a node without an id belongs to cluster 0000000000000bad, but node 1 belongs to cluster 0000000000c0ffee; "+
			"both are named \"test\"")
	removed := w.start(hello(9, 1))
	_, err = removed.Propose(ctx, addr, &peerv1.ProposeRequest{})
	refusal("proposal of a removed node", err, codes.FailedPrecondition, NotMember, "node 9 was removed")

	_, err = young.Hello(ctx, "127.0.0.1:1")
	if r := (*Refusal)(nil); !errors.As(err, &r) || r.Code != codes.Unavailable || r.Reason != "" {
		t.Errorf("nobody is there: %v", err)
	}
	ctx, cancel := context.WithCancel(ctx)
	cancel()
	if _, err := young.Hello(ctx, addr); !errors.Is(err, context.Canceled) {
		t.Errorf("canceled: %v", err)
	}
	if err := young.Close(); err != nil {
		t.Error(err)
	}
	if _, err := young.Hello(t.Context(), addr); !errors.Is(err, ErrClosed) {
		t.Errorf("a closed one asks: %v", err)
	}
	if err := young.Request(1, 1, nil); !errors.Is(err, ErrUnlinked) {
		t.Errorf("a closed one sends: %v", err)
	}
}

// TestProtocol: a node that speaks a later protocol is refused by name, not misread.
func TestProtocol(t *testing.T) {
	h := hello(2, 1).proto()
	h.Protocol = 2
	if err := compare(hello(1, 1), h); err == nil ||
		err.Error() != "node 2 uses protocol 2, but node 1 uses protocol 1" {
		t.Error(err)
	}
}

// TestBadFrames: a peer that does not keep to the form loses its link, and hears why.
func TestBadFrames(t *testing.T) {
	long := &peerv1.LinkRequest{Requests: []*peerv1.Request{{Id: 1, Data: []byte("x"), More: 1 << 40}}}
	for _, test := range []struct {
		name   string
		frames []*peerv1.LinkRequest
		want   string
	}{
		{"no hello", []*peerv1.LinkRequest{{}}, "the connection does not start with a handshake"},
		{"two", []*peerv1.LinkRequest{{Hello: hello(2, 1).proto()}, {Hello: hello(2, 1).proto()}},
			"duplicate handshake"},
		{"longer than allowed", []*peerv1.LinkRequest{{Hello: hello(2, 1).proto()}, long},
			"frame: field 4: message exceeds 9437184 bytes"},
		{"no message of Raft", []*peerv1.LinkRequest{{Hello: hello(2, 1).proto()}, {Raft: []*peerv1.RaftMessage{{Shard: 1, Message: []byte{0xff}}}}}, "frame: field 2: unexpected EOF"},
	} {
		t.Run(test.name, func(t *testing.T) {
			w := newWorld(t)
			a := w.start(hello(1, 1))
			conn, err := grpc.NewClient("passthrough:///"+a.o.Listener.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = conn.Close() }()
			stream, err := peerv1.NewPeerServiceClient(conn).Link(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			for _, f := range test.frames {
				_ = stream.Send(f)
			}
			for err == nil {
				_, err = stream.Recv()
			}
			var r *Refusal
			if !errors.As(refusalOf(t.Context(), err), &r) || strings.ReplaceAll(r.Message, "\u00a0", " ") != test.want || r.Reason != BadFrame || r.Code != codes.InvalidArgument {
				t.Errorf("%v, want %s", err, test.want)
			}
			a.rec.wait("no link", func() bool { p := a.Peers(); return len(p) == 0 || !p[0].In })
		})
	}
}

// TestTLS: with credentials the links are by mutual TLS, and one without gets nowhere.
func TestTLS(t *testing.T) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "test"}, NotAfter: time.Now().Add(time.Hour),
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageDigitalSignature | x509.KeyUsageCertSign,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}}
	der, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	if err != nil {
		t.Fatal(err)
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	pool := x509.NewCertPool()
	pool.AddCert(cert)
	config := &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}, RootCAs: pool, ClientCAs: pool,
		ClientAuth: tls.RequireAndVerifyClientCert, MinVersion: tls.VersionTLS13}
	secure := func(o *Options) {
		o.ClientCredentials, o.ServerCredentials = credentials.NewTLS(config), credentials.NewTLS(config)
	}
	w := newWorld(t)
	a, b := w.start(hello(1, 1), secure), w.start(hello(2, 1), secure)
	linkUp(a, b)
	if err := a.Request(2, 1, nil); err != nil {
		t.Error(err)
	}
	plain := w.start(hello(3, 1))
	plain.Connect(1)
	plain.rec.wait("failure", func() bool { return strings.Contains(plain.rec.log(), "cannot reach peer") })
	if p := plain.Peers(); len(p) != 1 || p[0].Out {
		t.Errorf("a node without TLS is linked: %v", p)
	}
}

// TestMetrics: what was sent is counted, for each peer and class.
func TestMetrics(t *testing.T) {
	w := newWorld(t)
	a, b := w.start(hello(1, 1)), w.start(hello(2, 1))
	linkUp(a, b)
	a.Transport.Raft(2, []RaftMessage{beat(1, 1), beat(2, 1)})
	if err := a.Request(2, 1, make([]byte, 1000)); err != nil {
		t.Fatal(err)
	}
	b.rec.wait("request", func() bool { b.rec.mu.Lock(); defer b.rec.mu.Unlock(); return len(b.rec.requests) == 1 })
	a.Transport.Raft(5, []RaftMessage{beat(1, 1)})
	_ = a.Answer(5, 1, nil)
	gather := func(n *node) map[string]float64 {
		registry := prometheus.NewPedanticRegistry()
		registry.MustRegister(n.Collector())
		families, err := registry.Gather()
		if err != nil {
			t.Fatal(err)
		}
		values := map[string]float64{}
		for _, f := range families {
			for _, m := range f.GetMetric() {
				name := strings.TrimPrefix(f.GetName(), "granary_peer_")
				for _, l := range m.GetLabel() {
					name += " " + l.GetName() + "=" + l.GetValue()
				}
				values[name] = m.GetCounter().GetValue() + m.GetGauge().GetValue()
			}
		}
		return values
	}
	got, other := gather(a), gather(b)
	for name, want := range map[string]float64{
		"linked node=2": 1, "linked node=5": 0, "links_total node=2": 1, "messages_total class=raft direction=sent node=2": 2,
		"messages_total class=requests direction=sent node=2": 1, "dropped_total class=raft node=5": 1, "dropped_total class=answers node=5": 1,
		"dropped_total class=raft node=2": 0, "queue_bytes class=requests node=2": 0, "images direction=sent": 0,
	} {
		if v, ok := got[name]; !ok || v != want {
			t.Errorf("%s is %v, %v; want %v", name, v, ok, want)
		}
	}
	if v := other["messages_total class=raft direction=received node=1"]; v != 2 {
		t.Errorf("%v messages of Raft were received", v)
	}
	if v := other["bytes_total direction=received node=1"]; v < 1000 || v > 1200 {
		t.Errorf("%v bytes were received", v)
	}
}

// TestClock: a peer's clock and the way to it are known from its pings.
func TestClock(t *testing.T) {
	w := newWorld(t)
	fast := func(o *Options) { o.Limits.PingEvery = 20 * time.Millisecond }
	a := w.start(hello(1, 1), fast)
	b := w.start(hello(2, 1), fast, func(o *Options) { o.Now = func() time.Time { return time.Now().Add(3 * time.Second) } })
	linkUp(a, b)
	a.rec.wait("a ping", func() bool { return a.Peers()[0].RTT > 0 })
	if s := a.Peers()[0]; s.Offset < 2500*time.Millisecond || s.Offset > 3500*time.Millisecond || s.Peer != hello(2, 1) || s.Node != 2 {
		t.Errorf("%+v", s)
	}
}

// TestLimits: limits that do not go together are refused when the transport is made.
func TestLimits(t *testing.T) {
	for _, test := range []struct {
		l    Limits
		want string
	}{
		{Limits{RaftQueue: 1 << 20},
			"transport: a queue of 1048576 bytes cannot hold a Raft message of 16777216 bytes"},
		{Limits{AnswerQueue: 1 << 20}, "transport: a queue of 1048576 bytes cannot hold a message of 9437184 bytes"},
		{Limits{BackoffMin: time.Minute}, "transport: minimum dial backoff 1m0s exceeds the maximum 1s"},
		{Limits{Window: 10}, "transport: a window of 10 bytes is not between 64 KiB and 1 GiB"},
	} {
		if err := test.l.fill(); err == nil || err.Error() != test.want {
			t.Errorf("%v, want %s", err, test.want)
		}
	}
	l := Limits{ImageRate: -1}
	if err := l.fill(); err == nil || !strings.HasPrefix(err.Error(), "transport: negative limit") {
		t.Error(err)
	}
}

// TestCloseAmidst: Close ends all that goes on, and the receiver is not called behind it.
func TestCloseAmidst(t *testing.T) {
	w := newWorld(t)
	a, b := w.start(hello(1, 1)), w.start(hello(2, 1))
	linkUp(a, b)
	var buf bytes.Buffer
	var h ImageHeader
	b.rec.onImage = keep(&buf, &h)
	ends := make(chan struct{}, 2)
	go func() {
		for i := uint64(0); ; i++ {
			if err := a.Input(2, i, 1, make([]byte, 10_000)); errors.Is(err, ErrUnlinked) {
				ends <- struct{}{}
				return
			} else if err != nil {
				runtime.Gosched()
			}
		}
	}()
	go func() {
		_ = a.SendImage(context.Background(), 2, header, func(w io.Writer) error {
			for {
				if _, err := w.Write(make([]byte, 1<<20)); err != nil {
					return err
				}
			}
		}, nil)
		ends <- struct{}{}
	}()
	b.rec.wait("an image", func() bool { return b.images.bytesIn.Load() > 0 })
	if err := b.Close(); err != nil {
		t.Error(err)
	}
	b.rec.mu.Lock()
	inputs := len(b.rec.inputs)
	b.rec.mu.Unlock()
	for range 2 {
		select {
		case <-ends:
		case <-time.After(time.Minute):
			t.Fatal("what was sent to a closed node goes on")
		}
	}
	if len(b.rec.inputs) != inputs {
		t.Error("the receiver is called behind Close")
	}
}

// TestCloseWaits: while the receiver has something in hand, Close does not return.
func TestCloseWaits(t *testing.T) {
	w := newWorld(t)
	a, b := w.start(hello(1, 1)), w.start(hello(2, 1))
	busy, begun, closed := make(chan struct{}), make(chan struct{}), make(chan error, 1)
	release := sync.OnceFunc(func() { close(busy) })
	t.Cleanup(release)
	b.rec.onInput = func() { close(begun); <-busy }
	linkUp(a, b)
	testkit.SucceedsSoon(t, func() error { return a.Input(2, 1, 1, nil) })
	<-begun
	go func() { closed <- b.Close() }()
	select {
	case err := <-closed:
		t.Errorf("Close returned while the receiver was at work: %v", err)
		closed <- nil
	case <-time.After(200 * time.Millisecond):
	}
	release()
	if err := <-closed; err != nil {
		t.Error(err)
	}
}
