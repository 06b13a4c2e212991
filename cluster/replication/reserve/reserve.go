// Package reserve decides which writes a shard accepts while a disk is down to its reserve: those that free space,
// lead to that, or are small and administrative.
//
// Invariant: no write that adds events, messages or states in bulk may use the reserve.
package reserve

import (
	"slices"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/system/keyring"
	"github.com/granary-dev/granary/grains/system/queue"
	"github.com/granary-dev/granary/persistence/retention"
	actorv1 "github.com/granary-dev/granary/proto/granary/actor/v1"
	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
	entityv1 "github.com/granary-dev/granary/proto/granary/entity/v1"
	viewv1 "github.com/granary-dev/granary/proto/granary/view/v1"
)

// What an operator can do about a full disk, and about one with too little left for the writes that [Admits] accepts.
const (
	Advice = "enlarge the disk, or consume backlogs, delete data or shorten retention and then run " +
		"granary storage compact"
	ExhaustedAdvice = "enlarge the disk or remove other files from it"
)

// RebuildMethod is the write method that stores rebuilt states, which it does in bulk.
const RebuildMethod = "granary.scan.v1/Replace"

// Admits reports whether an *actors.Batch or *actors.Settle may use the reserve.
func Admits(write any) bool {
	switch w := write.(type) {
	case *actors.Batch:
		return !slices.ContainsFunc(w.Events, addsData)
	case *actors.Settle:
		return w.Call == nil || w.Call.Method != RebuildMethod
	}
	return false
}

// Withholds reports whether a write must leave the rest of a disk's reserve to deletions and settings. Consumers and
// retries can write without end and free nothing, so they get only the first half.
func Withholds(write any, free, reserve uint64) bool {
	if free >= reserve/2 {
		return false
	}
	switch w := write.(type) {
	case *actors.Batch:
		return slices.ContainsFunc(w.Events, consumes)
	case *actors.Settle:
		return w.Retry
	}
	return false
}

func consumes(e actors.Event) bool {
	switch e.Message.(type) {
	case *brokerv1.Claim, *brokerv1.Ack, *brokerv1.Nack, *brokerv1.Extend, *brokerv1.Release, *brokerv1.Forward,
		*brokerv1.Postpone:
		return true
	}
	return false
}

func addsData(e actors.Event) bool {
	switch m := e.Message.(type) {
	case *entityv1.Deletion, *entityv1.Flush, *entityv1.Close, *entityv1.RemoveReview: // they precede a deletion
		return false
	case *entityv1.Erasure, *entityv1.ErasureReport, *entityv1.Scope, *entityv1.KeptEvents, *entityv1.Retract,
		*entityv1.ErasedRetractions: // the erasure of a key journals them first
		return false
	case *actorv1.Erase:
		return false
	case *entityv1.SetSecrets: // a leaked secret must be replaceable
		return false
	case *entityv1.ChangeLists:
		return !m.Remove
	case *entityv1.EditList:
		return slices.ContainsFunc(m.Edits, func(e *entityv1.ListEdit) bool { return e.Values != "" })
	case *entityv1.InstallList:
		return m.List.GetRows() > 0
	}
	if kind := e.Kind.Name; kind == retention.Kind.Name || kind == keyring.Kind.Name || kind == app.RegistryKind {
		return false
	} else if !queue.IsKind(kind) {
		return true
	}
	switch m := e.Message.(type) {
	case *brokerv1.Append, *brokerv1.Schedule, *viewv1.Stage, *viewv1.Commit, *viewv1.Drain:
		return true
	case *brokerv1.Forward:
		return !m.DeadLetter // a pull cannot get past a dead letter without moving it
	}
	return e.Kind.Name == queue.ProducerKind
}
