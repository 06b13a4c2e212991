// Package fraud decides on card transactions, and holds the helper kinds that learn from their labels.
//
// An account decides on an Authorize in its own turn, from copies of its merchant and the scorer. A merchant scores
// each charge, and sends a sample of the charges and labels to the trainer. The trainer and the policy grain write to
// the scorer. No transaction passes through a helper grain.
package fraud

import (
	"github.com/cespare/xxhash/v2"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/samples/monitor"
)

// Names of the helper kinds and grains.
const (
	ScorerKind   = "granary.scorer"
	ScorerGrain  = ScorerKind + "/0"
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

// Kinds returns the helper kinds.
func Kinds() []*grains.Definition {
	drift := monitor.Kind // under a reserved name, because a user's kind may be called "monitor"
	drift.Name, drift.Doc = monitorKind, "helper: detects drift in the fraud model's error"
	return []*grains.Definition{policy.MustDefine(), scorer.MustDefine(), trainer.MustDefine(), drift.MustDefine()}
}

// ExampleID identifies a transaction across accounts.
func ExampleID(account, transaction string) uint64 {
	return xxhash.Sum64String(account + "\x00" + transaction)
}

// AttemptID is [ExampleID] for an authorization request, which is a separate example from its charge.
func AttemptID(account, transaction string) uint64 { return ExampleID(account, "\x00"+transaction) }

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
