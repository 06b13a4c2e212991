// Package parcel defines the kind "parcel", which tracks scans and delivery.
//
// Invariant: nothing changes a parcel after its delivery.
package parcel

import (
	"time"

	"github.com/granary-dev/granary/grains"

	parcelv1 "example.com/ownkind/parcel/v1"
)

// maxPlaces bounds the scan history, and so the size of the state.
const maxPlaces = 8

// lostAfter is how long a booked parcel may go without a scan. It is short for the tutorial.
const lostAfter = 30 * time.Second

// lostStream receives a message for each lost parcel.
const lostStream = "parcels.lost"

// Kind is the declaration of the kind.
var Kind = grains.Kind[*parcelv1.Parcel]{
	Name:    "parcel",
	Version: 1,
	Doc:     "a parcel: scan history and delivery status",
	Handlers: grains.Handlers[*parcelv1.Parcel]{
		grains.On(scanned), grains.On(delivered), grains.On(book), grains.On(forgotten).AdminOnly(),
		grains.Query(where),
	},
	Streams: []string{lostStream},
}

// scanned notes where the parcel was seen. Scans may arrive late: the newest by event time is the last place.
func scanned(t *grains.Turn, s *parcelv1.Parcel, e *parcelv1.Scanned) error {
	switch {
	case e.Place == "":
		return grains.Reject("place is empty")
	case s.DeliveredTo != "":
		return grains.Rejectf("already delivered to %s", s.DeliveredTo)
	}
	s.Scans++
	if e.Grams != 0 {
		s.Grams = e.Grams
	}
	at := t.EventTime().UnixMicro()
	if at < s.LastSeen {
		return nil
	}
	s.LastSeen = at
	seen(t, s)
	s.Places = append(s.Places, e.Place)
	if len(s.Places) > maxPlaces {
		s.Places = s.Places[1:]
	}
	return nil
}

// delivered records the recipient.
func delivered(t *grains.Turn, s *parcelv1.Parcel, e *parcelv1.Delivered) error {
	switch {
	case e.To == "":
		return grains.Reject("to is empty")
	case s.DeliveredTo != "" && s.DeliveredTo != e.To:
		return grains.Rejectf("already delivered to %s", s.DeliveredTo)
	}
	s.DeliveredTo = e.To
	seen(t, s)
	return nil
}

// book replies with a receipt and sets a reminder that fires unless the parcel is scanned.
func book(t *grains.Turn, s *parcelv1.Parcel, e *parcelv1.Book) error {
	switch {
	case e.Depot == "":
		return grains.Reject("depot is empty")
	case s.DeliveredTo != "":
		return grains.Rejectf("already delivered to %s", s.DeliveredTo)
	}
	seen(t, s)
	s.Depot = e.Depot
	s.LastSeen = max(s.LastSeen, t.Now().UnixMicro()) // a scan from before the booking must not cancel the reminder
	s.Reminder = t.After(lostAfter, &parcelv1.Forgotten{})
	t.Reply(&parcelv1.Receipt{Number: t.Seq()})
	return nil
}

// forgotten handles the reminder and marks the parcel as lost.
func forgotten(t *grains.Turn, s *parcelv1.Parcel, _ *parcelv1.Forgotten) error {
	if s.Reminder == 0 { // clients can publish any event, this one too
		return grains.Reject("no scan is expected")
	}
	s.Reminder, s.Lost = 0, true
	t.Publish(lostStream, &parcelv1.Lost{Depot: s.Depot})
	return nil
}

// seen cancels the reminder and clears the lost flag.
func seen(t *grains.Turn, s *parcelv1.Parcel) {
	if s.Reminder != 0 {
		t.Cancel(s.Reminder)
	}
	s.Reminder, s.Lost = 0, false
}

// where returns the location of the latest scan.
func where(_ *grains.View, s *parcelv1.Parcel, _ *parcelv1.Where) (*parcelv1.Place, error) {
	if len(s.Places) == 0 {
		return nil, grains.Reject("the parcel has not been scanned")
	}
	return &parcelv1.Place{Name: s.Places[len(s.Places)-1], Lost: s.Lost}, nil
}
