package shipment

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"
	"pgregory.net/rapid"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/grainstest"
	"github.com/granary-dev/granary/grains/samples/lane"
	lanev1 "github.com/granary-dev/granary/proto/granary/lane/v1"
	shipmentv1 "github.com/granary-dev/granary/proto/granary/shipment/v1"
)

var start = time.Date(2024, 1, 1, 0, 0, 0, 0, time.UTC)

func TestKind(t *testing.T) {
	event := rapid.Custom(randomEvent)
	generate := func(t *rapid.T) []grainstest.Event { return rapid.SliceOfN(event, 10, 30).Draw(t, "events") }
	grainstest.Check(t, grainstest.Suite{Kind: Kind.MustDefine(), Generate: generate, Scripts: "testdata"})
}

func day(n int) time.Time { return start.AddDate(0, 0, n) }

func randomEvent(t *rapid.T) grainstest.Event {
	days := grainstest.Evenly(-30_000, 0, 1, 2, 9, 50_000)
	name := grainstest.Evenly("a", "b", "", "\n").Draw(t, "name")
	due := timestamppb.New(day(days.Draw(t, "due")))
	return grainstest.Event{
		Message: grainstest.Evenly[proto.Message](
			&shipmentv1.Booked{Lane: name, Promised: due}, &shipmentv1.Booked{}, &shipmentv1.Scanned{Location: name},
			&shipmentv1.Delivered{}, &shipmentv1.Canceled{}, &shipmentv1.CheckDeadline{},
			&shipmentv1.Rerouted{Route: name}, &shipmentv1.Reestimate{}, &lanev1.Estimated{},
			&lanev1.Estimated{Earliest: due, Eta: due, Latest: timestamppb.New(day(4))},
		).Draw(t, "message"),
		At: day(days.Draw(t, "at")), Now: day(3), From: grains.Ref{Kind: "lane", Key: "a"},
	}
}

// trained returns a cluster at day 0 where road takes 4 days, 3 of them after the hub, and rail takes 2.
// Air took 1 day but no longer runs.
func trained(t *testing.T) *grainstest.Cluster {
	c := grainstest.NewCluster(t, Kind.MustDefine(), lane.Kind.MustDefine())
	c.Advance(start.Sub(c.Now()))
	ship := func(route string, from, to int) {
		for i := range 5 {
			grain := fmt.Sprint("shipment/", route, i)
			publish(t, c, grain, &shipmentv1.Booked{Route: route}, day(from))
			publish(t, c, grain, &shipmentv1.Scanned{Location: "hub"}, day(from+1))
			publish(t, c, grain, &shipmentv1.Delivered{}, day(to))
		}
	}
	ship("air", -50, -49)
	ship("road", -9, -5)
	ship("rail", -9, -7)
	return c
}

func TestETAAndSuggestion(t *testing.T) {
	c := trained(t)
	publish(t, c, "shipment/fast", &shipmentv1.Booked{Route: "rail"}, day(0))
	publish(t, c, "shipment/s", &shipmentv1.Booked{Route: "road"}, day(0))
	publish(t, c, "shipment/s", &shipmentv1.Scanned{Location: "hub"}, day(3))
	publish(t, c, "shipment/s", &shipmentv1.Scanned{Location: "hub"}, day(1))
	s := c.State("shipment/s").(*shipmentv1.Shipment)
	if !s.InitialEta.AsTime().Equal(day(4)) || !s.Eta.AsTime().Equal(day(6)) || !s.Deadline.AsTime().Equal(day(4)) {
		t.Errorf("state = %v, want the initial ETA and deadline on day 4 and the ETA on day 6", s)
	}
	want := &lanev1.Suggestion{Route: "rail", Saving: durationpb.New(48 * time.Hour)}
	if got := c.Stream(SuggestionStream); len(got) != 1 || !proto.Equal(got[0], want) {
		t.Errorf("suggestions = %v, want %v", got, want)
	}
}

func tracked(t *testing.T, c *grainstest.Cluster) *shipmentv1.Shipment {
	t.Helper()
	s, err := c.Query("shipment/s", &shipmentv1.Track{})
	if err != nil {
		t.Fatal(err)
	}
	return s.(*shipmentv1.Shipment)
}

func TestLatestRouteCounts(t *testing.T) {
	events := []proto.Message{
		&shipmentv1.Booked{Route: "road"}, &shipmentv1.Rerouted{Route: "sea"}, &shipmentv1.Rerouted{Route: "rail"},
	}
	for _, order := range [][]int{{0, 1, 2, 0}, {2, 1, 0}, {0, 2, 1, 2}} {
		c := trained(t)
		for _, i := range order {
			publish(t, c, "shipment/s", events[i], start.Add(time.Duration(i)*time.Minute))
		}
		if s := tracked(t, c); s.Route != "rail" || !s.Eta.AsTime().Equal(day(2)) || s.Suggestion != nil {
			t.Errorf("order %v: %v, want rail and an ETA on day 2", order, s)
		}
	}
}

