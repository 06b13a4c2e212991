package node

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	operationsv1 "github.com/granary-dev/granary/proto/granary/operations/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit/simtime"
)

func TestChangedReplicationFactorIsRefused(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := founded(t, 2)
		joiner := c.options(1)
		joiner.Cluster.ReplicationFactor = 5
		says(t, refused(t, joiner), "replication_factor is 5", "set it to 3")
		c.kill(0)
		restarted := c.options(0)
		restarted.Cluster.ReplicationFactor = 1
		says(t, refused(t, restarted), "replication_factor is 1", "set it to 3")
	})
}

// After a disk loss, a member without join addresses would bootstrap a second cluster.
func TestEveryMemberOfSeveralHasJoinAddresses(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c, joins := newThree(t, 2, 2), false
		c.change = func(i int, o *ProcessOptions) {
			o.Cluster.Expect, o.Cluster.growsWithoutSeeds = 0, false
			if i == 0 && !joins {
				o.Cluster.Seeds = nil
			}
		}
		c.start(0)
		says(t, refused(t, c.options(1)), `node "n1" has no join setting`)
		c.kill(0)
		joins = true
		c.start(0, 1)
		c.await("both are members", func(n *Node) bool { return n.dir.Size() == 2 })
		c.kill(0)
		joins = false
		says(t, refused(t, c.options(0)), "needs join")
	})
}

func TestRaisedShardCountIsLogged(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newThree(t, 1, 2)
		for _, test := range []struct {
			shards           int
			isDefault, warns bool
		}{{shards: 2}, {shards: 1}, {shards: 0}, {shards: 4, isDefault: true}, {shards: 4, warns: true}} {
			log, err := os.Create(filepath.Join(t.TempDir(), "log"))
			c.must(err)
			c.change = func(_ int, o *ProcessOptions) {
				o.Cluster.Seeds, o.Shards, o.DefaultShards = nil, test.shards, test.isDefault
				o.Logger = slog.New(slog.NewTextHandler(log, nil))
			}
			c.start(0)
			c.procs[0].node.checkShardCount()
			c.kill(0)
			c.must(log.Close())
			text, err := os.ReadFile(log.Name())
			c.must(err)
			if strings.Contains(string(text), "granary shard split --to") != test.warns {
				t.Errorf("%+v in a cluster with 2 shards:\n%s", test, text)
			}
		}
	})
}

func TestAmbiguousNodeArgumentIsRefused(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newThree(t, 3, 1)
		names := []string{"2", "1", "3"}
		c.change = func(i int, o *ProcessOptions) {
			o.Cluster.NodeName, o.Cluster.Expect = names[i], 0
			if i == 0 {
				o.Cluster.Seeds = nil
			}
		}
		for i := range names { // in the order of their ids
			c.start(i)
		}
		c.settled(3)
		for _, cancel := range []bool{false, true} {
			_, err := c.cluster(0).DrainNode(t.Context(), &granaryv1.DrainNodeRequest{Node: "2", Force: !cancel, Cancel: cancel})
			if status.Code(err) != codes.InvalidArgument {
				t.Fatalf("got %v", err)
			}
			says(t, err.Error(), `is the id of the node named "1", and the name of node 1: write id:2 or name:2`)
		}
		_, err := c.operations(0).CordonNode(t.Context(), &operationsv1.CordonNodeRequest{Node: "id:2"})
		c.must(err)
		says(t, c.status(0).String(), "run granary node uncordon id:2")
		for arg, want := range map[string]uint64{"id:2": 2, "name:2": 1, "3": 3, "id:3": 3, "1": 0, "name:4": 0, "id:x": 0} {
			r, err := c.operations(0).CordonNode(t.Context(), &operationsv1.CordonNodeRequest{Node: arg, Uncordon: true})
			if r.GetNode() != want {
				t.Errorf("%s is node %d, want %d; error %v", arg, r.GetNode(), want, err)
			}
		}
	})
}
