package lives_test

import (
	"fmt"
	"time"

	v1 "github.com/granary-dev/granary/proto/granary/v1"
)

func (g *generator) wait() {
	g.add("wait 10 s", func(*run) { time.Sleep(10 * time.Second) })
}

func (g *generator) restart() {
	how := pick(g, "crash", "crash", "stop")
	g.add(how+" and restart the node", func(r *run) { r.restart(r.ctx, how == "crash") })
}

func (g *generator) seal() {
	g.add("seal the history", func(r *run) {
		req := &v1.CompactStorageRequest{}
		await("the compaction", func() bool {
			res := must(v1.NewStorageServiceClient(r.conn).CompactStorage(r.ctx, req))
			req.Id = res.Id
			return res.Done
		})
	})
}

func (g *generator) split() {
	shard := pick[uint64](g, 1, 2)
	g.add(fmt.Sprint("split shard ", shard), func(r *run) {
		must(v1.NewClusterServiceClient(r.conn).SplitShard(r.ctx, &v1.SplitShardRequest{Shard: shard}))
	})
}
