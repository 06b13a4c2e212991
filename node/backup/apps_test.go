package backup

import (
	"errors"
	"math"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/internal/entry"
	actorv1 "github.com/granary-dev/granary/proto/granary/actor/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

func TestCutHasTheVersionsThatEntitiesHaveRead(t *testing.T) {
	const applied = 100
	home := routing.NewTable(2).Shard("", app.RegistryKind, "pay")
	other := 3 - home
	apply := entry.Record{Type: entry.Input, Kind: app.RegistryKind, Key: []byte("pay"), Time: applied}
	orphan := entry.Record{Type: entry.Input, Time: applied - 1, Cause: entry.Position{Lineage: other, Index: 9}}
	routed, _ := (&pb.Routing{Revised: applied}).MarshalVT()
	layout, _ := (&pb.NewLayout{Revised: applied}).MarshalVT()
	for event, value := range map[string][]byte{app.EventType: routed, app.UpdateType: layout} {
		// The entity's clock is behind.
		turn := entry.Record{Type: entry.Input, Kind: app.EntityKind, Key: []byte("pay/card/a"), Event: event, Time: 50}
		turn.Extensions = []entry.Extension{{ID: entry.ExtensionValue, Data: value}}
		for name, c := range map[string]struct {
			tail        []entry.Record
			last, until int64
			restored    bool
		}{
			"in the checkpoint":    {nil, applied, math.MaxInt64, true},
			"in the tail":          {[]entry.Record{apply}, applied, math.MaxInt64, true},
			"after the end":        {nil, applied - 1, math.MaxInt64, false},
			"after the time":       {[]entry.Record{apply}, applied, applied - 1, false},
			"after a missing send": {[]entry.Record{orphan, apply}, applied, math.MaxInt64, false},
		} {
			shards := []*Shard{{ID: 1, End: Place{Index: 1}}, {ID: 2, End: Place{Index: 1}}}
			shards[home-1].LastRecord = c.last
			tails := map[uint64][]entry.Record{home: c.tail, other: {turn}}
			got, err := findCut(shards, c.until, entriesOf(t, tails))
			if must(t, err); got.has(entry.Position{Lineage: other, Index: 1}) != c.restored {
				t.Errorf("%s whose version is %s: the cut is %v", event, name, got)
			}
		}
	}
}

func TestCutHasTheModelsOfAVersion(t *testing.T) {
	for stored, restored := range map[uint64]bool{1: true, 2: false} {
		payload, _ := (&pb.Apply{Models: []*pb.EntryRef{{Shard: 2, Index: stored}}}).MarshalVT()
		apply := entry.Record{Type: entry.Input, Kind: app.RegistryKind, Key: []byte("pay"), Event: "granary.entity.v1.Apply",
			Payload: payload}
		shards := []*Shard{{ID: 1, End: Place{Index: 1}}, {ID: 2, End: Place{Index: 1}}}
		got, err := findCut(shards, math.MaxInt64, entriesOf(t, map[uint64][]entry.Record{1: {apply}}))
		if must(t, err); got.has(entry.Position{Lineage: 1, Index: 1}) != restored {
			t.Errorf("with the model at index %d, the cut is %v", stored, got)
		}
	}
}

func TestCutHasThePartsOfAList(t *testing.T) {
	for stored, restored := range map[uint64]bool{1: true, 2: false} {
		payload, _ := (&pb.InstallList{Entries: []*pb.EntryRef{{Shard: 2, Index: stored}}}).MarshalVT()
		install := entry.Record{Type: entry.Input, Kind: app.ListsKind, Key: []byte("pay"),
			Event: "granary.entity.v1.InstallList", Payload: payload}
		shards := []*Shard{{ID: 1, End: Place{Index: 1}}, {ID: 2, End: Place{Index: 1}}}
		got, err := findCut(shards, math.MaxInt64, entriesOf(t, map[uint64][]entry.Record{1: {install}}))
		must(t, err)
		if got.has(entry.Position{Lineage: 1, Index: 1}) != restored {
			t.Errorf("with the part at index %d, the cut is %v", stored, got)
		}
	}
}

func TestCutHasTheStepsOfASentEvent(t *testing.T) {
	for index, restored := range map[uint64]bool{1: true, 2: false} {
		result := &actorv1.Result{Stored: &actorv1.Entry{Shard: 2, Index: index}}
		for kind, message := range map[string]proto.Message{
			app.EntityKind: &pb.Event{Sender: &pb.Sender{Shard: 2, Index: index}},
			app.OutboxKind: &actorv1.Attempted{Results: []*actorv1.Result{{}, result}},
			app.ActorKind:  result,
		} {
			payload, _ := proto.Marshal(message)
			rec := entry.Record{Type: entry.Input, Kind: kind, Key: []byte("pay/a/b"), Payload: payload,
				Event: string(proto.MessageName(message))}
			shards := []*Shard{{ID: 1, End: Place{Index: 1}}, {ID: 2, End: Place{Index: 1}}}
			got, err := findCut(shards, math.MaxInt64, entriesOf(t, map[uint64][]entry.Record{1: {rec}}))
			must(t, err)
			if got.has(entry.Position{Lineage: 1, Index: 1}) != restored {
				t.Errorf("if a record of %s follows index %d, the cut is %v", kind, index, got)
			}
		}
	}
}

// entriesOf gives each shard one entry with its records.
func entriesOf(t *testing.T, tails map[uint64][]entry.Record) func(uint64, func(*entry.Reader) error) error {
	return func(shard uint64, fn func(*entry.Reader) error) error {
		if len(tails[shard]) == 0 {
			return nil
		}
		var b entry.Builder
		b.Reset(0)
		for _, rec := range tails[shard] {
			b.Append(&rec)
		}
		r, err := entry.Open(b.Close(entry.Header{Index: 1}))
		if must(t, err); !errors.Is(fn(r), errStop) {
			return err
		}
		return nil
	}
}
