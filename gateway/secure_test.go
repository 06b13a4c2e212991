package gateway_test

import (
	"context"
	"crypto/tls"
	"io"
	"log/slog"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/network/nodetls"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/gateway"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app/kinds"
	"github.com/granary-dev/granary/grains/catalog"
	"github.com/granary-dev/granary/grains/system/importlog"
	"github.com/granary-dev/granary/grains/system/keyring"
	"github.com/granary-dev/granary/grains/system/queue"
	"github.com/granary-dev/granary/internal/auth"
	"github.com/granary-dev/granary/internal/certs"
	clusternode "github.com/granary-dev/granary/node"
	"github.com/granary-dev/granary/persistence/retention"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/testnode"
)

func orPanic[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// secured is a set of real shards behind gateways with TLS. Its clock moves only when told to.
type secured struct {
	routing.Router
	t       *testing.T
	dir     string
	catalog *grains.Catalog
	admin   caller
	clock   atomic.Int64
	outage  atomic.Bool
	prepare func(*gateway.Gateway)

	mu  sync.Mutex
	log strings.Builder
}

func (s *secured) Read(shard uint64, r *actors.Read) error {
	if s.outage.Load() {
		return routing.ErrStopping
	}
	return s.Router.Read(shard, r)
}

func (s *secured) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.log.Write(p)
}

func (s *secured) logged() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.log.String()
}

func (s *secured) advance(d time.Duration) { s.clock.Add(int64(d)) }

func startSecured(t *testing.T, extra ...*grains.Definition) *secured {
	s := &secured{t: t, dir: t.TempDir(), prepare: func(*gateway.Gateway) {}}
	s.clock.Store(time.Now().UnixNano())
	s.catalog = orPanic(grains.NewCatalog(
		append(catalog.Definitions(), importlog.Kind.MustDefine(), keyring.Kind.MustDefine(),
			retention.Kind.MustDefine())...))
	s.catalog = orPanic(grains.NewCatalog(slices.Concat(kinds.All(), queue.Kinds(), s.catalog.Kinds(), extra)...))
	if err := certs.Init(s.dir, []string{"127.0.0.1"}, 100*time.Hour); err != nil {
		t.Fatal(err)
	}
	s.Router = testnode.Start(t, clusternode.Options{Catalog: s.catalog, Logger: slog.New(slog.DiscardHandler)})
	s.admin = s.serve().withCertificate(s.dir)
	return s
}

// serve starts another gateway and returns a caller without credentials.
func (s *secured) serve(change ...func(*gateway.Options)) caller {
	log := slog.New(slog.NewTextHandler(s, &slog.HandlerOptions{Level: slog.LevelWarn}))
	store, ok := orPanic(nodetls.Open(s.dir, nodetls.Require, log)), func(http.ResponseWriter, *http.Request) {}
	o := gateway.Options{Catalog: s.catalog, Router: s, Cluster: town{}, Logger: log, TLS: store.ServerConfig(),
		MetricsHandler: http.HandlerFunc(ok), ProfileHandler: http.HandlerFunc(ok),
		Auth: gateway.AuthOptions{Identify: store.Identify, Now: func() time.Time { return time.Unix(0, s.clock.Load()) }},
	}
	for _, c := range change {
		c(&o)
	}
	g, l := gateway.New(o), orPanic(net.Listen("tcp", "127.0.0.1:0"))
	s.prepare(g)
	go func() { _ = g.Serve(l) }()
	testkit.Cleanup(s.t, func() { g.Stop(context.WithoutCancel(s.t.Context())) })
	return caller{s: s, gateway: g, addr: l.Addr().String()}.withCertificate("")
}

func (s *secured) createKey(req *v1.CreateKeyRequest) string {
	return orPanic(v1.NewAuthServiceClient(s.admin.conn).CreateKey(s.t.Context(), req)).Token
}

func (s *secured) key(name string, roles ...string) string {
	return s.createKey(&v1.CreateKeyRequest{Name: name, Roles: roles})
}

