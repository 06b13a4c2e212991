package backup_test

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/node/backup"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	"github.com/granary-dev/granary/test/testkit"
)

var daySeed = flag.Uint64("seed", testkit.Seed(), "`seed` of the day that is restored")

const (
	dayCards, dayShops = 6, 3
	shopApp            = `
app: shop
edition: 2
events:
  pay: {fields: {id: string, card: string, shop: string, cents: int}, id: id}
  report: {fields: {pay: string}}
labels:
  fraud: {of: pay, by: report.pay, otherwise: false, after: 2h}
entities:
  card: {key: card, features: {spent: {sum: pay.cents}}}
  shop: {key: shop, features: {spent: {sum: pay.cents}}}
models:
  risk: {learn: fraud}
decide:
  pay: {rules: [{name: risky, when: risk > 0.5, then: decline}]}
`
)

type payment struct {
	card, shop string
	cents      int64
	at         time.Time
}

// moment is a time between two rounds of payments, with the state that the trainer had then.
type moment struct {
	at      time.Time
	trainer *pb.Trainer
}

func (c *cluster) trainer() *pb.Trainer {
	shop, trainer := &pb.App{}, &pb.Trainer{}
	c.get(app.RegistryGrain("shop"), shop)
	c.get(registry.TrainerOf(shop.Active, shop.Active.Spec.Models[0]).String(), trainer)
	return trainer
}

func (c *cluster) pay(id int, p payment) {
	c.app.Send("pay", fmt.Sprintf(`{"id":"%d","card":%q,"shop":%q,"cents":%d}`, id, p.card, p.shop, p.cents))
}

func (c *cluster) spent(entity, key string) int64 {
	cents, _ := c.app.Features(entity, key, time.Time{})["spent"].(int64)
	return cents
}

func (c *cluster) deleteCard(key string) {
	_, err := c.app.DeleteEntity(c.t.Context(), &appv1.DeleteEntityRequest{App: "shop", Entity: "card", Key: key})
	c.must(err)
}

// Two nightly backups enclose a day with retention passes and a split. One card is erased and then used again.
func TestRestoreLearningAppToRandomMoments(t *testing.T) {
	t.Parallel()
	t.Logf("to repeat: go test ./node/backup -run %s -seed %d", t.Name(), *daySeed)
	rnd, c := rand.New(rand.NewPCG(*daySeed, 0)), newCluster(t)
	c.app.Apply(shopApp)
	var ledger []payment
	round := func() {
		for range 4 {
			p := payment{fmt.Sprint("c", rnd.IntN(dayCards)), fmt.Sprint("s", rnd.IntN(dayShops)), 1 + rnd.Int64N(999),
				c.now()}
			c.pay(len(ledger), p)
			ledger = append(ledger, p)
		}
		c.app.Send("report", fmt.Sprintf(`{"pay":"%d"}`, len(ledger)-1))
	}
	round()
	c.backUp()
	erasedCard, erasedHour, splitHour := ledger[0].card, 4+rnd.IntN(16), rnd.IntN(24)
	var erasedAt time.Time
	var moments []moment
	for hour := range 24 {
		round()
		if hour == erasedHour {
			c.deleteCard(erasedCard)
			erasedAt = c.now()
			round()
		}
		if hour == splitHour {
			_, err := c.Node().Split(t.Context(), 1+rnd.Uint64N(2))
			c.must(err)
		}
		quiet := time.Duration(1+rnd.IntN(58)) * time.Minute
		c.advance(quiet)
		c.awaitSends()
		trainer := c.trainer()
		moments = append(moments, moment{c.now(), trainer})
		c.advance(time.Hour - quiet)
		if hour%12 == 11 {
			c.compact()
		}
	}
	c.backUp()
	c.Stop()
	if proto.Equal(moments[0].trainer, moments[23].trainer) {
		t.Fatal("the trainer has learnt nothing")
	}

	for _, hour := range []int{rnd.IntN(erasedHour), erasedHour + rnd.IntN(24-erasedHour), rnd.IntN(24), 23} {
		m := moments[hour]
		result := c.restore(backup.RestoreOptions{At: m.at})
		restored := c.open(result, m.at)
		want, decisions := map[string]int64{}, 0
		for _, p := range slices.DeleteFunc(slices.Clone(ledger), func(p payment) bool { return p.at.After(m.at) }) {
			decisions++
			want[p.shop] += p.cents
			if p.card != erasedCard || p.at.After(erasedAt) {
				want[p.card] += p.cents
			}
		}
		restored.awaitSends()
		for i := range dayCards + dayShops {
			entity, key := "card", fmt.Sprint("c", i)
			if i >= dayCards {
				entity, key = "shop", fmt.Sprint("s", i-dayCards)
			}
			if got := restored.spent(entity, key); got != want[key] {
				t.Errorf("hour %d: %s %s has spent %d, want %d", hour, entity, key, got, want[key])
			}
		}
		if got := restored.trainer(); !proto.Equal(got, m.trainer) {
			t.Errorf("hour %d: the trainer is %v, want %v", hour, got, m.trainer)
		}
		testkit.SucceedsSoon(t, func() error { return restored.wantDecisions(decisions) })
		restored.pay(len(ledger), payment{card: erasedCard, shop: "s0", cents: 1})
		if hour == 23 { // sealing must accept what the restore has written
			restored.compact()
		}
		restored.stopAndVerify()
	}
}

func (c *cluster) wantDecisions(want int) error {
	stats, err := c.app.GetAppStats(c.t.Context(), &appv1.GetAppStatsRequest{App: "shop"})
	c.must(err)
	got := 0
	for _, d := range stats.Decisions {
		got += int(d.Total.GetCount())
	}
	if got != want {
		return fmt.Errorf("the tallies have %d decisions, want %d", got, want)
	}
	return nil
}
