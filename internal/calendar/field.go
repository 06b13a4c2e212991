package calendar

import (
	"strings"
	"time"
)

// Field returns a part of a time.
type Field func(time.Time) float64

// fields have PostgreSQL's names and meanings.
var fields = map[string]Field{
	"year":    func(t time.Time) float64 { return float64(t.Year()) },
	"quarter": func(t time.Time) float64 { return float64((t.Month() + 2) / 3) },
	"month":   func(t time.Time) float64 { return float64(t.Month()) },
	"day":     func(t time.Time) float64 { return float64(t.Day()) },
	"doy":     func(t time.Time) float64 { return float64(t.YearDay()) },
	"dow":     func(t time.Time) float64 { return float64(t.Weekday()) },
	"isodow":  func(t time.Time) float64 { return float64((t.Weekday()+6)%7 + 1) },
	"hour":    func(t time.Time) float64 { return float64(t.Hour()) },
	"minute":  func(t time.Time) float64 { return float64(t.Minute()) },
	"second":  func(t time.Time) float64 { return float64(t.Second()) + float64(t.Nanosecond())/1e9 },
	"epoch":   func(t time.Time) float64 { return float64(t.Unix()) + float64(t.Nanosecond())/1e9 },
	"week": func(t time.Time) float64 {
		_, week := t.ISOWeek()
		return float64(week)
	},
	"isoyear": func(t time.Time) float64 {
		year, _ := t.ISOWeek()
		return float64(year)
	},
}

// FindField accepts the name of a field in any case, also in the plural. It returns nil for any other text.
func FindField(name string) Field { return fields[strings.TrimSuffix(strings.ToLower(name), "s")] }
