package integration

import (
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/app"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/simtime"
	"github.com/granary-dev/granary/test/testkit/testdisk"
)

func TestActorsOnAFullDisk(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		disk := &testdisk.Volume{FS: vfs.Default}
		c := newCluster(t, 1, onVolume(disk))
		file := &appv1.ApplyAppRequest{Source: "app: lab\nedition: 2\nactors: {tally: {file: tally.star, state: {n: 0}}}",
			Scripts: map[string]string{"tally.star": `
def add(ctx, again = 0):
    ctx.state["n"] += 1
    if again:
        ctx.after("again", again, "add")
    return ctx.state["n"]
`}}
		c.Retry(codes.OK, func() error { return errorOf(c.Apps().ApplyApp(t.Context(), file)) })
		service := appv1.NewActorServiceClient(c.Conn)
		add := func(key, id, args string) error {
			return errorOf(service.CallActor(t.Context(),
				&appv1.CallActorRequest{App: "lab", Actor: "tally", Key: key, Method: "add", RequestId: id, Json: args}))
		}
		state := func(key string) string {
			res, err := service.GetActor(t.Context(), &appv1.GetActorRequest{App: "lab", Actor: "tally", Key: key})
			c.Must(err)
			return res.Json
		}
		c.Retry(codes.OK, func() error { return add("ada", "1", `{"again":86400}`) })
		c.Retry(codes.OK, func() error { return add("bob", "1", "") })
		disk.Size.Store(disk.Used() + testdisk.Reserve*3/4)
		c.awaitDiskFull(true)

		err := add("ada", "2", "")
		if err == nil || answer.FromStatus(err).Reason != answer.DiskFull {
			t.Errorf("got %v, want %s", err, answer.DiskFull)
		}
		c.Expect(state("ada"), `{"n":1}`)
		c.Must(errorOf(service.DeleteActor(t.Context(), &appv1.DeleteActorRequest{App: "lab", Actor: "tally", Key: "bob"})))
		if slices.Contains(c.StoredKeys(app.ActorKind), "lab/tally/bob") {
			t.Error("the deleted actor is still stored")
		}
		c.jump(2 * oneDay)

		disk.Size.Store(0)
		c.awaitDiskFull(false)
		c.Retry(codes.OK, func() error { return add("ada", "2", "") })
		testkit.Eventually(t, "the timer and the repeated call", func() bool { return state("ada") == `{"n":3}` })
	})
}
