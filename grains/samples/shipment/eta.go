package shipment

import (
	"cmp"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/samples/internal/check"
	"github.com/granary-dev/granary/grains/samples/lane"
	lanev1 "github.com/granary-dev/granary/proto/granary/lane/v1"
	shipmentv1 "github.com/granary-dev/granary/proto/granary/shipment/v1"
)

func requests(s *shipmentv1.Shipment, scans []*shipmentv1.Scan) (list []*lanev1.Estimate) {
	for _, from := range scans {
		if s.Booked != nil && !after(s.Booked, from.Time) {
			list = append(list, &lanev1.Estimate{Route: s.Route, Location: from.Location, Start: from.Time})
		}
	}
	return list
}

func requestETAs(t *grains.Turn, s *shipmentv1.Shipment, scans ...*shipmentv1.Scan) {
	for _, request := range requests(s, scans) {
		t.Send("lane/"+s.Lane, request)
	}
}

func reestimate(t *grains.Turn, s *shipmentv1.Shipment, _ *shipmentv1.Reestimate) error {
	requestETAs(t, s, checkpoints(s)...)
	return nil
}

// estimated relies on the lane answering in the order of the requests.
func estimated(t *grains.Turn, s *shipmentv1.Shipment, e *lanev1.Estimated) error {
	if _, err := check.Sender(t, "lane"); err != nil {
		return err
	}
	if e.Suggestion != nil && e.Suggestion.Route != s.Suggestion.GetRoute() && !ended(s) {
		t.Publish(SuggestionStream, e.Suggestion)
	}
	setETA(s, e)
	if s.InitialEta == nil && !s.Retried {
		s.Retried = true
		t.After(importGrace, &shipmentv1.Reestimate{})
	}
	review(t, s)
	return nil
}

func setETA(s *shipmentv1.Shipment, e *lanev1.Estimated) {
	if e.Location == "" {
		s.InitialEta, s.Suggestion = e.Eta, e.Suggestion
	}
	if e.Location == "" || e.Eta != nil {
		s.Earliest, s.Eta, s.Deadline = e.Earliest, e.Eta, cmp.Or(s.Deadline, e.Latest)
	}
}

// track reads the lane only if the first estimate is missing: earlier deliveries may have been imported since.
func track(v *grains.View, s *shipmentv1.Shipment, _ *shipmentv1.Track) (*shipmentv1.Shipment, error) {
	if s.Booked == nil || s.InitialEta != nil {
		return s, nil
	}
	lanes, err := grains.Read[*lanev1.Lane](v, "lane", s.Lane)
	if err != nil {
		return nil, err
	}
	s = proto.CloneOf(s)
	for _, request := range requests(s, checkpoints(s)) {
		setETA(s, lane.Estimate(lanes[0], request))
	}
	return s, nil
}
