package node_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/node"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/simtime"
)

// cluster starts nodes that form a cluster.
func (p *trap) cluster(t *testing.T, nodes int, limit time.Duration) []*node.Node {
	t.Helper()
	seeds, free := simtime.Addresses(t, nodes), simtime.Host(t)+":0"
	all := make([]*node.Node, nodes)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	var wg sync.WaitGroup
	for i := range all {
		o := node.ClusterOptions{Name: "test", NodeName: fmt.Sprint("n", i+1), ListenPeer: free, ListenGossip: seeds[i],
			Insecure: true}
		if nodes > 1 {
			o.Seeds, o.Expect = seeds, nodes
		}
		fs := vfs.NewMem() // on a disk the note of running turns is memory that the race detector does not know
		wg.Go(func() {
			n, err := node.Start(ctx, node.Options{DataDir: "data", FS: fs, Catalog: p.catalog, Shards: 1, TurnLimit: limit, Cluster: &o})
			if err != nil {
				t.Error(err)
				return
			}
			t.Cleanup(func() { _ = n.Close() })
			all[i] = n
		})
	}
	wg.Wait()
	if t.Failed() {
		t.FailNow()
	}
	return all
}

// TestHangingTurnInACluster: whoever asks a shard while one of its turns hangs hears from it when that is given up, as on a node
// on its own.
func TestHangingTurnInACluster(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		p := newTrap(t)
		defer close(p.release)
		n := p.cluster(t, 1, 200*time.Millisecond)[0]
		testkit.Eventually(t, "the shard has a leader", func() bool {
			batch(t, n, nil, p.event("a", "", "add")).wait(t)
			return n.Stats().Entries > 0
		})
		was := p.value(t, n, "a")
		hang := batch(t, n, nil, p.event("a", "", "hang"))
		p.hangs(t)
		behind := batch(t, n, nil, p.event("a", "", "add"))
		read := make(chan int64)
		go func() { read <- p.value(t, n, "a") }()
		hang.wait(t)
		behind.wait(t)
		if got := <-read; got != was && got != was+1 {
			t.Errorf("a read from the time of the hanging turn says %d, before it were %d", got, was)
		}
		if hang.Refused != actors.Folded || hang.Results[0].Outcome != actors.DeadLettered ||
			behind.Refused != actors.Folded {
			t.Errorf("the results are %v %+v and %v %+v", hang.Refused, hang.Results, behind.Refused, behind.Results)
		}
	})
}

// TestHangingTurnOfADeposedLeader: where another node has come to lead a shard while one of its turns hung, all who asked it are
// told so when the turn is given up.
func TestHangingTurnOfADeposedLeader(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		p := newTrap(t)
		defer close(p.release)
		all := p.cluster(t, 3, 8*time.Second) // exceeds the leadership transfer timeout of an unresponsive shard
		var n *node.Node
		var hang *waiting
		testkit.Eventually(t, "a leader has a successor", func() bool {
			for _, o := range all {
				w := batch(t, o, nil, p.event("a", "", "add"))
				if w.wait(t); w.Refused == actors.Folded && o.HandsOver(1) {
					n = o
				}
			}
			return n != nil
		})
		hang = batch(t, n, nil, p.event("a", "", "hang"))
		p.hangs(t)
		behind := batch(t, n, nil, p.event("a", "", "add"))
		read := make(chan *actors.Read, 1)
		if err := n.Read(1, &actors.Read{Get: &actors.Get{Kind: p.kind, Key: "a"},
			Done: func(r *actors.Read) { read <- r }}); err != nil {
			t.Fatal(err)
		}
		n.HandOver(t.Context())
		if n.Leads(1) {
			t.Fatal("the node leads on")
		}
		hang.wait(t)
		behind.wait(t)
		select {
		case r := <-read:
			if r.Failed != actors.Unavailable {
				t.Errorf("the read says %v %s", r.Failed, r.Why)
			}
		case <-time.After(patience):
			t.Fatal("no answer to a read")
		}
		if hang.Refused != actors.Unavailable || behind.Refused != actors.Unavailable {
			t.Errorf("the results are %v %+v and %v %+v", hang.Refused, hang.Results, behind.Refused, behind.Results)
		}
	})
}
