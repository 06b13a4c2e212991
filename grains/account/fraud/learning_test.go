package fraud_test

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains/account/fraud"
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
)

// nightFrauds sends ten days of charges, in which small amounts at night are fraud. No starter rule knows that pattern.
// Labels come a day late.
func (b *bank) nightFrauds(labelGenuine bool) {
	const perDay = 192
	r := rand.New(rand.NewPCG(1, 2))
	var labels []func()
	for i := range 10 * perDay {
		at := -10*day + time.Duration(i)*day/perDay
		card, cents := fmt.Sprint(r.IntN(500)), r.Int64N(10_000)
		id, isFraud := b.charge(card, fmt.Sprint(r.IntN(500)), cents, at), today.Add(at).Hour() < 6 && cents < 3000
		labels = append(labels, func() {
			if isFraud || labelGenuine {
				b.label(card, id, isFraud, at+day)
			}
		})
		if i >= perDay {
			labels[i-perDay]()
		}
	}
	b.Advance(time.Minute)
}

func (b *bank) wantLearned(learned bool) {
	b.Helper()
	const night = 15 * time.Hour
	d := b.ask(b.id(), "m", 1000, night)
	b.want("model, and fraud caught", fmt.Sprint(learned, learned), d.GetModelVersion() > 0, d.Probability > 0.8)
	b.want("genuine", "true true", b.ask(b.id(), "m", 1000, 0).Approved, b.ask(b.id(), "m", 8000, night).Approved)
	if learned {
		first, second := d.Contributions[0].Feature, d.Contributions[1].Feature
		b.want("main features", "amount_cents hour", min(first, second), max(first, second))
	}
}

func (b *bank) trainer() *fraudv1.Trainer { return b.State(fraud.TrainerGrain).(*fraudv1.Trainer) }

// wantDigest pins the states, which change only with a new kind version.
func (b *bank) wantDigest(scorer, want string) {
	b.Helper()
	digest := sha256.New()
	for _, grain := range []string{"account/1", "merchant/1", scorer, fraud.TrainerGrain} {
		state, _ := proto.MarshalOptions{Deterministic: true}.Marshal(b.State(grain))
		digest.Write(state)
	}
	b.want("digest of the states", want, fmt.Sprintf("%.8x", digest.Sum(nil)))
}

func TestLearnsFromLabels(t *testing.T) {
	b := newBank(t)
	b.nightFrauds(true)
	b.wantLearned(true)
	b.want("error reported to the monitor", "true", proto.Size(b.State(fraud.MonitorGrain)) > 0)

	b.wantDigest(fraud.ScorerGrain, "f3c41ed7b7e81d88")

	for range 20 { // a pattern that the model has not seen
		b.label("a", b.charge("a", "m", 8000, -day), true, 0)
	}
	b.want("compromised", "false false", b.ask("a", "n", 8000, 0).Approved, b.ask("b", "m", 8000, 0).Approved)
}

func TestLearnsTheSameWithoutFMA(t *testing.T) {
	cmd := exec.Command(os.Args[0], "-test.run=^(TestLearnsFromLabels|TestUpgrade)$")
	cmd.Env = append(os.Environ(), "GODEBUG=cpu.fma=off")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}

func TestLearnsFromFraudLabelsAlone(t *testing.T) {
	b := newBank(t)
	b.charge("a", "m", 1, 9000*day) // misdated
	b.send(fraud.PolicyGrain, 0, &fraudv1.Policy{MaturityDays: new(uint32(0))})
	b.nightFrauds(false)
	b.wantLearned(false)
	b.send(fraud.PolicyGrain, 0, &fraudv1.Policy{MaturityDays: new(uint32(30))})
	b.wantLearned(false)
	b.send(fraud.PolicyGrain, 0, &fraudv1.Policy{}) // the default follows the labels' delay
	b.wantLearned(true)
}

func TestTimedTrainingWaitsForAPause(t *testing.T) {
	b := newBank(t)
	b.nightFrauds(true)
	before := b.trainer().ModelVersion
	for range 40 {
		b.label("a", b.charge("a", "m", 500, 0), true, 0)
		b.Advance(2 * time.Second)
	}
	busy := b.trainer().ModelVersion
	b.Advance(6 * time.Second)
	b.want("trainings while busy, and after", "0 1", busy-before, b.trainer().ModelVersion-busy)
}

func TestHistoryTrainsWithoutAlerts(t *testing.T) {
	for _, history := range []bool{false, true} {
		b := newBank(t)
		b.history = history
		b.nightFrauds(true)
		b.wantLearned(true)
		alerted, monitored := len(b.Stream("fraud.alerts")) > 0, proto.Size(b.State(fraud.MonitorGrain)) > 0
		b.want("alerts and drift reports", fmt.Sprint(!history, !history), alerted, monitored)
	}
}

func TestLateLabelsTrainOnFeaturesOfTheirTime(t *testing.T) {
	b := newBank(t)
	r := rand.New(rand.NewPCG(3, 4))
	var ids []string
	for i := range 60 { // few enough for all to be sampled, and out of order
		at := time.Duration(i-115)*day + time.Duration(r.Int64N(int64(4*day)))
		ids = append(ids, b.charge(fmt.Sprint(i%6), "m", r.Int64N(10_000), at))
		if i >= 6 && i%5 == 0 {
			b.label(fmt.Sprint(i%6), ids[i-6], true, at)
		}
	}
	for i, id := range ids {
		b.label(fmt.Sprint(i%6), id, true, 0)
	}
	s := b.trainer()
	b.want("samples", "60 60", len(s.Charges), len(s.Frauds))
	for i, e := range s.Frauds {
		if !bytes.Equal(e.Features, s.Charges[i].Features) {
			t.Fatalf("charge %d was scored on %x and trains on %x", i, s.Charges[i].Features, e.Features)
		}
	}
	b.label("0", ids[0], false, 0)
	b.want("frauds after a withdrawal", "59", len(b.trainer().Frauds))
}

// A merchant keeps one set of inputs per time. If only frauds trained on those, the model would learn the difference.
func TestChargesOfOneTimeTrainAlikeWhateverTheirLabel(t *testing.T) {
	b := newBank(t)
	var ids []string
	for i := range 20 {
		ids = append(ids, b.charge(fmt.Sprint(i), "m", 500, time.Duration(i/10-2)*day))
	}
	for i, id := range ids {
		b.label(fmt.Sprint(i), id, true, 0)
	}
	s := b.trainer()
	b.want("samples", "20 20", len(s.Charges), len(s.Frauds))
	for i, e := range s.Frauds {
		if !bytes.Equal(e.Features, s.Charges[i].Features) {
			t.Fatalf("charge %d trains on %x if genuine, and on %x if fraud", i, s.Charges[i].Features, e.Features)
		}
	}
}

func TestLabelBeforeAnImportedChargeIsNotMonitored(t *testing.T) {
	b := newBank(t)
	b.history = true
	b.nightFrauds(true)
	b.send("account/a", 0, &accountv1.Labelled{
		TransactionId: "early", Merchant: "m", ChargedAtMicros: today.UnixMicro(), Fraud: true, History: true,
	})
	b.send("account/a", 0, &accountv1.Charged{TransactionId: "early", Merchant: "m", AmountCents: 500, History: true})
	b.want("frauds, and the monitor's size", "1 0", b.shop().FraudCount, proto.Size(b.State(fraud.MonitorGrain)))
}
