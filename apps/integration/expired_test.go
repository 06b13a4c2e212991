package integration

import (
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/persistence/retention"
	"github.com/granary-dev/granary/test/testkit/simtime"
)

func TestAppRetryOfAnExpiredEventGetsItsDecision(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newDecidingCluster(t, nil)
		c.stopSampling()
		p := c.sendIndexed("1", "ada")
		c.compact()
		c.restartAfter(30 * 24 * time.Hour)
		c.SetPolicy(&retention.Policy{Kind: app.EntityKind, MaxAge: durationpb.New(time.Hour)})
		c.compact()
		c.compact()
		c.expectRetryWithoutFeatures(p)
		c.stopAndVerify()
	})
}

func TestAppRetryNeedsNoArchive(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newDecidingCluster(t, nil)
		c.archive = t.TempDir()
		c.restartAfter(0)
		c.stopSampling()
		p := c.sendIndexed("1", "ada")
		c.compact()
		c.restartAfter(0)
		c.archiveDown.Store(true)
		c.expectRetryWithoutFeatures(p)
		c.archiveDown.Store(false)
		c.stopAndVerify()
	})
}

func (c *cluster) expectRetryWithoutFeatures(p indexedPayment) {
	c.T.Helper()
	want := proto.CloneOf(p.decision)
	want.Features, want.Row = nil, nil
	got := c.SendPayments("pay", " "+p.json).Decisions[0]
	if !proto.Equal(got, want) {
		c.T.Errorf("a retry gets {%v}, want {%v}", got, want)
	}
}
