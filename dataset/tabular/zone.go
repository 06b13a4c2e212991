package tabular

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/granary-dev/granary/internal/lazyregexp"
)

var (
	zoneName   = lazyregexp.MustCompile(`^[A-Z]\w+(/[A-Z][-+\w]+)+$`)
	cityName   = lazyregexp.MustCompile(`^[A-Z][a-z]+( [A-Z][a-z]+)?$`)
	zoneOffset = lazyregexp.MustCompile(
		`^(?:UTC|GMT)? ?([-+])([01]?\d)(?::?([0-5]\d))?(?: [A-Z]+| \(.*\)|\[.*\])?$`)
	zoneColumn = lazyregexp.MustCompile(`^(.*?)(?:timezone(?:name|id|offset)?|(?:utc|gmt|tz)offset)$`)
	// headerRemark matches the brackets in "Created (UTC)".
	headerRemark = lazyregexp.MustCompile(`[(\[](?:in )?(.*)[)\]]`)
	// unlistedZone matches abbreviations that are not in the table below.
	unlistedZone = lazyregexp.MustCompile(`^[A-Z]{1,4}T$`)
)

const (
	losAngeles, denver, chicago, newYork = "America/Los_Angeles", "America/Denver", "America/Chicago", "America/New_York"
	maxCachedZones                       = 1000
)

// abbreviations lists places that use each abbreviation. With several, the first applies only if the column also has
// the abbreviation of its summer time.
var abbreviations = map[string][]string{
	"PDT": {losAngeles}, "PST": {losAngeles, "Asia/Manila"}, "MDT": {denver}, "MST": {denver},
	"CDT": {chicago}, "CST": {chicago, "Asia/Shanghai"}, "EDT": {newYork}, "EST": {newYork},
	"ADT": {"America/Halifax"}, "AST": {"America/Halifax", "Asia/Riyadh"}, "HST": {"Pacific/Honolulu"},
	"AKDT": {"America/Anchorage"}, "AKST": {"America/Anchorage"}, "BRT": {"America/Sao_Paulo"},
	"BST": {"Europe/London", "Asia/Dhaka"}, "IST": {"Asia/Kolkata", "Europe/Dublin", "Asia/Jerusalem"},
	"WET": {"Europe/Lisbon"}, "WEST": {"Europe/Lisbon"}, "CET": {"Europe/Paris"}, "CEST": {"Europe/Paris"},
	"EET": {"Europe/Athens"}, "EEST": {"Europe/Athens"}, "MSK": {"Europe/Moscow"}, "SAST": {"Africa/Johannesburg"},
	"JST": {"Asia/Tokyo"}, "KST": {"Asia/Seoul"}, "HKT": {"Asia/Hong_Kong"}, "SGT": {"Asia/Singapore"},
	"AEST": {"Australia/Sydney"}, "AEDT": {"Australia/Sydney"}, "AWST": {"Australia/Perth"},
	"NZST": {"Pacific/Auckland"}, "NZDT": {"Pacific/Auckland"},
}

// regions are names of zones that include summer time, as Square and Adyen write them.
var regions = map[string]string{
	"PT": losAngeles, "Pacific Time": losAngeles, "MT": denver, "Mountain Time": denver,
	"CT": chicago, "Central Time": chicago, "ET": newYork, "Eastern Time": newYork,
	"Atlantic Time (Canada)": "America/Halifax", "Arizona": "America/Phoenix", "Alaska": "America/Anchorage",
	"Hawaii": "Pacific/Honolulu", "Edinburgh": "Europe/London", "Osaka": "Asia/Tokyo", "AMS": "Europe/Amsterdam",
}

// zoneSource says where the zone of a column's times is, if not in their cells.
type zoneSource struct {
	// header is the zone in the column's name.
	header string
	// column has each row's zone, and unrelated is a column of zones that may belong to something else.
	column, unrelated *Column
	// columnUsed and settled cache what other rows have.
	columnUsed *bool
	settled    map[string]bool
}

// title returns the names of the cells that a column reads.
func (t *Table) title(c *Column) string {
	var names []string
	for _, i := range c.indexes {
		names = append(names, t.Header[i])
	}
	return strings.Join(names, "+")
}

// IsZone reports whether a column gives the zone of a time field.
func (t *Table) IsZone(c *Column) bool {
	return slices.ContainsFunc(t.Columns, func(of *Column) bool {
		return of.zone != nil && of.zone.column != nil && of.zone.column.Is(c)
	})
}

