package demand

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/granary-dev/granary/grains/grainstest"
	demandv1 "github.com/granary-dev/granary/proto/granary/demand/v1"
)

func TestKind(t *testing.T) {
	grainstest.Check(t, grainstest.Suite{Kind: Kind.MustDefine(), Generate: grainstest.Mix(time.Hour,
		&demandv1.Sold{Units: -1}, &demandv1.Sold{Units: 1}, &demandv1.Sold{Units: maxUnits}, &demandv1.Idle{},
	)})
}

func sell(t *testing.T, c *grainstest.Cluster, product string, units int) {
	t.Helper()
	sale := grainstest.Event{Message: &demandv1.Sold{Units: int32(units)}}
	if _, err := c.Publish("demand/"+product, sale); err != nil {
		t.Fatal(err)
	}
}

func TestSurgeAlertsOnceAndSalesExpire(t *testing.T) {
	c := grainstest.NewCluster(t, Kind.MustDefine())
	for minute := range 80 {
		c.Advance(time.Minute)
		sell(t, c, "tea", 30+minute/70*470)
	}
	if got := c.Stream(surgesStream); len(got) != 1 || got[0].(*demandv1.Surge).Units != 620 {
		t.Errorf("surges: %v", got)
	}
	for _, want := range []int64{50*30 + 10*500, 500, 0} {
		if got, err := c.Query("demand/tea", &demandv1.LastHour{}); err != nil || got.(*demandv1.Sales).Units != want {
			t.Errorf("last hour: %v, %v; want %d", got, err, want)
		}
		c.Advance(59 * time.Minute)
	}
	if n := len(c.Stream(minutesStream)); n != 80 {
		t.Errorf("%d minutes closed, want 80", n)
	}
}

func TestDelayedSaleSurges(t *testing.T) {
	start := time.Date(2020, 1, 1, 9, 0, 0, 0, time.UTC)
	for minute, want := range map[int]int{2: 0, 24: 1, 29: 1} { // minute 2 has too little history
		c := grainstest.NewCluster(t, Kind.MustDefine())
		sellAt := func(minute int, units int32) {
			sale := grainstest.Event{Message: &demandv1.Sold{Units: units}, At: start.Add(time.Duration(minute) * time.Minute)}
			if _, err := c.Publish("demand/tea", sale); err != nil {
				t.Fatal(err)
			}
		}
		for minute := range 31 {
			sellAt(minute, 5)
		}
		sellAt(minute, 200)
		sellAt(minute, 200)
		if got := c.Stream(surgesStream); len(got) != want || want > 0 && got[0].(*demandv1.Surge).Units != 225 {
			t.Errorf("a sale in minute %d gave the surges %v", minute, got)
		}
	}
}

func TestTopSellersAmongMoreProductsThanCandidates(t *testing.T) {
	const products = 2000
	c := grainstest.NewCluster(t, Kind.MustDefine())
	for _, scale := range []int{1000, 1} { // the larger sales of earlier hours must make way
		for _, i := range rand.New(rand.NewPCG(1, 2)).Perm(products) {
			sell(t, c, fmt.Sprint(scale, "-", i), scale*(products-i))
		}
		reply, err := c.Query("demand/all", &demandv1.TopSellers{Limit: maxLimit})
		if err != nil {
			t.Fatal(err)
		}
		for i := range maxLimit {
			if got := reply.(*demandv1.Ranking).Products[i]; got.Product != fmt.Sprint(scale, "-", i) {
				t.Fatalf("rank %d: %v", i+1, got)
			}
		}
		c.Advance(2 * time.Hour)
	}
}

func TestEarlyBurstStaysOnTopForAnHour(t *testing.T) {
	c := grainstest.NewCluster(t, Kind.MustDefine())
	sell(t, c, "burst", 100)
	c.Advance(55 * time.Minute)
	for i := range (len(partitions) + 1) * maxCandidates {
		sell(t, c, fmt.Sprint("p", i), 30)
	}
	reply, err := c.Query("demand/all", &demandv1.TopSellers{Limit: 1})
	if err != nil || reply.(*demandv1.Ranking).Products[0].Product != "burst" {
		t.Errorf("top seller: %v, %v", reply, err)
	}
	if n := len(c.State(candidatesKind.Name + "/0").(*demandv1.Candidates).Products); n != maxCandidates {
		t.Errorf("%d candidates, want %d", n, maxCandidates)
	}
}
