package tabular

import (
	"slices"
	"strings"
	"testing"
	"time"
)

func TestZoneColumns(t *testing.T) {
	const summer, winter = "2023-07-01 12:00", "2023-01-01 12:00"
	for _, test := range []struct{ header, rows, timezone, want string }{
		{"Time Zone", summer + ",America/Los_Angeles\n1," + summer + ",Asia/Tokyo", "", "07-01 19:00|07-01 03:00"},
		{"tz", winter + ",CET\n1," + summer + ",CEST", "", "01-01 11:00|07-01 10:00"},
		{"TimeZone", summer + ",Eastern Time (US & Canada)\n1," + summer + ",London", "", "07-01 16:00|07-01 11:00"},
		{"utc_offset", summer + ",-0330\n1," + summer + ",SGT", "", "07-01 15:30|07-01 04:00"},
		{"TimeZone", winter + ",PST\n1," + summer + ",PDT", "", "01-01 20:00|07-01 19:00"},
		{"TimeZone", winter + ",PST", "", "!--timezone America/Los_Angeles or Asia/Manila"},
		{"TimeZone", winter + ",PST", "America/New_York", "!--timezone America/Los_Angeles"},
		{"TimeZone", winter + ",PST", "America/Los_Angeles", "01-01 20:00"},
		{"TimeZone", summer + ",CET", "", "!--timezone Europe/Paris, or the offset"},
		{"TimeZone", summer + ",CET", "Europe/Berlin", "07-01 10:00"},
		{"TimeZone", summer + ",CEST", "Etc/GMT-1", "07-01 10:00"},
		{"TimeZone", summer + ",Mars", "", "!--ignore TimeZone"},
		{"TimeZone", "2023-07-01T12:00:00Z,Mars\n1,1688212800,Asia/Tokyo", "", "07-01 12:00|07-01 12:00"},
		{"TimeZone", summer + ",", "", "07-01 12:00"},
		{"TimeZone", summer + ",\n1," + summer + ",CEST", "", "!--timezone"},
		{"TimeZone", summer + ",\n1," + summer + ",CEST", "Asia/Tokyo", "07-01 03:00|07-01 10:00"},
		{"user_timezone", summer + ",Asia/Tokyo", "", "!--map v=v+user_timezone"},
		{"user_timezone", summer + ",Asia/Tokyo", "UTC", "07-01 12:00"},
	} {
		var o Options
		if test.timezone != "" {
			o.Location, _ = time.LoadLocation(test.timezone)
		}
		check(t, "k,v,"+test.header+"\n1,"+test.rows, o, asDayAndMinute, test.want)
	}
	file := "k,v,TimeZone\n1," + summer + ",Asia/Tokyo"
	check(t, file, Options{Ignore: []string{"timezone"}}, asDayAndMinute, "07-01 12:00")
	check(t, file, Options{Map: map[string]string{"v": "v+TimeZone"}}, asDayAndMinute, "07-01 03:00")
	check(t, file, Options{Ignore: []string{"zone"}}, asDayAndMinute, `!no column "zone" for --ignore`)
}

func TestZoneColumnThatIsAlsoAField(t *testing.T) {
	for zone, want := range map[string]string{"TimeZone": "07-01 19:00", "user_timezone": "07-01 12:00"} {
		file := strings.NewReader("Date,Time," + zone + "\n2023-07-01,12:00:00,PDT")
		table, err := Open(t.Context(), file, []Field{{Name: "at", Time: true}, {Name: zone}}, Options{})
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for r := range table.Rows() {
			got = append(got, asDayAndMinute(r, table.Columns[0]), r.Text(table.Columns[1]))
		}
		if !slices.Equal(got, []string{want, "PDT"}) {
			t.Errorf("%s: got %q, want %s", zone, got, want)
		}
	}
}

func asDayAndMinute(r *Row, c *Column) string { return r.Time(c).Format("01-02 15:04") }

func TestZoneInHeader(t *testing.T) {
	for header, want := range map[string]string{
		"Created (America/Los_Angeles)": "07-01 19:00", "Date [GMT+2]": "07-01 10:00", "time_jst": "07-01 03:00",
		"Time (ET)": "07-01 16:00", "created_utc": "07-01 12:00", "Date (DD/MM/YYYY)": "07-01 12:00",
		"est_arrival": "07-01 12:00", "Time (EST)": "!--timezone America/New_York", "Local time": "!--timezone",
		"Time (XYT)": "!unknown time zone XYT",
	} {
		file, o := "k,"+header+"\n1,2023-07-01 12:00", Options{Map: map[string]string{"v": header}}
		check(t, file, o, asDayAndMinute, want)
		o.Location = time.FixedZone("", 3600)
		check(t, file, o, asDayAndMinute, "07-01 11:00")
	}
}
