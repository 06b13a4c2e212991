package listkind

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/app/table"
	"github.com/granary-dev/granary/grains/grainstest"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

func TestSpellingsOfVersion2BecomeOneEntry(t *testing.T) {
	change := func(turn *grains.Turn, s *pb.Lists, e *pb.ChangeLists) error {
		if e.Remove {
			return changeLists(turn, s, e)
		}
		return changeListsV2(turn, s, e)
	}
	kind := grains.Kind[*pb.Lists]{Name: app.ListsKind, Version: 1, Handlers: listHandlers(change)}
	c, grain := grainstest.NewCluster(t, kind.MustDefine()), app.ListsGrain("shop")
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

func TestListSizeLimits(t *testing.T) {
	s := &pb.Lists{}
	for i := range spec.MaxLists {
		s.Named = append(s.Named, &pb.NamedList{Spec: &appv1.ListSpec{Name: fmt.Sprint(i)}, Bytes: table.PartBytes})
	}
	s.Named = append(s.Named, &pb.NamedList{Spec: table.BuiltInSpec(spec.BlockList)})
	for want, l := range map[string]*pb.NamedList{
		"<nil>":       {Spec: s.Named[0].Spec, Rows: MaxListRows, Bytes: table.PartBytes},
		"500000 rows": {Spec: s.Named[0].Spec, Rows: MaxListRows + 1},
		"64 MiB":      {Spec: s.Named[0].Spec, Rows: 1, Bytes: table.PartBytes + 1},
		"16 lists":    {Spec: &appv1.ListSpec{Name: "new"}, Rows: 1},
	} {
		if got := fmt.Sprint(CheckListSize(s, l)); !strings.Contains(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
