package integration

import (
	"crypto/rand"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/client"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/node/backup"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/sample"
	"github.com/granary-dev/granary/test/testkit/simtime"
	"github.com/granary-dev/granary/test/testkit/testclient"
	"github.com/granary-dev/granary/test/testkit/testdisk"
)

// listedRules is what decides 10.0.0.7 to 10.0.3.7 after fillLists: a row of a part, a removed one, an added one, and
// a blocked range.
const listedRules = "abroad,,abroad,block_list"

func (c *cluster) fillLists() {
	c.ApplySource("pay", sample.ListingApp)
	c.replacePlaces(0, 1)
	edit := &appv1.EditListRequest{App: "pay", List: "places", Add: sample.PlacesAbroad(2),
		Remove: []string{sample.Network(1)}}
	c.Retry(codes.OK, func() error { return errorOf(c.Apps().EditList(c.T.Context(), edit)) })
	block := &appv1.ChangeListsRequest{App: "pay", Name: "ip", Keys: []string{sample.Network(3)},
		Action: appv1.ListAction_LIST_ACTION_BLOCK}
	c.Retry(codes.OK, func() error { return errorOf(c.Apps().ChangeLists(c.T.Context(), block)) })
	c.expectListRules(listedRules)
}

func (c *cluster) replacePlaces(networks ...int) {
	c.T.Helper()
	c.Retry(codes.OK, func() error {
		return errorOf(client.ReplaceList(c.T.Context(), c.Conn, "pay", "places", sample.PlacesAbroad(networks...)))
	})
}

// expectListRules checks the first decisions that are not degraded.
func (c *cluster) expectListRules(want string) {
	c.T.Helper()
	rules := make([]string, 4)
	for i := range rules {
		testkit.Eventually(c.T, "the lists can be read", func() bool {
			d := c.SendPayments("pay", fmt.Sprintf(`{"id":%q,"card":"%d","ip":"10.0.%[2]d.7"}`, rand.Text(), i)).Decisions[0]
			rules[i] = d.GetRule()
			return d.GetOutcome() != "" && len(d.Unavailable) == 0
		})
	}
	c.Expect(strings.Join(rules, ","), want)
}

func TestAppListsSurviveARestartSealingAndABackup(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		c.fillLists()
		c.restartAfter(0)
		c.expectListRules(listedRules)

		c.Split(1)
		c.Split(2)
		c.compact()
		r := testclient.NewRepository(t)
		c.BackUp(r)
		c.replacePlaces(1)
		c.restartAfter(2 * time.Hour)
		testkit.Eventually(t, "the replaced part is dropped", func() bool { return len(c.StoredKeys(app.ListPartKind)) == 1 })
		c.expectListRules(",abroad,,block_list")

		c.dirs[0] = c.Restore(r, backup.RestoreOptions{})
		c.restartAfter(0)
		c.expectListRules(listedRules)
		c.stopAndVerify()
	})
}

func TestAppListsSurviveAFailover(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		c.fillLists()
		upload := &appv1.ReplaceListRequest{App: "pay", List: "places", Rows: sample.PlacesAbroad(1), More: true}
		first, err := c.Apps().ReplaceList(t.Context(), upload)
		c.Must(err)

		leader := c.leader(c.Services().Grains.Table().Shard("", app.ListsKind, "pay"))
		c.kill(leader)
		c.Conn, err = testclient.Dial(c.procs[1+leader%2].Addr())
		c.Must(err)
		defer c.Conn.Close()
		c.expectListRules(listedRules)

		upload.Rows, upload.More, upload.UploadToken = sample.PlacesAbroad(2), false, first.UploadToken
		c.Retry(codes.OK, func() error { return errorOf(c.Apps().ReplaceList(t.Context(), upload)) })
		c.expectListRules(",abroad,abroad,block_list")
		c.stopAndVerify()
	})
}

func TestAppListsShrinkOnAFullDisk(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		disk := &testdisk.Volume{FS: vfs.Default}
		c := newCluster(t, 1, onVolume(disk))
		c.fillLists()
		disk.Size.Store(disk.Used() + testdisk.Reserve*3/4)
		c.awaitDiskFull(true)

		edit := &appv1.EditListRequest{App: "pay", List: "places", Add: sample.PlacesAbroad(1),
			Remove: []string{sample.Network(0)}}
		_, errEdit := c.Services().Lists.Edit(t.Context(), edit)
		_, errReplace := c.Services().Lists.Replace(t.Context(),
			&appv1.ReplaceListRequest{App: "pay", List: "places", Rows: edit.Add})
		for _, err := range []error{errEdit, errReplace} {
			if err == nil || answer.Of(err).Reason != answer.DiskFull {
				t.Errorf("got %v, want %s", err, answer.DiskFull)
			}
		}
		edit.Add = nil
		c.Must(errorOf(c.Services().Lists.Edit(t.Context(), edit)))
		c.replacePlaces()
	})
}
