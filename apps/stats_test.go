package apps_test

import (
	"fmt"
	"testing"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/node"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/testapp"
	"github.com/granary-dev/granary/test/testkit/testnode"
)

const counted = `
app: pay
events: {payment: {fields: {id: int, card: int}, id: id}}
entities: {card: {key: card, features: {n: {count: payment}}}}
labels: {fraud: {of: payment}}
models: {own: {learn: fraud}}
decide: {payment: {rules: [{name: low, when: card < 10, then: decline}]}}
`

// silentTally never responds to a read of the first tally.
type silentTally struct{ routing.Router }

func (r silentTally) Read(shard uint64, read *actors.Read) error {
	if read.Get != nil && read.Get.Kind.Name == app.TallyKind && read.Get.Key == app.TallyKey("pay", 0) {
		return nil
	}
	return r.Router.Read(shard, read)
}

func TestStatsCountOnce(t *testing.T) {
	t.Parallel()
	options := node.Options{Catalog: testapp.Catalog(), Shards: 4, DataDir: t.TempDir()}
	n := testnode.Start(t, options)
	s := apps.New(options.Catalog, n.Router(), shardcall.SystemClock{})
	testkit.SucceedsSoon(t, func() error {
		file, err := s.Registry.Parse(t.Context(), counted, nil, func(string) error { return nil })
		if err == nil {
			_, err = s.Registry.Apply(t.Context(), file, false, "")
		}
		return err
	})
	send := func(s *apps.Services, firstID int, waitAll bool) {
		req := &appv1.SendEventsRequest{App: "pay", Event: "payment", OmitDecisions: true, WaitAll: waitAll}
		for i := range 100 {
			req.Events = append(req.Events, fmt.Sprintf(`{"id":%d,"card":%d}`, firstID+i, i))
		}
		if _, err := s.Ingest.Send(t.Context(), req); err != nil {
			t.Fatal(err)
		}
	}
	send(s, 0, true) // gives every shard a copy of the app, so that no later decision is deferred
	s = apps.New(options.Catalog, n.Router(), shardcall.SystemClock{})
	send(s, 100, false)
	send(s, 100, true)

	expect := func(router routing.Router, complete bool, unavailable string) {
		t.Helper()
		testkit.SucceedsSoon(t, func() error {
			res, err := apps.New(options.Catalog, router, shardcall.SystemClock{}).
				Monitor.Stats(t.Context(), &appv1.GetAppStatsRequest{App: "pay"})
			if err != nil {
				return err
			} else if total := res.Decisions[0].Total.Count; (total == 200) != complete || total < 100 ||
				fmt.Sprint(res.Unavailable) != unavailable || res.Models[0].Trainer == nil {
				return fmt.Errorf("got %v", res)
			}
			return nil
		})
	}
	expect(n.Router(), true, "[]")
	expect(silentTally{n.Router()}, false, "[1 of the 16 parts of the counts]")
	if err := n.Close(); err != nil {
		t.Fatal(err)
	}
	expect(testnode.Start(t, options).Router(), true, "[]")
}
