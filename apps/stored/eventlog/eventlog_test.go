package eventlog

import (
	"fmt"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/grains/app/wire"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

func recordOf(payload proto.Message, routing *pb.Routing) scan.Row {
	data, _ := proto.Marshal(payload)
	value, _ := proto.Marshal(routing)
	return scan.Row{Type: string(proto.MessageName(payload)), Data: data, Value: value, Outcome: scan.Applied}
}

func TestWireReadsWhatDecodeReturns(t *testing.T) {
	list := &appv1.Ranking{Id: "list"}
	event := &pb.Event{Type: "pay", Json: "{}", History: true, Ranked: &pb.Ranked{Ranking: list}}
	decision := &appv1.Decision{Id: "d", Scores: []*appv1.Score{{Model: "other"}, {Model: "risk", Value: new(0.5)}}}
	decided := &pb.Routing{Applied: 3, Time: 4, Id: "case", RowLabels: []*pb.RowLabel{{Name: "a"}, {Name: "b"}},
		Judgment: &pb.Judgment{Decision: decision, Values: []byte("values")}}
	for _, row := range []scan.Row{
		recordOf(event, decided),
		recordOf(&pb.Recheck{Event: event, Applied: 1}, decided),
		recordOf(&pb.Event{Type: "pay"}, &pb.Routing{}),
		recordOf(&pb.Event{Type: "pay", Mark: &pb.Mark{}}, &pb.Routing{}),
	} {
		e, err := Decode(&row)
		if err != nil {
			t.Fatal(err)
		}
		ranking, _ := proto.Marshal(e.Ranked.GetRanking())
		var labels [][]byte
		for _, l := range e.RowLabels {
			labels = append(labels, []byte(l.Name))
		}
		var score float64
		for _, s := range e.Decision.GetScores() {
			score = s.GetValue()
		}
		encoded := wire.EventOf(row.Type, row.Data)
		encodedScore, _ := wire.ScoreOf(wire.Decision(row.Value), "risk")
		for name, pair := range map[string][2]any{
			"type":       {string(encoded.Type()), e.Type},
			"JSON":       {string(encoded.JSON()), e.Json},
			"mark":       {encoded.IsMark(), e.Mark != nil},
			"history":    {encoded.IsHistory(), e.History},
			"ranking":    {encoded.Ranking(), ranking},
			"applied":    {wire.Applied(row.Value), e.Applied},
			"time":       {wire.Time(row.Value), e.Time},
			"case":       {string(wire.CaseID(row.Value)), e.CaseID},
			"decided":    {wire.Decided(row.Value), e.Judgment != nil},
			"id":         {string(wire.IDOf(wire.Decision(row.Value))), e.Decision.GetId()},
			"score":      {encodedScore, score},
			"values":     {wire.Values(row.Value), e.Values},
			"has labels": {wire.HasRowLabels(row.Value), labels != nil},
			"labels":     {slices.Collect(wire.RowLabelNames(row.Value)), labels},
		} {
			if fmt.Sprint(pair[0]) != fmt.Sprint(pair[1]) {
				t.Errorf("%s of %v: wire reads %v, but Decode %v", name, e.Event, pair[0], pair[1])
			}
		}
		allocations := testing.AllocsPerRun(1, func() {
			wire.EventOf(row.Type, row.Data).Is("pay")
			wire.ScoreOf(wire.Decision(row.Value), "risk")
			for range wire.RowLabelNames(row.Value) {
			}
		})
		if allocations > 0 {
			t.Errorf("wire makes %v allocations for %v", allocations, e.Event)
		}
	}
}
