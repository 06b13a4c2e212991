package queue

import (
	"math"

	"github.com/granary-dev/granary/internal/entry"
	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
	viewv1 "github.com/granary-dev/granary/proto/granary/view/v1"
)

// Observed returns the ends of the entries that a record's points refer to. A consistent cut of the journals that
// contains the record must contain these too.
func Observed(r *entry.Record) (ends []entry.Position, err error) {
	add := func(shard uint64, p *brokerv1.Point) {
		end := entry.Position{Lineage: shard, Index: p.GetIndex(), Ordinal: math.MaxUint32}
		if p.GetOrdinal() > 0 || p.GetItem() > 0 {
			end.Index++
		}
		ends = append(ends, end)
	}
	addAll := func(points []*brokerv1.Point) {
		for i, p := range points {
			add(uint64(i+1), p)
		}
	}
	addClaim := func(claim *brokerv1.Claim) {
		for _, split := range claim.GetSplits() {
			add(split.Shard, nil)
		}
		for _, scan := range claim.GetScans() {
			add(scan.Shard, scan.To)
		}
	}
	switch {
	case r.Kind == SubscriptionKind && r.Event == "granary.broker.v1.Claim":
		var claim brokerv1.Claim
		err = claim.UnmarshalVT(r.Payload)
		addClaim(&claim)
	case r.Kind == SubscriptionKind && r.Event == "granary.broker.v1.Take":
		var take brokerv1.Take
		err = take.UnmarshalVT(r.Payload)
		addClaim(take.Claim)
	case r.Kind == SubscriptionKind && r.Event == "granary.broker.v1.Ack":
		var ack brokerv1.Ack
		err = ack.UnmarshalVT(r.Payload)
		addAll(ack.Stored)
	case r.Kind == SubscriptionKind && r.Event == "granary.broker.v1.Seek":
		var seek brokerv1.Seek
		err = seek.UnmarshalVT(r.Payload)
		addAll(seek.Points)
	case r.Kind == RegistryKind && r.Event == "granary.broker.v1.Register":
		// The send to the subscription is repeated after a restore, so the dependency belongs to its cause.
		var register brokerv1.Register
		err = register.UnmarshalVT(r.Payload)
		addAll(register.Start.GetPoints())
	case r.Kind == ViewRegistryKind && r.Event == "granary.view.v1.Definition":
		var definition viewv1.Definition
		err = definition.UnmarshalVT(r.Payload)
		addAll(definition.Start.GetPoints())
	case r.Kind == ViewKind && r.Event == "granary.view.v1.Commit":
		var commit viewv1.Commit
		err = commit.UnmarshalVTUnsafe(r.Payload)
		addAll(commit.Checkpoint.GetCursors())
	}
	return ends, err
}
