package backup_test

import (
	"testing"

	"github.com/granary-dev/granary/node/backup"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	"github.com/granary-dev/granary/test/testkit/testapp"
)

func TestRestoreKeepsActorsErased(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.app.ApplyBox("bank", "state: {n: 0}")
	for _, key := range []string{"erased", "deleted", "closed", "kept"} {
		c.app.CallBox(key, "put", `{"n":1}`)
	}
	first := c.backUp()
	c.app.CallBox("erased", "put", `{"n":2}`)
	c.app.CallBox("kept", "put", `{"n":2}`)
	at := c.mark()
	_, err := c.app.Actors.DeleteActor(t.Context(), &appv1.DeleteActorRequest{App: "bank", Actor: "box", Key: "erased"})
	c.must(err)
	c.compact()
	c.deleteGrain("granary.actor/bank/box/deleted")
	c.app.CallBox("closed", "close", "")
	c.backUp()

	wantText(t, "erasures", c.restore(backup.RestoreOptions{Backup: first.ID}).Erasures,
		"[granary.actor/bank/box/deleted granary.actor/bank/box/erased]")
	result := c.restore(backup.RestoreOptions{At: at})
	restored := c.open(result, c.now())
	wantText(t, "states", testapp.Query(t, restored.Conn, "SELECT * FROM bank_box ORDER BY key"), "[closed 1 kept 2]")
	restored.stopAndVerify()

	result = c.restore(backup.RestoreOptions{At: at, Keep: []string{"granary.actor/bank/box/*"}})
	wantText(t, "still erased", result.StillErased, "[granary.actor/bank/box/erased]")
	wantText(t, "erasures", result.Erasures, "[]")
	restored = c.open(result, c.now())
	wantText(t, "states", testapp.Query(t, restored.Conn, "SELECT * FROM bank_box ORDER BY key"),
		"[closed 1 deleted 1 kept 2]")
	restored.stopAndVerify()
}
