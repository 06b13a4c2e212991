package admin

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/granary-dev/granary/cli"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// topFrame is a cluster at one moment, as one node told it.
type topFrame struct {
	at     time.Time
	by     string // the HOST:PORT that answered
	status *granaryv1.StatusResponse
	nodes  []*granaryv1.Node
	shards []*granaryv1.Shard
	hot    []*granaryv1.HotGrain
	silent []uint64 // nodes that did not say what is hot there
}

// topHot is how many hot grains a frame has.
const topHot = 20

// topPatience is how long one node is waited for before another is asked: a node that is stopped, and not gone, does
// not say so.
const topPatience = 3 * time.Second

// topWatch asks a cluster for frames, one after the other, of whichever node answers.
type topWatch struct {
	target *cli.Target

	mu sync.Mutex // a terminal's program ends without waiting for the frame it asked for last
	// addresses to ask: those that were given, and those of nodes that the cluster told of.
	addresses []string
	at        int  // which of them is asked first
	brief     bool // only the status and the nodes
	conn      *cli.Conn
}

func newTopWatch(t *cli.Target) *topWatch {
	return &topWatch{target: t, addresses: slices.Clone(t.Addresses)}
}

// close waits for a frame that is under way: cancel its context before.
func (w *topWatch) close() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.hangUp()
}

func (w *topWatch) hangUp() {
	if w.conn != nil {
		_ = w.conn.Close()
		w.conn = nil
	}
}

// frame asks for the next frame. Where the node that was asked before does not answer, the others are asked in turn,
// and moved tells of each why it was left. The error is that of the last one, when none answers.
func (w *topWatch) frame(ctx context.Context) (f *topFrame, moved []string, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if err := ctx.Err(); err != nil {
		return nil, nil, err
	}
	for range w.addresses {
		address := w.addresses[w.at%len(w.addresses)]
		if w.conn == nil {
			one := &cli.Target{Addresses: []string{address}, Timeout: min(w.target.Timeout, topPatience),
				Credentials: w.target.Credentials}
			if w.conn, err = one.Dial(); err != nil {
				return nil, moved, err
			}
		}
		if f, err = fetchFrame(ctx, w.conn, w.brief); err == nil {
			f.by = address
			w.learn(f.nodes)
			return f, moved, nil
		}
		if ctx.Err() != nil {
			return nil, moved, err
		}
		if status.Code(err) == codes.Unimplemented {
			return nil, moved, err // it is no Granary node
		}
		moved = append(moved, fmt.Sprintf("%s is not responding", address))
		w.hangUp()
		w.at = (w.at + 1) % len(w.addresses)
	}
	return nil, moved, err
}

// learn takes the addresses of nodes in, behind those that are known.
func (w *topWatch) learn(nodes []*granaryv1.Node) {
	for _, n := range nodes {
		if cli.CheckAddress(n.GetApiAddress()) == nil && !slices.Contains(w.addresses, n.GetApiAddress()) {
			w.addresses = append(w.addresses, n.GetApiAddress())
		}
	}
}

// fetchFrame asks one node for all of a frame, or for the status and the nodes alone.
func fetchFrame(ctx context.Context, n *cli.Conn, brief bool) (*topFrame, error) {
	f := &topFrame{at: time.Now()}
	var err error
	if f.status, err = cli.FetchStatus(ctx, n.Call("top")); err != nil {
		return nil, err
	}
	if f.nodes, err = cli.FetchNodes(ctx, n.Call("top")); err != nil {
		return nil, err
	}
	if brief {
		return f, nil
	}
	if f.shards, err = allShards(ctx, n.Call("top")); err != nil {
		return nil, err
	}
	hot, err := granaryv1.NewClusterServiceClient(n.Call("top")).
		ListHotGrains(ctx, &granaryv1.ListHotGrainsRequest{Limit: topHot})
	if err != nil {
		return nil, err
	}
	f.hot, f.silent = hot.GetGrains(), hot.GetSilentNodes()
	return f, nil
}
