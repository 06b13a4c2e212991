package calendar

import (
	"testing"
	"time"
)

func TestTruncate(t *testing.T) {
	for _, test := range []struct{ at, unit, zone, want string }{
		{"2024-03-03 23:59:59.9", "second", "UTC", "2024-03-03 23:59:59"},
		{"2024-03-03 23:59:59", "Minutes", "UTC", "2024-03-03 23:59:00"},
		{"2024-03-03 23:59:59", "week", "UTC", "2024-02-26 00:00:00"},
		{"2024-03-03 23:59:59", "week", "Europe/Berlin", "2024-03-03 23:00:00"},
		{"1969-12-31 12:00:00", "week", "", "1969-12-29 00:00:00"},
		{"2024-03-31 12:00:00", "month", "Europe/Berlin", "2024-02-29 23:00:00"},
		{"2024-06-30 12:00:00", "quarter", "-03:00", "2024-04-01 03:00:00"},
		{"2024-12-31 16:00:00", "year", "Asia/Tokyo", "2024-12-31 15:00:00"},
		{"2024-03-01 12:00:00", "hour", "Asia/Kathmandu", "2024-03-01 11:15:00"},
		{"2024-10-27 00:30:00", "hour", "Europe/Berlin", "2024-10-27 00:00:00"},
		{"2024-10-27 01:30:00", "hour", "Europe/Berlin", "2024-10-27 01:00:00"},
	} {
		at, _ := time.Parse(time.DateTime, test.at)
		unit, _ := ParseUnit(test.unit)
		got := Truncate(at, unit, FindZone(test.zone)).Format(time.DateTime + ".9")
		if got != test.want {
			t.Errorf("%v: got %s", test, got)
		}
	}
}

// São Paulo skipped a midnight in 2011, Havana repeated one, and Apia skipped a day.
func TestADayStartsAtItsFirstInstant(t *testing.T) {
	for _, name := range []string{"America/Sao_Paulo", "America/Havana", "Pacific/Apia", "Australia/Lord_Howe"} {
		zone := FindZone(name)
		start := time.Date(2011, 1, 1, 0, 0, 0, 0, zone)
		for at := start; at.Year() < 2013; at = at.Add(30 * time.Minute) {
			if at.Day() != start.Day() {
				start = at
			}
			got := Truncate(at, Day, zone)
			if !got.Equal(start) {
				t.Fatalf("%s at %v: got %v, want %v", name, at, got, start.UTC())
			}
		}
	}
}

func TestZonesLoadOnce(t *testing.T) {
	for name := range zones() {
		first, second := FindZone(name), FindZone(name)
		if first != second || first.String() != name {
			t.Errorf("%s: got %p and %p, named %s", name, first, second, first)
		}
	}
}
