package tally

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"google.golang.org/protobuf/proto"

	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

func listOf(event string, version, group, label uint32) *pb.ListCount {
	return &pb.ListCount{Event: event, FirstVersion: version, LastVersion: version, Lists: 1, Items: 3,
		Assignment: &pb.Assignment{Experiment: uint64(version) * 7919 % 1009, Group: group},
		Labels:     []*pb.LabelCount{{Label: label, Positives: 1}}}
}

func TestListsMergeToTheLatestExperiments(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	whole, merged, parts := &pb.Tally{}, &pb.Tally{}, []*pb.Tally{{}, {}, {}}
	for range 1000 {
		c := listOf(fmt.Sprint(random.IntN(2)), random.Uint32N(10), random.Uint32N(8), 1)
		c.Units, c.ListsWithUnit, c.Labels[0].Amount = []uint32{random.Uint32N(20)}, 1, random.Int64N(100)
		AddList(whole, c)
		AddList(parts[random.IntN(len(parts))], c)
	}
	for _, part := range parts {
		Merge(merged, part)
	}
	if !proto.Equal(whole, merged) {
		t.Errorf("merged %v, want %v", merged, whole)
	}
	if all := Experiments(merged); len(all) != 2*MaxExperiments || all[len(all)-1].LastVersion != 10-MaxExperiments {
		t.Errorf("kept %v", all)
	}
}

func TestListsOfRenamedEventsAndLabelsAreBounded(t *testing.T) {
	events, labels := &pb.Tally{}, &pb.Tally{}
	for i := range uint32(200) {
		AddList(events, listOf(fmt.Sprint(i), i, 0, 1))
		AddList(labels, listOf("home", 1, 0, i))
	}
	if len(events.Lists) != maxAllExperiments || len(labels.Lists[0].Labels) != maxListLabels {
		t.Errorf("kept %d experiments and %d labels", len(events.Lists), len(labels.Lists[0].Labels))
	}
}

func TestAMillionUnitsFitInBoundedState(t *testing.T) {
	const groups, perGroup = 128, 8000
	random, total := rand.New(rand.NewPCG(1, 2)), 0.0
	for range groups {
		c := &pb.ListCount{}
		for range perGroup {
			unit := random.Uint32()
			addUnit(c, unit)
			addUnit(c, unit)
		}
		n, exact := Units(c)
		if exact || len(c.Units) != maxUnits {
			t.Fatalf("kept %d units, exact: %v", len(c.Units), exact)
		}
		total += n
	}
	if ratio := total / (groups * perGroup); ratio < 0.97 || ratio > 1.03 {
		t.Errorf("estimated %.0f units", total)
	}
}
