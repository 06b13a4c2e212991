package node

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/granary-dev/granary/grains/catalog"
	"github.com/granary-dev/granary/internal/netaddr"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/simtime"
)

func loopbackProcess() ProcessOptions {
	return ProcessOptions{
		Options: Options{DataDir: "data", FS: vfs.NewMem(), Catalog: catalog.Builtin(), Shards: 1},
		Cluster: ClusterOptions{Name: "granary", Insecure: true, ListenPeer: "127.0.0.1:0", ListenGossip: "127.0.0.1:0"},
		Listen:  "127.0.0.1:0",
	}
}

func awaitReadyz(t *testing.T, address string, code int, text string) {
	t.Helper()
	testkit.SucceedsSoon(t, func() error {
		if got, body := fetch(t, "http://"+address+"/readyz"); got != code || !strings.Contains(body, text) {
			return fmt.Errorf("/readyz: %d %q, want %d %q", got, body, code, text)
		}
		return nil
	})
}

func TestProbesAnswerWhileWaitingForPeers(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	o := loopbackProcess()
	o.Listener, o.Cluster.Expect = l, 3
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	ended := make(chan error, 1)
	go func() {
		_, err := Serve(ctx, o)
		ended <- err
	}()
	awaitReadyz(t, l.Addr().String(), http.StatusServiceUnavailable, "not in a cluster yet")
	if code, _ := fetch(t, "http://"+l.Addr().String()+"/healthz"); code != http.StatusOK {
		t.Errorf("/healthz: %d", code)
	}
	cancel()
	if err := <-ended; err == nil || l.Close() == nil {
		t.Errorf("a canceled start must fail and close the port: %v", err)
	}
}

func TestReadyzFollowsTheQuorum(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newThree(t, 3, 1)
		c.start(0, 1, 2)
		c.level(3)
		awaitReadyz(t, c.procs[0].Addr(), http.StatusOK, "ok")
		c.stopNode(1)
		c.stopNode(2)
		awaitReadyz(t, c.procs[0].Addr(), http.StatusServiceUnavailable, "")
		c.start(1)
		awaitReadyz(t, c.procs[0].Addr(), http.StatusOK, "ok")
	})
}

func TestWildcardsAreNotAdvertised(t *testing.T) {
	t.Parallel()
	o := loopbackProcess()
	o.Cluster.AdvertiseAPI, o.Cluster.AdvertisePeer, o.Cluster.AdvertiseGossip = ":1", "0.0.0.0:2", "[::]:3"
	p, err := Serve(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	info := p.node.cluster.net.Place()
	got := info.GetClientAddress() + " " + info.GetPeerAddress() + " " + info.GetGossipAddress()
	if want := "127.0.0.1:1 127.0.0.1:2 127.0.0.1:3"; got != want {
		t.Errorf("advertised %s, want %s", got, want)
	}
	if err := p.Shutdown(context.Background()); err != nil {
		t.Error(err)
	}
	inherited := ClusterOptions{ListenPeer: ":0", ListenGossip: "[::]:0"}
	for _, address := range []string{inherited.advertised("", "[::]:1"), inherited.advertisedGossip()} {
		if netaddr.IsWildcard(netaddr.Host(address)) {
			t.Errorf("advertised %q for a wildcard listener", address)
		}
	}
}