func (s *secured) expiringKey(ttl time.Duration) string {
	return s.createKey(&v1.CreateKeyRequest{Name: "brief", Roles: []string{"admin"}, Ttl: durationpb.New(ttl)})
}

func (s *secured) revokeKey(token string) {
	id, _ := auth.KeyID(token)
	s.admin.expect("", "AuthService/RevokeKey", &v1.RevokeKeyRequest{Id: id})
}

func (s *secured) certificate(validity time.Duration, role string) (dir string) {
	dir = s.t.TempDir()
	if err := orPanic(certs.LoadCA(s.dir)).IssueClient(dir, "alice", []string{role}, validity); err != nil {
		s.t.Fatal(err)
	}
	return dir
}

func (s *secured) revokeCertificate(dir string) {
	fingerprint := auth.Fingerprint(orPanic(certs.Read(filepath.Join(dir, "client.crt")))[0])
	s.admin.expect("", "AuthService/RevokeCertificate", &v1.RevokeCertificateRequest{Fingerprint: fingerprint})
}

// caller is a client of one gateway.
type caller struct {
	s           *secured
	gateway     *gateway.Gateway
	addr, token string
	conn        *grpc.ClientConn
	web         *http.Client
}

func (c caller) withToken(token string) caller {
	c.token = token
	return c
}

func (c caller) withCertificate(dir string) caller { return c.withKeyPair(dir, "client") }

func (c caller) withKeyPair(dir, name string) caller {
	config := &tls.Config{RootCAs: certs.Pool(orPanic(certs.Read(filepath.Join(c.s.dir, "ca.crt"))))}
	if path := filepath.Join(dir, name); dir != "" {
		config.Certificates = []tls.Certificate{orPanic(tls.LoadX509KeyPair(path+".crt", path+".key"))}
	}
	c.conn = orPanic(grpc.NewClient(c.addr, grpc.WithTransportCredentials(credentials.NewTLS(config))))
	c.web = &http.Client{Transport: &http.Transport{TLSClientConfig: config}}
	testkit.Cleanup(c.s.t, func() { _ = c.conn.Close(); c.web.CloseIdleConnections() })
	return c
}

// open starts a call of any shape and sends its first request.
func (c caller) open(path string, req proto.Message) grpc.ClientStream {
	ctx, cancel := context.WithTimeout(c.s.t.Context(), time.Minute)
	c.s.t.Cleanup(cancel)
	if c.token != "" {
		ctx = metadata.AppendToOutgoingContext(ctx, "authorization", "Bearer "+c.token)
	}
	if path[0] != '/' {
		path = "/granary.v1." + path
	}
	bidi := strings.HasSuffix(path, "PublishStream") || strings.HasSuffix(path, "ReflectionInfo") ||
		strings.HasSuffix(path, "StreamEvents")
	stream := orPanic(c.conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true, ClientStreams: bidi}, path))
	_ = stream.SendMsg(req) // RecvMsg returns the status
	return stream
}

func (c caller) call(path string, req proto.Message) failure {
	return grpcFailure(c.open(path, req).RecvMsg(&emptypb.Empty{}))
}

// expect checks the reason of a call; "" means success.
func (c caller) expect(reason, path string, req proto.Message) failure {
	c.s.t.Helper()
	f := c.call(path, req)
	if f.reason != reason || reason == "" && f.code != 0 {
		c.s.t.Errorf("%s %v: got %+v, want reason %q", path, req, f, reason)
	}
	return f
}

func (c caller) fetch(pattern, contentType, body string) failure {
	method, path, ok := strings.Cut(pattern, " ")
	if !ok {
		method, path = http.MethodPost, pattern
	}
	req := orPanic(http.NewRequestWithContext(c.s.t.Context(), method, "https://"+c.addr+path, reader(body)))
	req.Header.Set("Content-Type", contentType)
	if c.token != "" {
		req.Header.Set("Authorization", "Bearer "+c.token)
	}
	res := orPanic(c.web.Do(req))
	defer res.Body.Close()
	if text := orPanic(io.ReadAll(res.Body)); res.StatusCode != http.StatusOK {
		return webFailure(c.s.t, text)
	}
	return failure{}
}
