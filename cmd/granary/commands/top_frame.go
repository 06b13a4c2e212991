package commands

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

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

// topPatience is how long one node is waited for before another is asked: a node that is stopped, and not gone, does not say
// so.
const topPatience = 3 * time.Second

// topWatch asks a cluster for frames, one after the other, of whichever node answers.
type topWatch struct {
	target *target

	mu sync.Mutex // a terminal's program ends without waiting for the frame it asked for last
	// addresses to ask: those that were given, and those of nodes that the cluster told of.
	addresses []string
	at        int  // which of them is asked first
	brief     bool // only the status and the nodes
	conn      *nodeConn
}

func newTopWatch(t *target) *topWatch {
	return &topWatch{target: t, addresses: slices.Clone(t.address)}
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

// frame asks for the next frame. Where the node that was asked before does not answer, the others are asked in turn, and
// moved tells of each why it was left. The error is that of the last one, when none answers.
func (w *topWatch) frame(ctx context.Context) (f *topFrame, moved []string, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if err := ctx.Err(); err != nil {
		return nil, nil, err
	}
	for range w.addresses {
		address := w.addresses[w.at%len(w.addresses)]
		if w.conn == nil {
			one := &target{address: []string{address}, timeout: min(w.target.timeout, topPatience),
				credentials: w.target.credentials}
			if w.conn, err = one.dial(); err != nil {
				return nil, moved, err
			}
		}
		if f, err = w.conn.topFrame(ctx, w.brief); err == nil {
			f.by = address
			w.learn(f.nodes)
			return f, moved, nil
		}
		if ctx.Err() != nil {
			return nil, moved, err
		}
		if status.Code(err) == codes.Unimplemented {
			return nil, moved, err // the others are as old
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
		if checkAddress(n.GetApiAddress()) == nil && !slices.Contains(w.addresses, n.GetApiAddress()) {
			w.addresses = append(w.addresses, n.GetApiAddress())
		}
	}
}

// topFrame asks one node for all of a frame, or for the status and the nodes alone.
func (n *nodeConn) topFrame(ctx context.Context, brief bool) (*topFrame, error) {
	f := &topFrame{at: time.Now()}
	var err error
	if f.status, err = fetchStatus(ctx, n.call("top")); err != nil {
		return nil, err
	}
	if f.nodes, err = fetchNodes(ctx, n.call("top")); err != nil {
		return nil, err
	}
	if brief {
		return f, nil
	}
	if f.shards, err = allShards(ctx, n.call("top")); err != nil {
		return nil, err
	}
	hot, err := granaryv1.NewClusterServiceClient(n.call("top")).ListHotGrains(ctx, &granaryv1.ListHotGrainsRequest{Limit: topHot})
	if err != nil {
		return nil, err
	}
	f.hot, f.silent = hot.GetGrains(), hot.GetSilentNodes()
	return f, nil
}
