package app

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app/table"
	"github.com/granary-dev/granary/grains/grainstest"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

func TestSpellingsOfVersion2BecomeOneEntry(t *testing.T) {
	change := func(turn *grains.Turn, s *pb.Lists, e *pb.ChangeLists) error {
		if e.Remove {
			return changeLists(turn, s, e)
		}
		return changeListsV2(turn, s, e)
	}
	kind := grains.Kind[*pb.Lists]{Name: ListsKind, Version: 1, Handlers: listHandlers(change)}
	c, grain := grainstest.NewCluster(t, kind.MustDefine()), ListsGrain("shop")
	for _, e := range []*pb.ChangeLists{
		{Keys: []string{"10.0.0.1", "2001:DB8::2", "2001:DB8::4", "AB:CD"}, Blocked: true},
		{Keys: []string{"2001:db8::2", "::ffff:10.0.0.1"}, Blocked: true, Until: c.Now().Add(time.Hour).UnixMicro()},
		{Keys: []string{"2001:0db8::2", "2001:DB8::3"}},
		{Keys: []string{"2001:0db8::4"}, Remove: true},
	} {
		e.Name = "ip"
		_, err := c.Publish(grain, grainstest.Event{Message: e})
		if err != nil {
			t.Fatal(err)
		}
	}
	const want = "[{ip 10.0.0.1 true 0} {ip 2001:db8::2 true 0} {ip AB:CD true 0} {ip 2001:db8::3 false 0}]"
	got := fmt.Sprint(slices.Collect(table.BuiltInAt(c.State(grain).(*pb.Lists), 0).Entries()))
	if got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
