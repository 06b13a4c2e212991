package integration

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/granary-dev/granary/node"
	"github.com/granary-dev/granary/node/backup/offline"
	"github.com/granary-dev/granary/persistence"
	"github.com/granary-dev/granary/persistence/datadir"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	reviewv1 "github.com/granary-dev/granary/proto/granary/review/v1"
	"github.com/granary-dev/granary/test/testkit"
)

const reviewedPayments = `
app: pay
edition: 2
events:
  payment: {fields: {id: int, card: int, device: int}, id: id}
labels: {fraud: {of: payment, otherwise: false}}
entities:
  card: {key: card, features: {n: {count: payment}, frauds: {count: fraud}}}
  device: {key: device, features: {n: {count: payment}, frauds: {count: fraud}}}
decide: {payment: {rules: [{name: even, when: id % 2 == 0, then: review}]}}
`

const recoveredPayments, recoveredKeys = 48, 8

// sendAndLabel labels two payments in three.
func (c *cluster) sendAndLabel() {
	var payments, ids []string
	for id := range recoveredPayments {
		payments = append(payments, fmt.Sprintf(`{"id":%d,"card":%d,"device":%d}`, id, id%recoveredKeys, id/6))
		if id%3 != 0 {
			ids = append(ids, fmt.Sprint(id))
		}
	}
	c.SendPayments("pay", payments...)
	c.Label(ids...)
}

func (c *cluster) checkCountedOnce() error {
	for _, entity := range []string{"card", "device"} {
		req := &appv1.GetFeaturesRequest{App: "pay", Entity: entity, Features: []string{"n", "frauds"}}
		for key := range recoveredKeys {
			req.Keys = append(req.Keys, fmt.Sprint(key))
		}
		res, err := c.Apps().GetFeatures(c.T.Context(), req)
		if err != nil {
			return err
		}
		for key, row := range res.Rows {
			if n, frauds := row.Values[0].GetIntValue(), row.Values[1].GetIntValue(); n != 6 || frauds != 4 {
				return fmt.Errorf("%s %d has %d payments and %d frauds, want 6 and 4", entity, key, n, frauds)
			}
		}
	}
	for state, want := range map[reviewv1.State]int{reviewv1.State_STATE_OPEN: 8, reviewv1.State_STATE_FRAUD: 16} {
		res, err := c.reviews().ListCases(c.T.Context(), &reviewv1.ListCasesRequest{State: state})
		if err != nil || len(res.Cases) != want {
			return errors.Join(err, fmt.Errorf("%d reviews are %v, want %d", len(res.GetCases()), state, want))
		}
	}
	return nil
}

// Each shard in turn loses all payments, and the client sends them again before or after the rebuild.
func TestRecoveredAppCountsResentEventsOnce(t *testing.T) {
	t.Parallel() // in real time, because the node compares a file's modification time with its journal
	for _, lagging := range []uint64{1, 2} {
		for _, late := range []bool{false, true} {
			t.Run(fmt.Sprint("shard ", lagging, " late ", late), func(t *testing.T) {
				t.Parallel()
				c := newCluster(t, 1, func(o *node.ProcessOptions) {
					o.Cluster = node.ClusterOptions{Name: "test", ListenPeer: o.Listen, ListenGossip: o.Listen, Expect: 1,
						Insecure: true}
				})
				c.ApplySource("pay", reviewedPayments)
				c.restartAfter(0)
				var early []persistence.Pair
				export, err := c.procs[0].Node().Store().Export(lagging)
				c.Must(err)
				c.Must(export.Pages(func(p []persistence.Pair) error {
					early = append(early, p...)
					return nil
				}))
				c.Must(export.Close())
				c.sendAndLabel()
				c.Must(c.procs[0].Shutdown(t.Context()))
				c.procs[0] = nil
				c.recoverWith(lagging, early)

				c.start(0)
				rebuilt := func() bool {
					_, err := os.Stat(filepath.Join(c.dirs[0], string(datadir.Recovered)))
					return errors.Is(err, fs.ErrNotExist)
				}
				if late {
					testkit.Eventually(t, "the rebuild", rebuilt)
				}
				c.sendAndLabel()
				testkit.Eventually(t, "the rebuild", rebuilt)
				testkit.SucceedsSoon(t, c.checkCountedOnce)
			})
		}
	}
}

// recoverWith replaces a shard of the stopped node, and recovers the node.
func (c *cluster) recoverWith(shard uint64, pairs []persistence.Pair) {
	store, err := persistence.Open(persistence.Options{Dir: c.dirs[0], GatherBytes: 4 << 20})
	c.Must(err)
	c.Must(store.Clear(shard))
	c.Must(store.Import(shard, pairs))
	c.Must(store.Close())
	plan, err := offline.Inspect(c.T.Context(), c.dirs[0])
	c.Must(err)
	c.Must(plan.Apply(c.T.Context(), func(uint64) {}))
	c.Must(plan.Close())
}
