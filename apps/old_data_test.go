package apps_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/granary-dev/granary/apps"
	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// newOldRig has an app that release 0.5.0 has applied.
func newOldRig(t *testing.T, source string) *rig {
	r := &rig{t: t, fs: vfs.NewCrashableMem(), shards: 2, settles: true}
	r.start()
	r.applyAsOldNode(source)
	return r
}

// applyAsOldNode journals a file as release 0.5.0 does.
func (r *rig) applyAsOldNode(source string) {
	r.t.Helper()
	file, err := r.Registry.Parse(r.t.Context(), source, nil, registry.Anyone)
	r.must(err)
	e := &pb.Apply{Spec: file.Spec, Bounds: []uint64{0}, SeparateKeys: true}
	r.must(r.Grains.Ask(r.t.Context(), app.RegistryGrain("a"), e, &appv1.ApplyAppResponse{}))
	time.Sleep(2 * app.MaxAge)
}

func TestVersionThatAnOldReleaseLeftPending(t *testing.T) {
	runInBubble(t, "model", func(t *testing.T) {
		r := newOldRig(t, burstApp(hourly))
		r.loadBursts(0, 500)
		r.startBurst()
		r.applyAsOldNode(burstApp("n: {count: sale, over: 90m}"))
		r.wantBurstsDeclined("before the backfill")
		r.fill(nil)
		r.wantBurstsDeclined("after the backfill")
	})
	runInBubble(t, "ties", func(t *testing.T) {
		r := newOldRig(t, orderApp(""))
		for id := range 8 {
			r.decide(fmt.Sprintf(`{"id":%d,"at":%d,"card":"%[1]d","shop":"x","cents":%[1]d}`, id, salesStart))
		}
		r.applyAsOldNode(orderApp("latest: {last: sale.cents, n: 4}"))
		r.fill(nil)
		r.want("latest", "[7 6 5 4]", "x")
	})
}

func TestLoadBeforeTheHistoryOfAnOldRelease(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newOldRig(t, orderApp(""))
		load := func(importID, event string, events ...string) {
			_, err := r.Send(t.Context(), &appv1.SendEventsRequest{App: "a", Event: event, Events: events, History: true,
				WaitAll: true, FromFile: true, ImportId: importID})
			r.must(err)
		}
		load("first", "sale", saleOf(2, 1, "x", 1), saleOf(3, 1, "x", 1))
		_, err := r.Grains.DeleteGrain(t.Context(), grains.Ref{Kind: app.OrderKind, Key: "a"}) // release 0.5.0 has none
		r.must(err)
		r.Services = apps.New(r.Grains.Catalog, r.node.Router(), r)

		load("logins", "login", fmt.Sprintf(`{"id":1,"at":%d,"card":"1"}`, salesStart))
		load("older", "sale", saleOf(1, 1, "x", 1))
		r.wantRows("SELECT card_n, card_logins FROM a_sale_features WHERE id = '3'", "(2, 1)")
	})
}
