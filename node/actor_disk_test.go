package node

import (
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/app"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	"github.com/granary-dev/granary/test/testkit"
)

func TestActorsOnAFullDisk(t *testing.T) {
	disk := &volume{FS: vfs.Default}
	c := newAppCluster(t, 1, func(o *ProcessOptions) { disk.dir, o.FS, o.ReserveBytes = o.DataDir, disk, volumeReserve })
	file := &appv1.ApplyAppRequest{Source: "app: lab\nedition: 2\nactors: {tally: {file: tally.star, state: {n: 0}}}",
		Scripts: map[string]string{"tally.star": `
def add(ctx, again = 0):
    ctx.state["n"] += 1
    if again:
        ctx.after("again", again, "add")
    return ctx.state["n"]
`}}
	c.retry(codes.OK, func() error { return errorOf(c.api().ApplyApp(t.Context(), file)) })
	service := appv1.NewActorServiceClient(c.conn)
	add := func(key, id, args string) error {
		return errorOf(service.CallActor(t.Context(),
			&appv1.CallActorRequest{App: "lab", Actor: "tally", Key: key, Method: "add", RequestId: id, Json: args}))
	}
	state := func(key string) string {
		res, err := service.GetActor(t.Context(), &appv1.GetActorRequest{App: "lab", Actor: "tally", Key: key})
		c.must(err)
		return res.Json
	}
	c.retry(codes.OK, func() error { return add("ada", "1", `{"again":86400}`) })
	c.retry(codes.OK, func() error { return add("bob", "1", "") })
	disk.size.Store(disk.used() + volumeReserve*3/4)
	c.await("the disk is full", func(n *Node) bool { return n.store.Full() })

	err := add("ada", "2", "")
	if err == nil || answer.FromStatus(err).Reason != answer.DiskFull {
		t.Errorf("got %v, want %s", err, answer.DiskFull)
	}
	c.expect(state("ada"), `{"n":1}`)
	c.must(errorOf(service.DeleteActor(t.Context(), &appv1.DeleteActorRequest{App: "lab", Actor: "tally", Key: "bob"})))
	if slices.Contains(c.storedKeys(app.ActorKind), "lab/tally/bob") {
		t.Error("the deleted actor is still stored")
	}
	c.jump(2 * oneDay)

	disk.size.Store(0)
	c.await("the disk has room", func(n *Node) bool { return !n.store.Full() })
	c.retry(codes.OK, func() error { return add("ada", "2", "") })
	testkit.Eventually(t, "the timer and the repeated call", func() bool { return state("ada") == `{"n":3}` })
}
