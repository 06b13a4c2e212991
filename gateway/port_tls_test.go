package gateway_test

import (
	"context"
	"crypto/tls"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/granary-dev/granary/client"
	"github.com/granary-dev/granary/cluster/network/nodetls"
	"github.com/granary-dev/granary/gateway"
	"github.com/granary-dev/granary/internal/certs"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit"
)

// tlsNode echoes the caller's certificate name and token in the header "caller", and the name at /metrics.
type tlsNode struct {
	*node
	t   *testing.T
	dir string
}

func startTLSNode(t *testing.T, change ...func(*gateway.Options)) *tlsNode {
	n := &tlsNode{t: t, dir: t.TempDir()}
	n.check(certs.Init(n.dir, []string{"node.test"}, time.Hour))
	store, err := nodetls.Open(n.dir, nodetls.Require, slog.Default())
	n.check(err)
	echo := func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
		p, _ := peer.FromContext(ctx)
		info, _ := p.AuthInfo.(credentials.TLSInfo)
		id, _ := store.Identify(&info.State)
		token := strings.Join(metadata.ValueFromIncomingContext(ctx, "authorization"), "")
		_ = grpc.SetHeader(ctx, metadata.Pairs("caller", id.Name+token))
		return next(ctx, req)
	}
	n.node = start(t, append([]func(*gateway.Options){func(o *gateway.Options) {
		o.TLS, o.UnaryInterceptors = store.ServerConfig(), []grpc.UnaryServerInterceptor{echo}
		o.MetricsHandler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			id, _ := store.Identify(r.TLS)
			_, _ = io.WriteString(w, id.Name)
		})
	}}, change...)...)
	return n
}

