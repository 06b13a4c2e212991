package apps_test

import (
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/granary-dev/granary/apps/write/timers"
	"github.com/granary-dev/granary/cluster/history/published"
	"github.com/granary-dev/granary/grains/app"
)

// decisionIDs returns the ids of the messages that a subscription would get from an owner.
func (r timerRig) decisionIDs(owner string) (ids []string) {
	records, err := r.Grains.History(r.t.Context(), app.EntityKind, owner, 1, 0)
	r.must(err)
	for i := range records {
		messages, err := published.Selector{Stream: app.DecisionStream}.Messages(1, records[i].Index, &records[i].Record)
		r.must(err)
		for _, m := range messages {
			ids = append(ids, m.Id)
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

func TestTimersThatFireAgainKeepTheirMessageIDs(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newTimerRig(t, "from: by.name}}", "from: by.name}, items: [{sku: string}]}", "\nentities:", `
  escalated: {after: unpaid, wait: 10s, per: user}
  item: {each: unpaid.items}
decide: {unpaid: {otherwise: remind}, escalated: {otherwise: call}, item: {otherwise: release}}
entities:`)
		r.sendAs("order", true, `{"id":"o","by":{"name":"x"},"items":[{"sku":"a"},{"sku":"a"}]}`)
		backup := r.fs.CrashClone(vfs.CrashCloneCfg{})
		r.work(40 * time.Second)
		first := r.decisionIDs("a/user/x")

		r.node.Kill()
		r.fs = backup
		r.start()
		r.work(timers.Grace + 20*time.Second)
		if again := r.decisionIDs("a/user/x"); len(first) != 4 || !slices.Equal(first, again) {
			t.Errorf("got the ids %v, and then %v; want the same four", first, again)
		}
	})
}
