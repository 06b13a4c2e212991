package node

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
)

const listingSource = `
app: pay
edition: 2
events: {payment: {fields: {id: string, card: string, ip: string}, id: id}}
lists: {places: {type: cidr, columns: {country: string}}}
entities: {card: {key: card, features: {all: {count: payment}}}}
decide: {payment: {rules: [{name: abroad, when: "lists.places[ip].country == 'FR'", then: review}]}}
`

// listedRules is what decides 10.0.0.7 to 10.0.3.7 after fillLists: a row of a part, a removed one, an added one, and
// a blocked range.
const listedRules = "abroad,,abroad,block_list"

func network(i int) string { return fmt.Sprintf("10.0.%d.0/24", i) }

func placesAbroad(networks ...int) (rows []*appv1.ListRow) {
	for _, i := range networks {
		rows = append(rows, &appv1.ListRow{Key: network(i), Json: `{"country":"FR"}`})
	}
	return rows
}

func (c appCluster) fillLists() {
	c.applySource("pay", listingSource)
	c.replacePlaces(0, 1)
	edit := &appv1.EditListRequest{App: "pay", List: "places", Add: placesAbroad(2), Remove: []string{network(1)}}
	c.retry(codes.OK, func() error { return errorOf(c.api().EditList(c.t.Context(), edit)) })
	block := &appv1.ChangeListsRequest{App: "pay", Name: "ip", Keys: []string{network(3)},
		Action: appv1.ListAction_LIST_ACTION_BLOCK}
	c.retry(codes.OK, func() error { return errorOf(c.api().ChangeLists(c.t.Context(), block)) })
	c.expectListRules(listedRules)
}

func (c appCluster) replacePlaces(networks ...int) {
	c.t.Helper()
	c.retry(codes.OK, func() error {
		return errorOf(client.ReplaceList(c.t.Context(), c.conn, "pay", "places", placesAbroad(networks...)))
	})
}

// expectListRules checks the first decisions that are not degraded.
func (c appCluster) expectListRules(want string) {
	c.t.Helper()
	rules := make([]string, 4)
	for i := range rules {
		testkit.Eventually(c.t, "the lists can be read", func() bool {
			d := c.send("pay", fmt.Sprintf(`{"id":%q,"card":"%d","ip":"10.0.%[2]d.7"}`, rand.Text(), i)).Decisions[0]
			rules[i] = d.GetRule()
			return d.GetOutcome() != "" && len(d.Unavailable) == 0
		})
	}
	c.expect(strings.Join(rules, ","), want)
}

func TestAppListsSurviveARestartSealingAndABackup(t *testing.T) {
	c := newAppCluster(t, 1, nil)
	c.fillLists()
	c.restartAfter(0)
	c.expectListRules(listedRules)

	c.split(0, 1)
	c.split(0, 2)
	c.compact()
	b, r := bank{three: c.three, conn: c.conn}, newRepository(t)
	b.backUp(r)
	c.replacePlaces(1)
	c.restartAfter(2 * time.Hour)
	testkit.Eventually(t, "the replaced part is dropped", func() bool { return len(c.storedKeys(app.ListPartKind)) == 1 })
	c.expectListRules(",abroad,,block_list")

	c.dirs[0] = b.restore(r, backup.RestoreOptions{})
	c.restartAfter(0)
	c.expectListRules(listedRules)
	c.stopAndVerify()
}

func TestAppListsSurviveAFailover(t *testing.T) {
	c := newAppCluster(t, 3, nil)
	c.fillLists()
	upload := &appv1.ReplaceListRequest{App: "pay", List: "places", Rows: placesAbroad(1), More: true}
	first, err := c.api().ReplaceList(t.Context(), upload)
	c.must(err)

	leader := c.leader(c.service().Grains.Table().Shard("", app.ListsKind, "pay"))
	c.kill(leader)
	c.conn, err = client.Dial(c.procs[1+leader%2].Addr())
	c.must(err)
	defer c.conn.Close()
	c.expectListRules(listedRules)

	upload.Rows, upload.More, upload.UploadToken = placesAbroad(2), false, first.UploadToken
	c.retry(codes.OK, func() error { return errorOf(c.api().ReplaceList(t.Context(), upload)) })
	c.expectListRules(",abroad,abroad,block_list")
	c.stopAndVerify()
}

func TestAppListsShrinkOnAFullDisk(t *testing.T) {
	disk := &volume{FS: vfs.Default}
	c := newAppCluster(t, 1, func(o *ProcessOptions) {
		disk.dir, o.FS, o.ReserveBytes = o.DataDir, disk, volumeReserve
	})
	c.fillLists()
	disk.size.Store(disk.used() + volumeReserve*3/4)
	c.await("the disk is full", func(n *Node) bool { return n.store.Full() })

	edit := &appv1.EditListRequest{App: "pay", List: "places", Add: placesAbroad(1), Remove: []string{network(0)}}
	_, errEdit := c.service().Lists.Edit(t.Context(), edit)
	_, errReplace := c.service().Lists.Replace(t.Context(),
		&appv1.ReplaceListRequest{App: "pay", List: "places", Rows: edit.Add})
	for _, err := range []error{errEdit, errReplace} {
		if err == nil || answer.Of(err).Reason != answer.DiskFull {
			t.Errorf("got %v, want %s", err, answer.DiskFull)
		}
	}
	edit.Add = nil
	c.must(errorOf(c.service().Lists.Edit(t.Context(), edit)))
	c.replacePlaces()
}
