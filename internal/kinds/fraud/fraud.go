// Package fraud holds the helper kinds that decide on card transactions and learn from their labels.
//
// A transaction collects its features at its account and then its merchant, and is decided by one of several scorers.
// Labels take the same path, so they never overtake their charge. Scorers send a sample of both to the trainer, which
// sends each new model to all scorers. No decision waits for the trainer or the policy grain.
package fraud

import (
	"strconv"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/monitor"
)

// Names of the helper kinds and grains.
const (
	ScorerKind   = "granary.scorer"
	PolicyGrain  = policyKind + "/fraud"
	TrainerGrain = trainerKind + "/fraud"
	MonitorGrain = monitorKind + "/fraud"

	policyKind  = "granary.policy"
	trainerKind = "granary.trainer"
	monitorKind = "granary.monitor"
)

// Durations in microseconds.
const (
	Minute int64 = 60_000_000
	Hour         = 60 * Minute
	Day          = 24 * Hour
)

var scorers = func() (names [16]string) {
	for i := range names {
		names[i] = ScorerKind + "/" + strconv.Itoa(i)
	}
	return names
}()

// Kinds returns the helper kinds.
func Kinds() []*grains.Definition {
	drift := monitor.Kind // under a reserved name, because a user's kind may be called "monitor"
	drift.Name, drift.Doc = monitorKind, "helper: detects drift in the fraud model's error"
	return []*grains.Definition{policy.MustDefine(), scorer.MustDefine(), trainer.MustDefine(), drift.MustDefine()}
}

// ScorerOf returns the grain that decides on the transactions of the account with this key.
func ScorerOf(account string) string {
	return scorers[xxhash.Sum64String(account)%uint64(len(scorers))]
}

// ExampleID identifies a transaction across accounts.
func ExampleID(account, transaction string) uint64 {
	return xxhash.Sum64String(account + "\x00" + transaction)
}

// Recent reports whether a fraud counts against a transaction at the given time. It counts for 30 days from its label,
// which may be 120 days late.
func Recent(chargedAt, labelledAt, at int64) bool {
	return chargedAt <= at && at-labelledAt < 30*Day && at-chargedAt < 150*Day
}

// OnSent is [grains.On] for an event that only grains may send.
func OnSent[S, E proto.Message](handle func(*grains.Turn, S, E) error) grains.Handler[S] {
	return grains.On(func(t *grains.Turn, s S, e E) error {
		if _, ok := t.Sender(); !ok {
			return grains.Rejectf("%s is sent between grains; clients cannot publish it", proto.MessageName(e).Name())
		}
		return handle(t, s, e)
	}).AdminOnly()
}