func (t *Table) zoneOf(c *Column) *zoneSource {
	if c.zone != nil {
		return c.zone
	}
	c.zone = &zoneSource{settled: map[string]bool{}}
	for _, part := range t.Parts(c) {
		c.zone.header = cmp.Or(c.zone.header, t.zoneInHeader(part.Name))
	}
	if len(c.indexes) == 0 || c.zone.header != "" && c.zone.header != "local" {
		return c.zone
	}
	title, longest := Normalize(t.title(c)), -1
	for i, header := range t.usable {
		if len(header) > maxNameBytes || slices.Contains(c.indexes, i) {
			continue
		}
		name := Normalize(header)
		if words := Words(header); len(words) > 0 && words[len(words)-1] == "tz" {
			name = strings.TrimSuffix(name, "tz") + "timezone"
		}
		switch m := zoneColumn.FindStringSubmatch(name); {
		case m == nil:
		case !strings.HasPrefix(title, m[1]) && m[1] != "transaction" && m[1] != "tx":
			if !t.isBound(i) { // otherwise the app says what it is
				c.zone.unrelated = t.column(i)
			}
		case len(m[1]) > longest:
			c.zone.column, longest = t.column(i), len(m[1])
		}
	}
	return c.zone
}

// zoneInHeader returns the zone in a name such as "Created (Europe/Paris)" or "time_utc", "local", or "".
func (t *Table) zoneInHeader(name string) string {
	if m := headerRemark.FindStringSubmatch(name); m != nil {
		if zone := m[1]; zoneOffset.MatchString(zone) || unlistedZone.MatchString(zone) || t.namedZone(zone) != nil {
			return zone
		}
	}
	for _, word := range strings.Fields(name) {
		if zoneName.MatchString(word) && t.namedZone(word) != nil || len(word) > 3 && zoneOffset.MatchString(word) {
			return word
		}
	}
	for _, word := range Words(name) {
		zone := strings.ToUpper(word)
		isEnglish := slices.Contains([]string{"est", "west", "wet"}, word) && !strings.Contains(name, zone)
		if zone == "UTC" || zone == "GMT" || abbreviations[zone] != nil && !isEnglish {
			return zone
		} else if word == "local" {
			return word
		}
	}
	return ""
}

// impliedZone returns the zone of a time whose cell has none, or "" for Options.Location.
func (r *Row) impliedZone(c *Column) string {
	t, z := r.table, r.table.zoneOf(c)
	if z.column != nil && !r.Missing(z.column) {
		return r.cell(z.column)
	}
	if t.options.Location != nil {
		return ""
	}
	if other := cmp.Or(z.column, z.unrelated); other != nil && z.columnUsed == nil {
		z.columnUsed = new(t.FirstValue(other) != "")
	}
	switch used := z.columnUsed != nil && *z.columnUsed; {
	case used && z.column != nil:
		r.NeedOption(c, "has no time zone, unlike other rows; pass --timezone for such rows")
	case used:
		r.NeedOption(c, "may be in the zone of the column %q; if so, pass --map %s, or else --timezone or --ignore %s",
			z.unrelated.Name, Quote(c.Field+"="+c.Name+"+"+z.unrelated.Name), Quote(z.unrelated.Name))
	case z.header == "local":
		r.NeedOption(c, "is a local time; pass its zone, such as --timezone Europe/Paris")
	default:
		return z.header
	}
	return ""
}

// inZone interprets a wall-clock time, which is passed as UTC.
func (r *Row) inZone(c *Column, wall time.Time, zone string) time.Time {
	inCell := zone != ""
	if !inCell {
		zone = r.impliedZone(c)
	}
	location := cmp.Or(r.table.options.Location, time.UTC)
	if zone == "" && location == time.UTC || slices.Contains([]string{"Z", "UTC", "GMT"}, strings.ToUpper(zone)) {
		return wall
	}
	if m := zoneOffset.FindStringSubmatch(zone); m != nil {
		return wall.Add(-time.Duration(atoi(m[1]+m[2])*60+atoi(m[1]+m[3])) * time.Minute)
	}
	if named := r.table.namedZone(zone); named != nil {
		location, zone = named, ""
	}
	at, ok := atWall(wall, location, zone)
	switch {
	case ok:
	case zone == "":
		r.Fail(c, "does not exist in %s, where the clocks went forward; check --timezone", location)
	case abbreviations[zone] != nil:
		return r.inAbbreviation(c, wall, zone)
	case !inCell && c.zone.column != nil:
		r.NeedOption(c.zone.column, "is not a known time zone; pass --timezone ZONE and --ignore %s",
			Quote(c.zone.column.Name))
	case !inCell:
		r.NeedOption(c, "is in the unknown time zone %s; pass it as a place, such as --timezone Europe/Paris", zone)
	default:
		r.Fail(c, "has an unknown time zone; pass the place that uses it, such as --timezone Europe/Paris")
	}
	return at
}

