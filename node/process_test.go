package node

import (
	"context"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/granary-dev/granary/grains/catalog"
	"github.com/granary-dev/granary/internal/network"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/simnet"
	"github.com/granary-dev/granary/test/testkit/simtime"
	"github.com/granary-dev/granary/test/testkit/testclient"
)

// TestProfilesAreServedWhenAsked: what the runtime tells of the process is there with the option, and only then.
func TestProfilesAreServedWhenAsked(t *testing.T) {
	for _, asked := range []bool{true, false} {
		p, err := Serve(t.Context(), ProcessOptions{
			Options: Options{DataDir: "data", FS: vfs.NewMem(), Catalog: catalog.Builtin(), Shards: 2}, Listen: "127.0.0.1:0", Profiles: asked,
		})
		if err != nil {
			t.Fatal(err)
		}
		for path, want := range map[string]string{"/debug/pprof/": "goroutine", "/debug/pprof/heap?debug=1": "heap profile", "/debug/pprof/cmdline": "\x00"} {
			got, body := fetch(t, "http://"+p.Addr()+path)
			served := asked && !strings.HasSuffix(path, "cmdline") // flags may hold what is nobody's business
			if (got == http.StatusOK) != served || served && !strings.Contains(body, want) {
				t.Errorf("asked for: %v; GET %s answers %d with\n%.200s", asked, path, got, body)
			}
		}
		if err := p.Shutdown(context.Background()); err != nil {
			t.Fatal(err)
		}
	}
}

func fetch(t *testing.T, url string) (status int, body string) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, http.NoBody)
	if err != nil {
		t.Fatal(err)
	}
	req.Close = true
	res, err := simnet.HTTPClient().Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	b, err := io.ReadAll(res.Body)
	if err != nil {
		t.Fatal(err)
	}
	return res.StatusCode, string(b)
}

type watchedListener struct {
	net.Listener
	onClose func()
}

func (l *watchedListener) Close() error {
	l.onClose()
	return l.Listener.Close()
}

// TestClientsGoFirst checks that a stopping node ends its streams before it transfers a leadership. Otherwise their
// clients would wait for every transfer.
func TestClientsGoFirst(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newThree(t, 3, 1) // with more shards, the planner would start transfers too
		var listeners [3]watchedListener
		c.change = func(i int, o *ProcessOptions) {
			l, err := network.Listen(t.Context(), o.Listen)
			c.must(err)
			listeners[i] = watchedListener{l, func() {}}
			o.Listener = &listeners[i]
		}
		c.start(0, 1, 2)
		c.level(3) // or there may be nobody to hand over to
		const shard = 1
		_, leader := c.follower(shard)
		p := c.procs[leader]
		conn, err := testclient.Dial(p.Addr())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		stream, err := granaryv1.NewEventServiceClient(conn).PublishStream(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if err := stream.Send(&granaryv1.PublishStreamRequest{Batch: 1,
			Events: []*granaryv1.Event{probeWire(t, keyOn(p.node, "probe", shard), 1)}}); err != nil {
			t.Fatal(err)
		}
		if _, err := stream.Recv(); err != nil { // so that the node knows of the stream
			t.Fatal(err)
		}
		transfers := &p.node.cluster.control.Transfers
		before := transfers.Load()
		var atClose []uint64 // the gateway closes its listener after its last stream
		listeners[leader].onClose = func() { atClose = append(atClose, transfers.Load()-before) }
		c.stopNode(leader)
		if !slices.Equal(atClose, []uint64{0}) {
			t.Errorf("transfers started before the gateway stopped: %v, want [0]", atClose)
		}
		if _, err := stream.Recv(); status.Code(err) != codes.Unavailable {
			t.Errorf("the stream to a node that stops ends with %v", err)
		}
	})
}

// TestHandsOverWhatItWasJustGiven: a node that stops hands over also what it leads since a moment ago.
func TestHandsOverWhatItWasJustGiven(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newThree(t, 3, 1) // and the meta group, so that one node leads neither
		c.start(0, 1, 2)
		c.level(3)
		const shard = 1
		_, leader := c.follower(shard)
		heir := slices.IndexFunc(c.procs, func(p *Process) bool { return p != c.procs[leader] && p.node.led() == 0 })
		testkit.Eventually(t, "the leadership is transferred", func() bool {
			return c.procs[leader].node.transfer(t.Context(), shard, c.replica(heir, shard))
		})
		n := c.procs[heir].node
		n.HandOver(t.Context())
		if at, _ := n.dir.Leader(shard); at == n.engine.Node {
			t.Error("it leads on")
		}
	})
}
