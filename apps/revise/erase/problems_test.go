package erase

import (
	"fmt"
	"testing"
	"time"

	"github.com/granary-dev/granary/internal/problem"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

func TestMonitorShowsAnInterruptedErasureUntilItEnds(t *testing.T) {
	m, now := &Monitor{Problems: &problem.Board{}}, time.Unix(0, 0)
	check := func(after time.Duration, want string, all ...*appv1.ErasureStatus) {
		t.Helper()
		now = now.Add(after)
		m.show(all, now)
		got := ""
		for _, p := range m.Problems.List() {
			got += fmt.Sprint(p.Subject, ": ", p.Message)
		}
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	report := func(n int64) *appv1.ErasureStatus {
		return &appv1.ErasureStatus{App: "shop", Id: "f00", Entity: "card", Phase: "deleting",
			Done: float64(n) / 4, Reported: n}
	}
	const text = "shop/card/1: app shop: erasure 1 of a key of card was interrupted "
	check(0, "", report(1))
	check(stalledAfter, "", report(2))
	check(stalledAfter, text+"(deleting, 50% done)", report(2))
	check(time.Second, text+"(deleting, 75% done)", report(3))
	check(time.Second, "")
}
