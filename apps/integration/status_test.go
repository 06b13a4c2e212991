package integration

import (
	"slices"

	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/grains/app"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit"
)

// awaitEach waits until a condition holds for every running node.
func (c *cluster) awaitEach(what string, holds func(i int) bool) {
	c.T.Helper()
	testkit.Eventually(c.T, what, func() bool {
		for i, p := range c.procs {
			if p != nil && !holds(i) {
				return false
			}
		}
		return true
	})
}

func (c *cluster) status(i int) *granaryv1.StatusResponse {
	res, err := granaryv1.NewClusterServiceClient(c.conns[i]).Status(c.T.Context(), &granaryv1.StatusRequest{})
	c.Must(err)
	return res
}

func (c *cluster) shards(i int) []*granaryv1.Shard {
	res, err := granaryv1.NewClusterServiceClient(c.conns[i]).ListShards(c.T.Context(), &granaryv1.ListShardsRequest{})
	c.Must(err)
	return res.Shards
}

func (c *cluster) storage(i int) *granaryv1.GetStorageResponse {
	res, err := granaryv1.NewStorageServiceClient(c.conns[i]).GetStorage(c.T.Context(), &granaryv1.GetStorageRequest{})
	c.Must(err)
	return res
}

func (c *cluster) awaitReplicated() {
	c.T.Helper()
	c.awaitEach("every shard has a leader and three voters", func(i int) bool {
		s := c.status(i)
		return s.FailuresSurvived == 1 && s.ShardsLed == s.Shards && s.ShardsUnderReplicated == 0 && s.Moves == 0
	})
}

// leader returns the node that leads a shard, once that is the preferred one.
func (c *cluster) leader(shard uint64) (leader int) {
	c.T.Helper()
	c.awaitEach("the preferred node leads", func(i int) bool {
		all := c.shards(i)
		s := all[slices.IndexFunc(all, func(s *granaryv1.Shard) bool { return s.Id == shard })]
		if s.Leader == c.status(i).NodeId {
			leader = i
		}
		return s.Leader != 0 && (s.WishedLeader == 0 || s.WishedLeader == s.Leader)
	})
	return leader
}

func (c *cluster) awaitDiskFull(full bool) {
	c.T.Helper()
	testkit.Eventually(c.T, "the node has measured its disk", func() bool {
		return c.procs[0].Node().Store().Full() == full
	})
}

// compact seals, expires and erases on every node.
func (c *cluster) compact() {
	c.T.Helper()
	req := &granaryv1.CompactStorageRequest{}
	c.awaitEach("the compaction is done", func(i int) bool {
		res, err := granaryv1.NewStorageServiceClient(c.conns[i]).CompactStorage(c.T.Context(), req)
		c.Must(err)
		req.Id = res.Id
		return res.Done
	})
}

// awaitTruncated waits until no node has an entity's event in the log of the first shard.
func (c *cluster) awaitTruncated() {
	c.T.Helper()
	last, events := uint64(1), scan.Request{Source: scan.Events, Name: app.EntityKind}
	for page, err := range scan.Serial(c.Services().Grains.Caller).Pages(c.T.Context(), events) {
		c.Must(err)
		for _, row := range page.Rows {
			if page.Shard == 1 {
				last = max(last, row.Position.Index)
			}
		}
	}
	c.awaitEach("all events have left the log", func(i int) bool {
		truncated, err := c.procs[i].Node().Store().Truncated(1)
		return err == nil && truncated.Index >= last
	})
}
