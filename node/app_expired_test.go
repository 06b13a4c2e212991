package node

import (
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/persistence/retention"
)

func TestAppRetryOfAnExpiredEventGetsItsDecision(t *testing.T) {
	c := newDecidingCluster(t, nil)
	c.stopSampling()
	p := c.sendIndexed("1", "ada")
	c.compact()
	c.restartAfter(30 * 24 * time.Hour)
	c.setPolicy(&retention.Policy{Kind: app.EntityKind, MaxAge: durationpb.New(time.Hour)})
	c.compact()
	c.compact()
	c.expectRetryWithoutFeatures(p)
	c.stopAndVerify()
}

func TestAppRetryNeedsNoArchive(t *testing.T) {
	c := newDecidingCluster(t, nil)
	c.urls[0] = t.TempDir()
	c.restartAfter(0)
	c.stopSampling()
	p := c.sendIndexed("1", "ada")
	c.compact()
	c.restartAfter(0)
	c.down.Store(true)
	c.expectRetryWithoutFeatures(p)
	c.down.Store(false)
	c.stopAndVerify()
}

func (c appCluster) expectRetryWithoutFeatures(p indexedPayment) {
	c.t.Helper()
	want := proto.CloneOf(p.decision)
	want.Features, want.Row = nil, nil
	got := c.send("pay", " "+p.json).Decisions[0]
	if !proto.Equal(got, want) {
		c.t.Errorf("a retry gets {%v}, want {%v}", got, want)
	}
}
