// Package shipment is the kind "shipment": it tracks a parcel, gets its ETA from a lane and reports delays.
//
// It shows request and response between grains, a deadline reminder, and events that may arrive in any order.
package shipment

import (
	"cmp"
	"slices"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/samples/internal/check"
	"github.com/granary-dev/granary/grains/window"
	lanev1 "github.com/granary-dev/granary/proto/granary/lane/v1"
	shipmentv1 "github.com/granary-dev/granary/proto/granary/shipment/v1"
)

// Streams of the kind.
const (
	DelayStream      = "shipment.delays"
	SuggestionStream = "shipment.suggestions"
)

const (
	defaultLane     = "default"
	maxScans        = 128
	maxPromiseYears = 10
)

// Kind declares the kind.
var Kind = grains.Kind[*shipmentv1.Shipment]{
	Name:    "shipment",
	Version: 1,
	Doc:     "a shipment: tracking, estimated arrival and delay alerts",
	Streams: []string{DelayStream, SuggestionStream},
	Handlers: grains.Handlers[*shipmentv1.Shipment]{
		grains.On(booked), grains.On(rerouted), grains.On(scanned), grains.On(delivered), grains.On(canceled),
		grains.On(estimated).AdminOnly(), grains.On(reestimate).AdminOnly(),
		grains.On(checkDeadline).AdminOnly(), grains.Query(track),
	},
	ValidatesFirst: true,
}

func booked(t *grains.Turn, s *shipmentv1.Shipment, e *shipmentv1.Booked) error {
	err := cmp.Or(check.OptionalName("lane", e.Lane), check.OptionalName("route", e.Route), checkTime(t))
	if err != nil {
		return err
	}
	key, promised := cmp.Or(e.Lane, defaultLane), e.Promised.AsTime()
	if e.Promised != nil && (!e.Promised.IsValid() || promised.After(t.Now().AddDate(maxPromiseYears, 0, 0))) {
		return grains.Rejectf("promised must be a valid time at most %d years ahead", maxPromiseYears)
	}
	if s.Booked != nil {
		if s.Lane != key || s.BookedRoute != e.Route || !s.Promised.AsTime().Equal(promised) {
			return grains.Reject("already booked with another lane, route or promised time: use Rerouted or a new key")
		}
		return nil
	}
	s.Status = max(s.Status, shipmentv1.Status_STATUS_BOOKED)
	s.Lane, s.BookedRoute, s.Booked = key, e.Route, timestamppb.New(t.EventTime())
	s.Route = cmp.Or(s.Route, e.Route)
	if e.Promised != nil {
		s.Promised, s.Deadline = timestamppb.New(promised), timestamppb.New(promised)
	}
	requestETAs(t, s, checkpoints(s)...)
	for _, from := range checkpoints(s) {
		reportTransit(t, s, from)
	}
	review(t, s)
	return nil
}

func rerouted(t *grains.Turn, s *shipmentv1.Shipment, e *shipmentv1.Rerouted) error {
	at := timestamppb.New(t.EventTime())
	if err := cmp.Or(check.Name("route", e.Route), checkTime(t)); err != nil || after(s.Rerouted, at) {
		return err
	}
	if e.Route != s.Route {
		if s.Booked != nil && s.Delivered != nil {
			return grains.Reject("the delivery already counts for another route: publish Rerouted before Delivered")
		}
		s.Route = e.Route
		requestETAs(t, s, checkpoints(s)...)
	}
	s.Rerouted = at
	return nil
}

func scanned(t *grains.Turn, s *shipmentv1.Shipment, e *shipmentv1.Scanned) error {
	if err := cmp.Or(check.Name("location", e.Location), checkTime(t)); err != nil {
		return err
	}
	scan := &shipmentv1.Scan{Location: e.Location, Time: timestamppb.New(t.EventTime())}
	i, repeated := slices.BinarySearchFunc(s.Scans, scan, func(a, b *shipmentv1.Scan) int {
		return cmp.Or(a.Time.AsTime().Compare(b.Time.AsTime()), cmp.Compare(a.Location, b.Location))
	})
	if repeated || i == 0 && len(s.Scans) == maxScans {
		return nil
	}
	s.Status = max(s.Status, shipmentv1.Status_STATUS_IN_TRANSIT)
	s.Scans = window.Put(s.Scans, i, scan, maxScans)
	if scan == lastScan(s) {
		requestETAs(t, s, scan)
	}
	reportTransit(t, s, scan)
	review(t, s)
	return nil
}

func delivered(t *grains.Turn, s *shipmentv1.Shipment, _ *shipmentv1.Delivered) error {
	final := s.Delivered != nil && !after(s.Booked, s.Delivered) // a time before the booking can be corrected
	if err := checkTime(t); err != nil || final {
		return err
	}
	s.Status, s.Delivered = shipmentv1.Status_STATUS_DELIVERED, timestamppb.New(t.EventTime())
	for _, from := range checkpoints(s) {
		reportTransit(t, s, from)
	}
	review(t, s)
	return nil
}

func canceled(t *grains.Turn, s *shipmentv1.Shipment, _ *shipmentv1.Canceled) error {
	s.Status = max(s.Status, shipmentv1.Status_STATUS_CANCELED)
	review(t, s)
	return nil
}

// reportTransit takes effect for the last to arrive of the booking, the scan and the delivery, so exactly once.
func reportTransit(t *grains.Turn, s *shipmentv1.Shipment, from *shipmentv1.Scan) {
	if s.Booked != nil && !after(s.Booked, from.Time) && after(s.Delivered, from.Time) {
		transit := &lanev1.Transit{Route: s.Route, Location: from.Location, Start: from.Time, End: s.Delivered}
		t.Send("lane/"+s.Lane, transit)
	}
}

// checkpoints returns the booking, as a scan without a location, followed by the scans.
func checkpoints(s *shipmentv1.Shipment) []*shipmentv1.Scan {
	return append([]*shipmentv1.Scan{{Time: s.Booked}}, s.Scans...)
}

func lastScan(s *shipmentv1.Shipment) *shipmentv1.Scan {
	if len(s.Scans) == 0 {
		return nil
	}
	return s.Scans[len(s.Scans)-1]
}

func checkTime(t *grains.Turn) error { return check.NotFuture(t, "event time", t.EventTime()) }
