package lane

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"
	"pgregory.net/rapid"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/grainstest"
	lanev1 "github.com/granary-dev/granary/proto/granary/lane/v1"
)

var start = time.Date(2024, 1, 1, 0, 0, 0, 0, time.UTC)

func TestKind(t *testing.T) {
	event := rapid.Custom(randomEvent)
	generate := func(t *rapid.T) []grainstest.Event { return rapid.SliceOfN(event, 10, 30).Draw(t, "events") }
	grainstest.Check(t, grainstest.Suite{Kind: Kind.MustDefine(), Generate: generate, Scripts: "testdata"})
}

func hour(n int) *timestamppb.Timestamp {
	return timestamppb.New(start.Add(time.Duration(n) * time.Hour))
}

func randomEvent(t *rapid.T) grainstest.Event {
	route := grainstest.Evenly("", "", "air", "\n").Draw(t, "route")
	end := hour(rapid.IntRange(-1, 110).Draw(t, "end"))
	transit := &lanev1.Transit{Route: route, Start: hour(0), End: end}
	return grainstest.Event{
		Message: grainstest.Evenly[proto.Message](transit, transit, &lanev1.Estimate{Start: end}).Draw(t, "message"),
		At:      hour(100).AsTime(),
		From:    grains.Ref{Kind: "shipment", Key: "s"},
	}
}

func TestOnlyEarlierDeliveriesCount(t *testing.T) {
	c, r := grainstest.NewCluster(t, Kind.MustDefine()), rand.New(rand.NewPCG(1, 1))
	hours := r.Perm(200) // transit times by hour of delivery
	for _, end := range r.Perm(len(hours)) {
		publish(t, c, "lane/l", &lanev1.Transit{Start: hour(end - hours[end]), End: hour(end)}, hour(200).AsTime())
	}
	for before := range hours {
		want := &lanev1.RouteList{}
		if sample := slices.Sorted(slices.Values(hours[max(0, before-64):before])); len(sample) >= 5 {
			want.Routes = []*lanev1.Route{{
				Name: "default", Deliveries: uint32(len(sample)), LastDelivery: hour(before - 1),
				P10:    durationpb.New(time.Duration(sample[len(sample)/10]) * time.Hour),
				Median: durationpb.New(time.Duration(sample[len(sample)/2]) * time.Hour),
				P95:    durationpb.New(time.Duration(sample[len(sample)*19/20]) * time.Hour),
			}}
		}
		if got, err := c.Query("lane/l", &lanev1.Routes{Before: hour(before)}); !proto.Equal(got, want) {
			t.Fatalf("before hour %d: %v, %v; want %v", before, got, err, want)
		}
	}
}

func TestLocationsDoNotDisplaceRoutes(t *testing.T) {
	c := grainstest.NewCluster(t, Kind.MustDefine())
	for i := range 600 {
		e := &lanev1.Transit{Start: hour(0), End: hour(i)}
		if i >= 300 {
			e.Location = strconv.Itoa(i)
		}
		publish(t, c, "lane/l", e, e.End.AsTime())
	}
	s := c.State("lane/l").(*lanev1.Lane)
	history := len(find(s, defaultRoute, "").GetEndMicros())
	if len(s.Legs) != maxLegs || history != maxHistory/maxLegs || find(s, defaultRoute, "599") == nil {
		t.Errorf("%d legs and %d transits; want both at their limit, and the newest leg", len(s.Legs), history)
	}
}

func publish(t *testing.T, c *grainstest.Cluster, grain string, m proto.Message, at time.Time) {
	t.Helper()
	if _, err := c.Publish(grain, grainstest.Event{Message: m, At: at}); err != nil {
		t.Fatal(err)
	}
}
