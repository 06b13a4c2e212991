package listkind

import (
	"fmt"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/table"
	"github.com/granary-dev/granary/grains/grainstest"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

func TestOnlyTheExpectedWriteIsAppliedAndRecorded(t *testing.T) {
	c, grain := grainstest.NewCluster(t, Kind.MustDefine()), app.ListsGrain("shop")
	state := func() *pb.Lists { return c.State(grain).(*pb.Lists) }
	publish := func(e proto.Message) (conflict bool) {
		reply, err := c.Publish(grain, grainstest.Event{Message: e})
		if err != nil {
			t.Fatal(err)
		}
		return reply.(interface{ GetConflict() bool }).GetConflict()
	}
	names := &appv1.ListSpec{Name: "names"}
	for i, author := range []string{"ada", "bob"} {
		write := &pb.ListWrite{Author: author}
		for _, e := range []proto.Message{
			&pb.ChangeLists{Name: "ip", Keys: []string{"a"}, Blocked: i == 0, Write: write,
				Expected: []*pb.ExpectedEntry{{Key: "a"}}},
			&pb.InstallList{List: &pb.NamedList{Spec: names, Parts: []string{author}, Rows: 1}, Write: write,
				Started: c.Now().UnixMicro(), ExpectedRevision: table.Revision(nil)},
			&pb.EditList{Spec: names, Generation: 2, Edits: []*pb.ListEdit{{Key: "a", Values: fmt.Sprint([]int{i})}},
				Write: write, Expected: []*pb.ListEdit{{Key: "a"}}},
		} {
			if conflict := publish(e); conflict != (author == "bob") {
				t.Errorf("%v: the conflict is %t", e, conflict)
			}
		}
	}
	if write, certain := LastEntryWrite(state(), "ip", "a"); write.GetAuthor() != "ada" || !certain {
		t.Errorf("the block is by %v", write)
	}
	many := &pb.ChangeLists{Name: "ip", Write: &pb.ListWrite{Author: "eve"}}
	for i := range keptWrites {
		many.Keys = append(many.Keys, fmt.Sprint(100+i))
		publish(many)
	}
	if write, certain := LastEntryWrite(state(), "ip", "a"); certain || len(state().Writes) != keptWrites {
		t.Errorf("the block is by %v, one of %d writes", write, len(state().Writes))
	}
}
