package parcel

import (
	"testing"
	"time"

	"github.com/granary-dev/granary/grains/grainstest"
	"pgregory.net/rapid"

	parcelv1 "example.com/ownkind/parcel/v1"
)

// TestParcel checks the kind with random events and the scripts in testdata.
func TestParcel(t *testing.T) {
	grainstest.Check(t, grainstest.Suite{Kind: Kind.MustDefine(), Key: "JD014", Generate: generate, Scripts: "testdata"})
}

// generate returns random scans, bookings, reminders and deliveries, some late or invalid.
func generate(t *rapid.T) (events []grainstest.Event) {
	at := time.Date(2026, 3, 1, 8, 0, 0, 0, time.UTC)
	place := rapid.SampledFrom([]string{"", "lyon", "köln", "oslo"})
	for range rapid.IntRange(0, 30).Draw(t, "events") {
		at = at.Add(time.Duration(rapid.IntRange(-2, 10).Draw(t, "hours")) * time.Hour)
		e := grainstest.Event{At: at}
		switch rapid.IntRange(0, 9).Draw(t, "what") {
		case 0:
			e.Message = &parcelv1.Delivered{To: rapid.SampledFrom([]string{"", "ada", "bob"}).Draw(t, "to")}
		case 1, 2:
			e.Message = &parcelv1.Book{Depot: place.Draw(t, "depot")}
		case 3:
			e.Message = &parcelv1.Forgotten{}
		default:
			e.Message = &parcelv1.Scanned{Place: place.Draw(t, "place"), Grams: rapid.Uint32Range(0, 5000).Draw(t, "grams")}
		}
		events = append(events, e)
	}
	return events
}
