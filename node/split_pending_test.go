package node

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"
)

func TestAbandonedSplitKeepsItsShardID(t *testing.T) {
	t.Parallel()
	ctx, abandon := context.WithCancel(t.Context())
	defer abandon()
	var hung atomic.Bool
	defer hung.Store(false)
	beforeProposal := func(_ []string, a slog.Attr) slog.Attr {
		if a.Value.String() == "copied shard for a pending split" && ctx.Err() == nil {
			hung.Store(true)
			abandon()
			time.AfterFunc(30*time.Second, func() { hung.Store(false) }) // fail instead of hanging
		}
		return a
	}
	c := newThree(t, 1, 2)
	c.change = func(_ int, o *ProcessOptions) {
		o.Cluster, o.FS = ClusterOptions{}, hangingDisk(&hung)
		o.Logger = slog.New(slog.NewTextHandler(io.Discard, &slog.HandlerOptions{ReplaceAttr: beforeProposal}))
	}
	c.start(0)
	c.count(0, 0, 50)
	n := c.procs[0].node
	_, err := n.Split(ctx, 1)
	says(t, fmt.Sprint(err), "may still complete")
	_, err = n.Split(t.Context(), 2)
	says(t, fmt.Sprint(err), "the split of shard 1 has not finished")

	hung.Store(false)
	c.await("the first split completes", func(n *Node) bool { return n.Table().Len() == 3 })
	if made, err := n.Split(t.Context(), 2); err != nil || made != 4 {
		t.Fatalf("second split: shard %d, error %v", made, err)
	}
	if got := c.total(0); got != 50 {
		t.Errorf("%d of 50 events", got)
	}
}
