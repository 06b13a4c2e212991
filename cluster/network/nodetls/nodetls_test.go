package nodetls

import (
	"crypto/tls"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/granary-dev/granary/internal/certs"
)

func must[T any](v T, err error) T {
	check(err)
	return v
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func newStore(t *testing.T) *Store {
	dir := t.TempDir()
	check(certs.Init(dir, nil, time.Hour))
	return must(Open(dir, Require, slog.New(slog.DiscardHandler)))
}

func connects(t *testing.T, from, to credentials.TransportCredentials) bool {
	listener, server := must(net.Listen("tcp", "127.0.0.1:0")), grpc.NewServer(grpc.Creds(to))
	healthpb.RegisterHealthServer(server, health.NewServer())
	go func() { _ = server.Serve(listener) }()
	defer server.Stop()
	conn := must(grpc.NewClient(listener.Addr().String(), grpc.WithTransportCredentials(from)))
	defer conn.Close()
	_, err := healthpb.NewHealthClient(conn).Check(t.Context(), &healthpb.HealthCheckRequest{})
	return err == nil
}

func TestOnlyAdjacentModesConnect(t *testing.T) {
	s := newStore(t)
	steps := []*Store{nil, must(Open(s.dir, Allow, s.log)), must(Open(s.dir, Prefer, s.log)), s}
	for i := range steps {
		for j := range i + 1 {
			a, b := steps[i].PeerCredentials(), steps[j].PeerCredentials()
			if got := connects(t, a, b) && connects(t, b, a); got != (i-j <= 1) {
				t.Errorf("steps %d and %d connect: %v", j, i, got)
			}
		}
	}
}

func TestBothEndsMustBeNodes(t *testing.T) {
	s := newStore(t)
	own := s.current.Load()
	for name, pair := range map[string]*tls.Certificate{
		"node":       own.Pair,
		"anonymous":  {},
		"another CA": newStore(t).current.Load().Pair,
		"admin":      must(certs.LoadPair(filepath.Join(s.dir, "client.crt"), filepath.Join(s.dir, "client.key"))),
	} {
		peer := credentials.NewTLS(&tls.Config{RootCAs: own.Roots, Certificates: []tls.Certificate{*pair}})
		in, out := connects(t, peer, s.PeerCredentials()), connects(t, s.PeerCredentials(), peer)
		if want := name == "node"; in != want || out != want {
			t.Errorf("%s: accepted as client %v, as server %v", name, in, out)
		}
	}
}

func TestReload(t *testing.T) {
	s, next := newStore(t), newStore(t)
	creds, old := s.PeerCredentials(), must(Open(s.dir, Require, s.log)).PeerCredentials()
	check(must(certs.LoadCA(next.dir)).Renew(filepath.Join(next.dir, certs.NodeCert), 48*time.Hour))
	for _, name := range []string{certs.CACert, certs.NodeCert, certs.NodeKey} {
		check(os.Rename(filepath.Join(next.dir, name), filepath.Join(s.dir, name)))
		err, complete := s.Reload(), name == certs.NodeKey
		toOld, toNext := connects(t, old, creds), connects(t, creds, next.PeerCredentials())
		if (err == nil) != complete || toOld == complete || toNext != complete {
			t.Errorf("after %s: reload %v, old CA works %v, new CA works %v", name, err, toOld, toNext)
		}
	}
	registry := prometheus.NewRegistry()
	registry.MustRegister(s)
	for i, name := range []string{certs.CACert, certs.NodeCert} {
		want := must(certs.Read(filepath.Join(s.dir, name)))[0].NotAfter.Unix()
		if got := must(registry.Gather())[0].GetMetric()[i].GetGauge().GetValue(); int64(got) != want {
			t.Errorf("expiry of %s: got %v, want %v", name, got, want)
		}
	}
}
