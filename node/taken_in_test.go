package node

import (
	"fmt"
	"testing"

	"github.com/granary-dev/granary/test/testkit"
)

// followersKnowWhatWasTakenIn: replicas that follow store how far the sends of their shard were taken in, so that they need not
// read the log from where they began when they lead.
func followersKnowWhatWasTakenIn(t *testing.T, c *three) {
	stored := func() map[string]uint64 {
		all := map[string]uint64{}
		for _, p := range c.procs {
			for _, r := range p.node.engine.All() {
				index, err := p.node.store.OpenIndex(r.Shard, 0)
				if err != nil {
					t.Fatal(err)
				}
				if leader, ok := p.node.dir.Leader(r.Shard); ok && leader != p.node.engine.Node {
					all[fmt.Sprintf("shard %d on node %d", r.Shard, p.node.engine.Node)] = index.Outbox.Delivered()
				}
			}
		}
		return all
	}
	began := stored()
	if len(began) != 8 {
		t.Fatalf("replicas that follow: %v", began)
	}
	from := 0
	testkit.SucceedsSoon(t, func() error {
		c.count(0, from, 600) // more than a checkpoint waits for in each shard
		from += 600
		for name, index := range stored() {
			if index <= began[name] {
				return fmt.Errorf("the cursor of %s is still at %d", name, index)
			}
		}
		return nil
	})
}
