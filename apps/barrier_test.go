package apps_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/grains/app"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// outage has a stalled shard. All keys from live are on one other shard, whose sends to the stalled one pile up.
type outage struct {
	*rig
	up, down uint64
	end      func()
	next     int
}

func newOutage(t *testing.T, source string) *outage {
	o := &outage{rig: newRig(t, 8, source), end: func() {}}
	o.sleeps = true
	o.up = o.Grains.Table().Shard("", app.RegistryKind, "a")
	o.down = (o.up+3)%8 + 1
	return o
}

func (o *outage) begin() {
	begun, gate := make(chan struct{}), make(chan struct{})
	o.must(o.node.Read(o.down, &actors.Read{List: &actors.List{}, Done: func(*actors.Read) {
		close(begun)
		<-gate
	}}))
	<-begun
	o.end = sync.OnceFunc(func() { close(gate) })
	o.t.Cleanup(o.end)
}

// keyOn returns an unused number for which the grain with a prefix is on a shard.
func (o *outage) keyOn(shard uint64, kind, prefix string) int {
	for {
		o.next++
		if o.Grains.Table().Shard("", kind, fmt.Sprint(prefix, o.next)) == shard {
			return o.next
		}
	}
}

func (o *outage) live(entity string) int { return o.keyOn(o.up, app.EntityKind, "a/"+entity+"/") }
func (o *outage) dead(entity string) int { return o.keyOn(o.down, app.EntityKind, "a/"+entity+"/") }
func (o *outage) id() int                { return o.keyOn(o.up, app.CaseKind, "a/sale/") }

func (o *outage) waitAll(timeout time.Duration, event, json string) error {
	ctx, cancel := context.WithTimeout(o.t.Context(), timeout)
	defer cancel()
	_, err := o.Send(ctx, &appv1.SendEventsRequest{App: "a", Event: event, Events: []string{json}, WaitAll: true})
	return errors.Join(err, ctx.Err())
}

func (o *outage) succeeds(event, json string) {
	o.t.Helper()
	o.must(o.waitAll(20*time.Second, event, json))
}

func (o *outage) blocks(event, json string) {
	o.t.Helper()
	if err := o.waitAll(2*time.Second, event, json); !errors.Is(err, context.DeadlineExceeded) {
		o.t.Fatalf("got %v, although an entity of %s is unavailable", err, json)
	}
}

func TestWaitAllIgnoresShardsOfOtherEvents(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		o := newOutage(t, unlabelled)
		card, shop, lost := o.live("card"), o.live("shop"), o.dead("shop")
		o.begin()
		stuck := saleOf(1, card, lost, 1)
		o.sendAs("sale", false, stuck)
		o.succeeds("sale", saleOf(2, card, shop, 1))
		o.want("n", 1, fmt.Sprint(shop))
		o.blocks("sale", stuck) // a retry waits for the sends of the original
		o.end()
		o.succeeds("sale", stuck)
		o.want("n", 1, fmt.Sprint(lost))
	})
}

func TestWaitAllIgnoresShardsOfOtherLabels(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		o := newOutage(t, strings.Replace(labelled(""), "fraud: bool}", "fraud: bool, card: string}", 1))
		card, shop, near, far := o.live("card"), o.live("shop"), o.id(), o.id()
		report := func(id int) string { return fmt.Sprintf(`{"sale":"%d","fraud":true,"card":"%d"}`, id, card) }
		o.send(saleOf(near, card, shop, 1), saleOf(far, card, o.dead("shop"), 1))
		o.begin()
		o.blocks("report", report(far))
		o.succeeds("report", report(near))
		o.want("frauds", 1, fmt.Sprint(shop))
	})
}

func TestWaitAllIgnoresShardsOfOtherPairs(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		o := newOutage(t, ownedByShops(paired))
		ada, bob := fmt.Sprint(o.live("card")), fmt.Sprint(o.live("card"))
		first, second := o.live("shop"), o.live("shop")
		o.send(visit(ada, first, 1), visit(bob, o.dead("shop"), 1))
		o.begin()
		o.blocks("sale", visit(bob, o.live("shop"), 2))
		o.succeeds("sale", visit(ada, second, 2))
		o.want("also", []int{second}, fmt.Sprint(first))
	})
}

func TestWaitAllIgnoresOtherCombiners(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		o := newOutage(t, withShops)
		near, far, cold := o.live("shop"), o.dead("shop"), o.live("shop")
		for _, shop := range []int{near, far} {
			hot := &pb.ReportHot{Hash: app.KeyHash(fmt.Sprint("a/shop/", shop))}
			o.must(o.Grains.Ask(t.Context(), app.RegistryGrain("a"), hot, nil))
		}
		cardWithCombinerOn := func(shard uint64) int {
			for {
				card := o.live("card")
				combiner := fmt.Sprint("a/", app.KeyHash(fmt.Sprint("a/card/", card))%app.Combiners)
				if o.Grains.Table().Shard("", app.CombinerKind, combiner) == shard {
					return card
				}
			}
		}
		card := cardWithCombinerOn(o.up)
		o.begin()
		o.blocks("sale", sale(card, far))
		o.succeeds("sale", sale(card, near))
		o.succeeds("sale", sale(cardWithCombinerOn(o.down), cold))
		o.want("n", 1, fmt.Sprint(near), fmt.Sprint(cold))
	})
}

func TestWaitAllFlushesForAnEvictedHotKey(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 1, withShops)
		report := func(shop any) {
			hot := &pb.ReportHot{Hash: app.KeyHash(fmt.Sprint("a/shop/", shop))}
			r.must(r.Grains.Ask(t.Context(), app.RegistryGrain("a"), hot, nil))
		}
		report("evicted")
		for shop := range 64 {
			report(shop)
		}
		combiner := app.CombinerKind + "/" + app.CombinerKey("a/card/c")
		r.send(sale("c", "evicted"))
		if !r.exists(combiner) {
			t.Error("the owner's combiner was not flushed, although an older copy of the app routes to it")
		}
	})
}
