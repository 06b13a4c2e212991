package learn

import (
	"encoding/binary"
	"flag"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/granary-dev/granary/grains/compute/learn/boost"
	"github.com/granary-dev/granary/grains/portable"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
)

var fadeSeeds = flag.Uint64("fade-seeds", 8, "number of checkouts in TestObeyedModelDoesNotFade")

func TestObeyedModelDoesNotFade(t *testing.T) {
	t.Parallel()
	for seed := range *fadeSeeds {
		c := newCheckout(seed)
		for range 10 {
			c.run(2)
		}
		var percents []int
		for range 12 {
			percents = append(percents, c.run(15))
		}
		t.Logf("seed %d declines %v percent of the frauds, and %d genuine payments", seed, percents, c.refused)
		if slices.Min(percents) < 80 || c.refused > c.caught/100 {
			t.Errorf("seed %d: each model must decline 80%% of the frauds, and 99%% of the declines must be right", seed)
		}
	}
}

// The checkout trains just before each day's chargebacks arrive, so its newest frauds look genuine.
func TestOverdueLabelsDoNotEndAPattern(t *testing.T) {
	for _, deferred := range []bool{false, true} {
		c := newCheckout(3)
		c.DeferDrifting = deferred
		c.run(16)
		if percent := c.run(5); (percent >= 80) != deferred {
			t.Errorf("with DeferDrifting = %t, %d%% of the frauds are declined", deferred, percent)
		}
	}
}

type payment struct {
	at, reportedAt int64
	amount         float64
}

// payments are those of one card or merchant.
type payments []*payment

// features resemble those that "granary app init" writes. Many of them change as the history grows.
func (all payments) features(now int64) (features []float64, usualAmount float64) {
	for _, days := range []int64{1, 7, 30, 1000} {
		var count, sum, frauds float64
		for _, p := range slices.Backward(all) {
			if now-p.at > days*day {
				break
			}
			count, sum = count+1, sum+p.amount
			if p.reportedAt != 0 {
				frauds++
			}
		}
		usualAmount = sum / count
		features = append(features, count, usualAmount, frauds, frauds/count)
	}
	if len(all) == 0 {
		return append(features, math.NaN(), math.NaN()), usualAmount
	}
	return append(features, float64(now-all[0].at), float64(now-all[len(all)-1].at)), usualAmount
}

// checkout obeys its model, so only the frauds that pass are reported. A fraud has 12 times its card's usual amount.
type checkout struct {
	*shop
	cards     [300]payments
	merchants [30]payments
	// An example's features are its index in inputs.
	inputs      [][]float32
	chargebacks map[int64][]func() // by day

	frauds, caught, refused int
}

func newCheckout(seed uint64) *checkout {
	c := &checkout{shop: newShop(3000), chargebacks: map[int64][]func(){}}
	unpack := func(features []byte) []float32 { return c.inputs[binary.LittleEndian.Uint32(features)] }
	c.random, c.MaxExamples, c.WeighYoung = rand.New(rand.NewPCG(seed, 0)), 8000, true
	c.Trees = boost.Params{Trees: 70, Depth: 4, LearningRate: 0.15, L2: 1, MinGain: 1.5, MinRows: 15, InputShare: 0.35}
	c.Train = func(_ Turn, s *fraudv1.Trainer, fit Fit) { s.Model = fit(unpack) }
	c.Inputs = func(_ *fraudv1.Trainer, features []byte) []float32 { return unpack(features) }
	c.DeferDrifting, c.Postpone = true, func() {}
	return c
}

// run trains once, and returns the percentage of the frauds that this model declines in the following days.
func (c *checkout) run(days int) int {
	const perDay = 150
	l := c.Learner
	l.Postpone = nil
	l.Retrain(c, c.state)
	frauds, caught := c.frauds, c.caught
	for range days {
		for _, report := range c.chargebacks[c.now/day] {
			report()
		}
		for range perDay {
			c.pay()
			c.now += day / perDay
		}
	}
	return 100 * (c.caught - caught) / max(1, c.frauds-frauds)
}

func (c *checkout) pay() {
	card, merchant, fraud := c.random.IntN(len(c.cards)), c.random.IntN(len(c.merchants)), c.random.Float64() < 0.05
	p := &payment{at: c.now, amount: float64(20+card/3) * math.Exp(0.35*c.random.NormFloat64())}
	if fraud {
		p.amount *= 12
		c.frauds++
	}
	e := &fraudv1.Example{Id: c.random.Uint64(), AtMicros: c.now,
		Features: c.record(p, &c.cards[card], &c.merchants[merchant])}
	var risk float64
	if c.state.Model != nil {
		risk = portable.Sigmoid(boost.LogOdds(c.state.Model, c.Inputs(nil, e.Features)))
	}
	e.Stopped, e.Importance = risk >= 0.8, float32(Importance(risk))
	c.Offer(c, c.state, e)
	switch {
	case e.Stopped && fraud:
		c.caught++
	case e.Stopped:
		c.refused++
	case fraud:
		due := c.now/day + 3
		c.chargebacks[due] = append(c.chargebacks[due], func() {
			p.reportedAt, e.Label, e.Importance = c.now, fraudv1.Label_LABEL_FRAUD, 1
			c.Offer(c, c.state, e)
		})
	}
}

// record adds a payment to its keys, and returns the features of its example.
func (c *checkout) record(p *payment, keys ...*payments) []byte {
	inputs := []float32{float32(p.amount)}
	for _, key := range keys {
		features, usualAmount := key.features(c.now)
		for _, value := range append(features, p.amount/usualAmount) {
			inputs = append(inputs, float32(value))
		}
		*key = append(*key, p)
	}
	c.inputs = append(c.inputs, inputs)
	return binary.LittleEndian.AppendUint32(nil, uint32(len(c.inputs)-1))
}
