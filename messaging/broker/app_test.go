package broker

import (
	"slices"
	"testing"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/internal/entry"
	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

func TestSettlementAcksOnlyJournaledEvents(t *testing.T) {
	config := &brokerv1.Config{Settings: &pb.Subscription{}, DeadLetters: &pb.Topic{Partitions: 1}}
	s, leased := &settlement{}, &batch{reader: &reader{config: config}}
	for i, r := range []actors.Result{
		{Outcome: actors.Folded, Position: entry.Position{Lineage: 2, Index: 9}},
		{Outcome: actors.Folded, Duplicate: true, Position: entry.Position{Lineage: 2, Index: 4}},
		{Outcome: actors.DeadLettered, Position: entry.Position{Lineage: 3, Index: 5}},
		{Outcome: actors.Conflict},
		{Outcome: actors.Unrunnable},
	} {
		s.add(leased, delivery{Message: &pb.Message{AckId: uint64(i)}}, r)
	}
	var ends []uint64
	for _, p := range s.ends {
		ends = append(ends, p.Index)
	}
	if !slices.Equal(s.stored, []uint64{0, 1, 2}) || !slices.Equal(ends, []uint64{0, 9, 5}) ||
		len(s.dead) != 1 || s.dead[0].AckId != 3 || !slices.Equal(s.failed, []uint64{4}) {
		t.Errorf("got %+v", s)
	}
}

func TestReleasedSubscriptionKeepsTheTimeOfDelivery(t *testing.T) {
	m := appMessage{delivery: delivery{&pb.Message{}, origin{publication: &publication{}}}}
	m.Published = 7
	m.convert(&pb.KindSink{}, 0)
	if m.sent != 7 || m.input.Time != 0 || m.input.PredatesFeed {
		t.Errorf("got %+v", m)
	}
}
