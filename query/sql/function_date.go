package sql

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/ncruces/go-sqlite3"

	"github.com/granary-dev/granary/internal/calendar"
	"github.com/granary-dev/granary/query/sqlcheck"
)

// dateFunctions are the date functions that SQLite lacks. Unlike SQLite's, they fail on a bad argument.
type dateFunctions struct {
	s      *Statement
	buffer []byte
}

func (d *dateFunctions) now([]sqlite3.Value) (value, error) {
	return timestamp(&d.buffer, d.s.started), nil
}

func (d *dateFunctions) truncate(arg []sqlite3.Value) (value, error) {
	zoneName := ""
	if len(arg) == 3 {
		zoneName = arg[2].Text()
	}
	unit, unitErr := sqlcheck.Unit(arg[0].Text())
	t, timeErr := d.parse(arg[1])
	zone, zoneErr := sqlcheck.Zone(zoneName)
	if err := cmp.Or(unitErr, timeErr, zoneErr); err != nil {
		return value{}, err
	}
	return timestamp(&d.buffer, calendar.Truncate(t, unit, zone)), nil
}

func (d *dateFunctions) part(arg []sqlite3.Value) (value, error) {
	field, fieldErr := sqlcheck.Field(arg[0].Text())
	t, timeErr := d.parse(arg[1])
	if err := cmp.Or(fieldErr, timeErr); err != nil {
		return value{}, err
	}
	switch strings.ToLower(arg[0].Text()) {
	case "second", "seconds", "epoch":
		return float(field(t)), nil
	}
	return integer(int64(field(t))), nil
}

func (d *dateFunctions) difference(arg []sqlite3.Value) (value, error) {
	unit, unitErr := sqlcheck.Unit(arg[0].Text())
	from, fromErr := d.parse(arg[1])
	to, toErr := d.parse(arg[2])
	if err := cmp.Or(unitErr, fromErr, toErr); err != nil {
		return value{}, err
	}
	return integer(calendar.Boundaries(unit, from, to)), nil
}

func (d *dateFunctions) wallClock(arg []sqlite3.Value) (value, error) {
	zone, zoneErr := sqlcheck.Zone(arg[0].Text())
	t, timeErr := d.parse(arg[1])
	if err := cmp.Or(zoneErr, timeErr); err != nil {
		return value{}, err
	}
	return timestamp(&d.buffer, calendar.WallClock(t, zone)), nil
}

func (d *dateFunctions) parse(arg sqlite3.Value) (time.Time, error) {
	s := arg.Text()
	if strings.EqualFold(s, "now") {
		return d.s.started.UTC(), nil
	}
	t, ok := parseTime(s)
	if !ok {
		return t, fmt.Errorf("%.40q is not a time; want one such as '2024-03-01 09:30', or datetime(N, 'unixepoch')", s)
	}
	return t.UTC(), nil
}