func (n *tlsNode) check(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

// connect reaches this node whatever the target is called.
func (n *tlsNode) connect(target string, c client.Credentials) *grpc.ClientConn {
	options, err := c.DialOptions()
	n.check(err)
	if !strings.Contains(target, ",") {
		target = "passthrough:///" + target
	}
	dialer := func(context.Context, string) (net.Conn, error) { return net.Dial("tcp", n.addr) }
	conn, err := client.Dial(target, append(options, grpc.WithContextDialer(dialer))...)
	n.check(err)
	testkit.Cleanup(n.t, func() { _ = conn.Close() })
	return conn
}

func (n *tlsNode) caller(conn *grpc.ClientConn) (string, error) {
	var header metadata.MD
	_, err := granaryv1.NewKindServiceClient(conn).List(n.t.Context(), &granaryv1.KindServiceListRequest{},
		grpc.Header(&header))
	return strings.Join(header["caller"], ""), err
}

func TestTLSCredentials(t *testing.T) {
	t.Parallel()
	n := startTLSNode(t, func(o *gateway.Options) { o.AllowPlaintext = true })
	for want, conn := range map[string]*grpc.ClientConn{
		"admin":    n.connect("wrong.test:1,node.test:1", client.Credentials{CertsDir: n.dir}),
		"Bearer a": n.connect("node.test:1", client.Credentials{CertsDir: n.dir, Token: "a"}),
		"Bearer b": n.connect("[::1]:1,localhost:1", client.Credentials{Token: "b"}),
		"":         n.connect(n.addr, client.Credentials{CAFile: n.dir + "/ca.crt"}),
	} {
		if got, err := n.caller(conn); err != nil || got != want {
			t.Errorf("got %q, %v; want %q", got, err, want)
		}
	}
}

func TestTLSMisconfigurationIsFinal(t *testing.T) {
	t.Parallel()
	n, plain := startTLSNode(t), startTLSNode(t, func(o *gateway.Options) { o.TLS = nil })
	for want, conn := range map[string]*grpc.ClientConn{
		"requires TLS":      n.connect(n.addr, client.Credentials{}),
		"does not use TLS":  plain.connect(plain.addr, client.Credentials{CertsDir: n.dir}),
		"unknown authority": n.connect(n.addr, client.Credentials{CertsDir: plain.dir}),
		"not wrong.test":    n.connect("wrong.test:1,wrong.test:2", client.Credentials{CertsDir: n.dir}),
		"rejected this":     n.connect(n.addr, client.Credentials{CertsDir: plain.dir, CAFile: n.dir + "/ca.crt"}),
		"token without TLS": plain.connect("node.test:1", client.Credentials{Token: "a"}),
		"refusing to send":  plain.connect("node.test:1,node.test:2", client.Credentials{Token: "a"}),
	} {
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		_, unary := n.caller(conn)
		_, subscribe := client.Subscribe(ctx, conn, &granaryv1.SubscribeRequest{}).Next()
		producer, err := client.NewProducer(conn, client.ProducerOptions{})
		n.check(err)
		n.check(producer.Publish(ctx, charged("account/1", "", 1), nil))
		for i, err := range []error{unary, subscribe, producer.Flush(ctx), producer.Close()} {
			if status.Code(err) != codes.Unauthenticated || !strings.Contains(err.Error(), want) {
				t.Errorf("call %d: got %v, want UNAUTHENTICATED with %q", i, err, want)
			}
		}
		cancel()
	}
}

func TestTLSServesJSON(t *testing.T) {
	t.Parallel()
	n := startTLSNode(t)
	roots, err := certs.Read(n.dir + "/ca.crt")
	n.check(err)
	pair, err := certs.LoadPair(n.dir+"/client.crt", n.dir+"/client.key")
	n.check(err)
	for _, major := range []int{1, 2} {
		transport := &http.Transport{Protocols: new(http.Protocols),
			TLSClientConfig: &tls.Config{RootCAs: certs.Pool(roots), Certificates: []tls.Certificate{*pair}}}
		transport.Protocols.SetHTTP1(major == 1)
		transport.Protocols.SetHTTP2(major == 2)
		defer transport.CloseIdleConnections()
		read := func(r *http.Response, err error) string {
			n.check(err)
			defer r.Body.Close()
			body, err := io.ReadAll(r.Body)
			if n.check(err); r.ProtoMajor != major {
				t.Errorf("got %s, want HTTP/%d", r.Proto, major)
			}
			return string(body)
		}
		web, url := http.Client{Transport: transport}, "https://"+n.addr
		large := strings.NewReader("{" + strings.Repeat(" ", 1<<20) + "}") // beyond the first flow control window
		kinds := read(web.Post(url+granaryv1.KindService_List_FullMethodName, "application/json", large))
		if name := read(web.Get(url + "/metrics")); name != "admin" || !strings.Contains(kinds, `"account"`) {
			t.Errorf("HTTP/%d: caller %q, kinds %.200s", major, name, kinds)
		}
	}
	r, err := n.web.Get("http://" + n.addr + "/metrics")
	n.check(err)
	if _ = r.Body.Close(); r.StatusCode != http.StatusUnauthorized {
		t.Errorf("plaintext got %s", r.Status)
	}
}

func TestTLSIdleConnectionServesGRPC(t *testing.T) {
	t.Parallel()
	n := startTLSNode(t, func(o *gateway.Options) { o.Limits.SniffTimeout = 200 * time.Millisecond })
	conn := n.connect(n.addr, client.Credentials{CertsDir: n.dir})
	conn.Connect()
	testkit.Eventually(t, "the connection is ready", func() bool { return conn.GetState() == connectivity.Ready })
	time.Sleep(400 * time.Millisecond)
	state := conn.GetState()
	if _, err := n.caller(conn); err != nil || state != connectivity.Ready {
		t.Errorf("state %v: %v", state, err)
	}
}

func TestTLSClientFilesRotate(t *testing.T) {
	t.Parallel()
	n, dir := startTLSNode(t), t.TempDir()
	ca, err := certs.LoadCA(n.dir)
	n.check(err)
	issue := func(name string, validity time.Duration) {
		n.check(os.RemoveAll(dir))
		n.check(ca.IssueClient(dir, name, nil, validity))
		n.check(os.WriteFile(dir+"/token", []byte(name+"\n"), 0o600))
	}
	issue("old", 4*time.Second)
	conn := n.connect(n.addr, client.Credentials{CertsDir: dir, TokenFile: dir + "/token",
		CertFile: dir + "/client.crt", KeyFile: dir + "/client.key"})
	got, err := n.caller(conn)
	if got != "oldBearer old" {
		t.Fatalf("got %q, %v", got, err)
	}
	issue("new", time.Hour)
	testkit.Eventually(t, "the new files are used", func() bool {
		if got, err = n.caller(conn); err != nil && status.Code(err) != codes.Unavailable {
			t.Fatalf("got %q, %v", got, err)
		}
		return got == "newBearer new"
	})
}