// atWall tries the offsets before and after a clock change. A repeated hour gets the first, unless the abbreviation
// is given.
func atWall(wall time.Time, location *time.Location, abbreviation string) (time.Time, bool) {
	for _, days := range []int{-1, 1} {
		_, offset := wall.AddDate(0, 0, days).In(location).Zone()
		at := wall.Add(-time.Duration(offset) * time.Second)
		if name, actual := at.In(location).Zone(); actual == offset && (abbreviation == "" || abbreviation == name) {
			return at, true
		}
	}
	return wall, false
}

// inAbbreviation handles an abbreviation that Options.Location does not use at that time. Out of season, as CET in
// July, it may mean either the offset or the place.
func (r *Row) inAbbreviation(c *Column, wall time.Time, zone string) time.Time {
	t, places := r.table, abbreviations[zone]
	if given := t.options.Location; given != nil {
		for _, name := range places {
			if place := t.namedZone(name); sameStandardTime(given, place, wall.Year()) {
				if at, inSeason := atWall(wall, place, zone); inSeason {
					return at
				} else if at, ok := atWall(wall, given, ""); ok {
					return at
				}
			}
		}
	}
	if place := t.namedZone(places[0]); place != nil && (len(places) == 1 || t.hasSummerTime(c, zone)) {
		name := zone
		if own, _ := wall.In(place).Zone(); abbreviations[own] == nil { // the database has only an offset, as +08
			name = ""
		}
		if at, ok := atWall(wall, place, name); ok {
			return at
		}
		r.NeedOption(c, "is in %s, which %s does not use on that date; pass --timezone %[2]s, or the offset",
			zone, places[0])
	}
	r.NeedOption(c, "is in %s, which names several zones; pass --timezone %s", zone, strings.Join(places, " or "))
	return wall
}

// sameStandardTime reports whether two zones have the same offset in winter.
func sameStandardTime(a, b *time.Location, year int) bool {
	standard := func(l *time.Location) int {
		_, january := time.Date(year, time.January, 15, 0, 0, 0, 0, l).Zone()
		_, july := time.Date(year, time.July, 15, 0, 0, 0, 0, l).Zone()
		return min(january, july)
	}
	return b != nil && standard(a) == standard(b)
}

// hasSummerTime reports whether a column with PST also has PDT, and likewise for other abbreviations.
func (t *Table) hasSummerTime(c *Column, standard string) bool {
	z, summer := t.zoneOf(c), strings.Replace(standard, "ST", "DT", 1)
	found, known := z.settled[standard]
	if !known && abbreviations[summer] != nil {
		found = t.anyValue(cmp.Or(z.column, c), func(text string) bool { return strings.Contains(text, summer) })
		z.settled[standard] = found
	}
	return found
}

// namedZone returns a zone such as Europe/Paris, Paris or Pacific Time, or nil.
func (t *Table) namedZone(name string) *time.Location {
	location, known := t.zones[name]
	if known || len(name) > 64 {
		return location
	}
	var candidates []string
	switch region := regions[strings.TrimSuffix(name, " (US & Canada)")]; {
	case region != "":
		candidates = []string{region}
	case zoneName.MatchString(name):
		candidates = []string{name}
	case cityName.MatchString(name):
		for _, continent := range []string{"Europe/", "Australia/", "Asia/", "America/", "Pacific/", "Africa/"} {
			candidates = append(candidates, continent+strings.ReplaceAll(name, " ", "_"))
		}
	}
	for i := 0; i < len(candidates) && location == nil; i++ {
		location, _ = time.LoadLocation(candidates[i])
	}
	if location != nil || len(t.zones) < maxCachedZones {
		t.zones[name] = location
	}
	return location
}
