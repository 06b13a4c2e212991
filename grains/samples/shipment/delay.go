package shipment

import (
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/grains"
	shipmentv1 "github.com/granary-dev/granary/proto/granary/shipment/v1"
)

// importGrace is the wait for deliveries that may follow their bookings in an import.
const importGrace = time.Hour

// review reports the delay that the events so far show, and keeps a reminder pending while it is needed.
func review(t *grains.Turn, s *shipmentv1.Shipment) {
	switch {
	case after(s.Delivered, s.Deadline):
		alert(t, s, shipmentv1.Delay_DELAY_DELIVERED_LATE)
	case ended(s):
	case after(lastScan(s).GetTime(), s.Deadline):
		alert(t, s, shipmentv1.Delay_DELAY_OVERDUE)
	case after(s.Earliest, s.Deadline): // the ETA is a median, which half of the shipments beat
		alert(t, s, shipmentv1.Delay_DELAY_EXPECTED)
	}

	needed := s.Deadline != nil && !ended(s) && s.Delay < shipmentv1.Delay_DELAY_OVERDUE
	switch {
	case needed && s.Reminder == 0:
		due := s.Deadline.AsTime()
		if due.Before(t.Now()) {
			due = t.Now().Add(importGrace)
		}
		s.Reminder = t.At(due, &shipmentv1.CheckDeadline{})
	case !needed && s.Reminder != 0:
		t.Cancel(s.Reminder)
		s.Reminder = 0
	}
}

// checkDeadline looks at the clock because clients can publish the event too.
func checkDeadline(t *grains.Turn, s *shipmentv1.Shipment, _ *shipmentv1.CheckDeadline) error {
	if s.Reminder != 0 && !t.Now().Before(s.Deadline.AsTime()) {
		s.Reminder = 0
		alert(t, s, shipmentv1.Delay_DELAY_OVERDUE)
	}
	return nil
}

func alert(t *grains.Turn, s *shipmentv1.Shipment, delay shipmentv1.Delay) {
	if delay > s.Delay {
		s.Delay = delay
		t.Publish(DelayStream, &shipmentv1.Delayed{
			Delay: delay, Deadline: s.Deadline, Eta: s.Eta, Location: lastScan(s).GetLocation(),
		})
	}
}

func ended(s *shipmentv1.Shipment) bool { return s.Status >= shipmentv1.Status_STATUS_CANCELED }

// after reports whether both times are known and a is the later one.
func after(a, b *timestamppb.Timestamp) bool {
	return a != nil && b != nil && a.AsTime().After(b.AsTime())
}
