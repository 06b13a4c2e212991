package kinds

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/table"
	"github.com/granary-dev/granary/grains/grainstest"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const listingShop = shop + `
lists:
  places: {type: cidr, columns: {country: string}}
decide:
  sale: {entity: card, rules: [{name: unknown, when: "!(till in lists.places)", then: review}]}
`

func newListingCluster(t *testing.T) (memoryCluster, *appv1.ListSpec) {
	c := newMemoryCluster(t)
	return c, c.apply(listingShop).Active.Spec.Lists[0]
}

func rowsOf(s *appv1.ListSpec, text, values string) []table.Row {
	key, _ := table.ParseKey(s, text)
	return []table.Row{{Key: key, Values: values}}
}

// storePart returns the event that makes a new part with one key the whole list.
func (c memoryCluster) storePart(s *appv1.ListSpec, part, key string) *pb.InstallList {
	c.publish(app.ListPartGrain(part), grainstest.Event{Message: table.Pack(rowsOf(s, key, "[]"))[0]})
	return &pb.InstallList{List: &pb.NamedList{Spec: s, Parts: []string{part}, Rows: 1}, Started: c.Now().UnixMicro()}
}

func (c memoryCluster) writeList(e proto.Message, want *pb.ListWritten) {
	c.t.Helper()
	got, err := c.Publish(app.ListsGrain("shop"), grainstest.Event{Message: e})
	if !proto.Equal(got, want) {
		c.t.Fatalf("got %v (%v), want %v", got, err, want)
	}
}

func (c memoryCluster) expectAt(till, want string) {
	c.t.Helper()
	d := c.store("card/a", "sale", fmt.Sprintf(`{"card":"a","till":%q}`, till)).Judgment.Decision
	if got := fmt.Sprint(d.Outcome, d.Failed, d.Unavailable); got != want {
		c.t.Errorf("%s: got %s, want %s", till, got, want)
	}
}

func TestUnreadableListFailsItsRules(t *testing.T) {
	c, s := newListingCluster(t)
	c.expectAt("10.0.0.1", "review[] []")
	c.writeList(c.storePart(s, "shop/a", "10.0.0.0/8"), &pb.ListWritten{Rows: 1})
	c.expectAt("10.0.0.1", "approve[] []")
	for _, grain := range []string{app.ListsGrain("shop"), app.ListPartGrain("shop/a")} {
		c.SetUnavailable(grain)
		c.expectAt("11.0.0.1", "approve[unknown] [lists]")
	}
}

func TestRecheckWaitsForTheLists(t *testing.T) {
	for _, grain := range []string{app.ListsGrain("shop"), app.ListPartGrain("shop/a")} {
		c, s := newListingCluster(t)
		c.writeList(c.storePart(s, "shop/a", "10.0.0.0/8"), &pb.ListWritten{Rows: 1})
		c.SetUnavailable(app.RegistryGrain("shop"))
		c.store("card/a", "sale", `{"card":"a","till":"11.0.0.1"}`)
		c.SetUnavailable(grain)
		c.Advance(time.Hour)
		if early := c.Stream(app.DecisionStream); len(early) > 0 {
			t.Fatalf("decided without %s: %v", grain, early)
		}
		c.SetUnavailable()
		c.Advance(time.Hour)
		published := c.Stream(app.DecisionStream)
		if len(published) != 1 {
			t.Fatalf("the stream has %v", published)
		}
		d := published[0].(*appv1.Decided).Decision
		if got := fmt.Sprint(d.Outcome, d.Failed, d.Unavailable); got != "review[] []" {
			t.Errorf("got %s", got)
		}
		c.expect("card", "a", "[1]")
	}
}

func TestOnlyAnEventRequiresTheLists(t *testing.T) {
	c, s := newListingCluster(t)
	c.writeList(c.storePart(s, "shop/a", "10.0.0.0/8"), &pb.ListWritten{Rows: 1})
	event := &pb.Event{Type: "sale", Json: `{"card":"a"}`}
	for message, want := range map[proto.Message]bool{event: true, &pb.Recheck{Event: event, Undecided: true}: false} {
		head := appLookup(message).Then("shop/card/a", message, c.app())[0]
		part := head.Then("shop/card/a", message, c.State(app.ListsGrain("shop")))[0]
		if head.Required != want || part.Required != want {
			t.Errorf("%T requires the lists: %t, and their part: %t", message, head.Required, part.Required)
		}
	}
}

func TestUnusedListPartsAreDropped(t *testing.T) {
	c, s := newListingCluster(t)
	expect := func(want ...string) {
		t.Helper()
		for _, part := range []string{"replaced", "used", "interrupted"} {
			if kept := c.State(app.ListPartGrain("shop/"+part)).(*pb.ListPart).Text != ""; kept != slices.Contains(want, part) {
				t.Errorf("the %s part is kept: %t", part, kept)
			}
		}
	}
	c.writeList(c.storePart(s, "shop/replaced", "::1"), &pb.ListWritten{Rows: 1})
	c.writeList(c.storePart(s, "shop/used", "::2"), &pb.ListWritten{Rows: 1})
	late := c.storePart(s, "shop/interrupted", "::3")
	expect("replaced", "used", "interrupted")
	c.Advance(replacedPartAge)
	expect("used", "interrupted")
	c.Advance(unusedPartAge)
	expect("used")
	c.writeList(late, &pb.ListWritten{Conflict: true})
}

func TestListCompactionLosesNoEdit(t *testing.T) {
	c, s := newListingCluster(t)
	edit := func(generation uint64, key, values string) *pb.EditList {
		return &pb.EditList{Spec: s, Generation: generation, Edits: table.Table{}.Edits(rowsOf(s, key, values))}
	}
	c.writeList(edit(0, "::1", "[]"+strings.Repeat(" ", 256<<10)), &pb.ListWritten{Changed: 1, Rows: 1})
	compaction := c.storePart(s, "shop/a", "::1")
	compaction.List.Generation = 1
	c.writeList(edit(1, "::2", "[]"), &pb.ListWritten{Conflict: true})
	c.writeList(compaction, &pb.ListWritten{Rows: 1})
	c.writeList(edit(1, "::2", "[]"), &pb.ListWritten{Conflict: true})
	c.writeList(edit(3, "::2", "[]"), &pb.ListWritten{Changed: 1, Rows: 2})
	c.writeList(compaction, &pb.ListWritten{Conflict: true})
	c.expectAt("::1", "approve[] []")
	c.expectAt("::2", "approve[] []")
}