func TestHistoryImportedAfterBooking(t *testing.T) {
	// Transits take 4 to 8 days. A promise of 5 is before the ETA, but likely enough to need no warning.
	for promised, warnings := range map[int]int{3: 1, 5: 0} {
		c := grainstest.NewCluster(t, Kind.MustDefine(), lane.Kind.MustDefine())
		publish(t, c, "shipment/s", &shipmentv1.Booked{Promised: timestamppb.New(day(promised))}, day(0))
		for i := range 5 {
			transit := &lanev1.Transit{Start: timestamppb.New(day(-9)), End: timestamppb.New(day(i - 5))}
			publish(t, c, "lane/default", transit, day(0))
		}
		if s := tracked(t, c); !s.Eta.AsTime().Equal(day(6)) {
			t.Errorf("%v, want an ETA on day 6", s)
		}
		c.Advance(importGrace)
		if got := c.Stream(DelayStream); len(got) != warnings {
			t.Errorf("promised on day %d: alerts = %v, want %d", promised, got, warnings)
		}
	}
}

func TestDeliveryBeforeBookingCanBeCorrected(t *testing.T) {
	c := trained(t)
	publish(t, c, "shipment/s", &shipmentv1.Booked{}, day(0))
	for _, n := range []int{-362, 3, 4} {
		publish(t, c, "shipment/s", &shipmentv1.Delivered{}, day(n))
	}
	if s := tracked(t, c); !s.Delivered.AsTime().Equal(day(3)) {
		t.Errorf("%v, want the delivery on day 3", s)
	}
}

func TestDelays(t *testing.T) {
	scan, delivery := &shipmentv1.Scanned{Location: "hub"}, &shipmentv1.Delivered{}
	for name, test := range map[string]struct {
		now  int
		days []proto.Message
		want string
	}{
		"on time":           {0, []proto.Message{1: scan, 2: &shipmentv1.CheckDeadline{}, 4: delivery}, "[]"},
		"canceled":          {0, []proto.Message{1: &shipmentv1.Canceled{}, 7: scan}, "[]"},
		"lost":              {0, nil, "[OVERDUE]"},
		"slow":              {0, []proto.Message{3: scan, 4: scan, 7: delivery}, "[EXPECTED OVERDUE DELIVERED_LATE]"},
		"imported":          {99, []proto.Message{4: delivery}, "[]"},
		"imported and lost": {99, nil, "[OVERDUE]"},
	} {
		c := trained(t)
		c.Advance(day(test.now).Sub(c.Now()))
		publish(t, c, "shipment/s", &shipmentv1.Booked{Route: "road", Promised: timestamppb.New(day(5))}, day(0))
		c.Advance(time.Minute)
		for n, m := range test.days {
			if m != nil {
				publish(t, c, "shipment/s", m, day(n))
			}
		}
		c.Advance(1000 * time.Hour)
		var got []string
		for _, m := range c.Stream(DelayStream) {
			got = append(got, strings.TrimPrefix(m.(*shipmentv1.Delayed).Delay.String(), "DELAY_"))
		}
		if fmt.Sprint(got) != test.want {
			t.Errorf("%s: alerts = %v, want %s", name, got, test.want)
		}
	}
}

func TestOrderAndRepeatsDoNotMatter(t *testing.T) {
	events := []proto.Message{
		&shipmentv1.Booked{Route: "road"}, &shipmentv1.Scanned{Location: "hub"}, &shipmentv1.Scanned{Location: "van"},
		&shipmentv1.Delivered{},
	}
	run := func(order []int) []proto.Message {
		c := trained(t)
		for _, i := range order {
			publish(t, c, "shipment/s", events[i%4], day(i%4))
		}
		return []proto.Message{c.State("shipment/s"), c.State("lane/default")}
	}
	want, r := run([]int{0, 1, 2, 3}), rand.New(rand.NewPCG(1, 1))
	for range 60 {
		order := r.Perm(8)
		if got := run(order); !slices.EqualFunc(got, want, proto.Equal) {
			t.Fatalf("order %v gives %v, want %v", order, got, want)
		}
	}
}

func TestScansAreBounded(t *testing.T) {
	c := trained(t)
	for i := range 400 {
		publish(t, c, "shipment/s", &shipmentv1.Scanned{Location: "hub"}, day(i%200))
	}
	s := c.State("shipment/s").(*shipmentv1.Shipment)
	if len(s.Scans) != maxScans || !s.Scans[0].Time.AsTime().Equal(day(200-maxScans)) {
		t.Errorf("%d scans from %v, want the latest %d", len(s.Scans), s.Scans[0], maxScans)
	}
}

func publish(t *testing.T, c *grainstest.Cluster, grain string, m proto.Message, at time.Time) {
	t.Helper()
	if _, err := c.Publish(grain, grainstest.Event{Message: m, At: at}); err != nil {
		t.Fatal(err)
	}
}
