// Package parcel is the kind "parcel": where a parcel was seen, and who has it.
//
// Invariant: nothing changes a parcel after its delivery.
package parcel

import (
	"time"

	"github.com/granary-dev/granary/grains"

	parcelv1 "example.com/ownkind/parcel/v1"
)

// maxPlaces are remembered; the state of a grain needs an upper size.
const maxPlaces = 8

// patience is how long nobody may see a booked parcel before it counts as lost. Real ones take days; this can be watched.
const patience = 30 * time.Second

// lostStream is where parcels publish that they are lost.
const lostStream = "parcels.lost"

// Kind is the declaration of the kind.
var Kind = grains.Kind[*parcelv1.Parcel]{
	Name:    "parcel",
	Version: 1,
	Doc:     "a parcel: scan history and delivery status",
	Handlers: grains.Handlers[*parcelv1.Parcel]{
		grains.On(scanned), grains.On(delivered), grains.On(book), grains.On(forgotten),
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

// delivered ends the way of the parcel.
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

// book gives a receipt, and sets a reminder in case that nobody sees the parcel again.
func book(t *grains.Turn, s *parcelv1.Parcel, e *parcelv1.Book) error {
	switch {
	case e.Depot == "":
		return grains.Reject("depot is empty")
	case s.DeliveredTo != "":
		return grains.Rejectf("already delivered to %s", s.DeliveredTo)
	}
	seen(t, s)
	s.Depot = e.Depot
	s.LastSeen = max(s.LastSeen, t.Now().UnixMicro()) // an older scan that comes late does not find it again
	s.Reminder = t.After(patience, &parcelv1.Forgotten{})
	t.Reply(&parcelv1.Receipt{Number: t.Seq()})
	return nil
}

// forgotten is what the reminder brings: the parcel is lost.
func forgotten(t *grains.Turn, s *parcelv1.Parcel, _ *parcelv1.Forgotten) error {
	if s.Reminder == 0 { // clients can publish any event, this one too
		return grains.Reject("no scan is expected")
	}
	s.Reminder, s.Lost = 0, true
	t.Publish(lostStream, &parcelv1.Lost{Depot: s.Depot})
	return nil
}

// seen takes the reminder back: the parcel is there.
func seen(t *grains.Turn, s *parcelv1.Parcel) {
	if s.Reminder != 0 {
		t.Cancel(s.Reminder)
	}
	s.Reminder, s.Lost = 0, false
}

// where answers with the place where the parcel was scanned last.
func where(_ *grains.View, s *parcelv1.Parcel, _ *parcelv1.Where) (*parcelv1.Place, error) {
	if len(s.Places) == 0 {
		return nil, grains.Reject("the parcel has not been scanned")
	}
	return &parcelv1.Place{Name: s.Places[len(s.Places)-1], Lost: s.Lost}, nil
}
