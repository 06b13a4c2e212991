package starter

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/granary-dev/granary/dataset"
	"github.com/granary-dev/granary/dataset/tabular"
)

func objects(n int, object func(i int) string) string { return rows("", n, object) }

// checkLive reads an event as a node with the drafted app would.
func checkLive(t *testing.T, d *Draft, event, want string) {
	t.Helper()
	schema, err := d.schema(d.Source(""), d.Event)
	if err != nil {
		t.Fatal(err)
	}
	row, fault := schema.Event().Check(event, time.Now())
	if got := fmt.Sprint(row); fault != nil || got != want {
		t.Errorf("%s: got %s, %v; want %s\n%s", event, got, fault, want, d.Source(""))
	}
}

func TestLiveEventsFillTheDraftedFields(t *testing.T) {
	charge := func(i int) string {
		return fmt.Sprintf(`{"ID":"c%d","a":{"b":{"c":{"d":{"card":%d,"lost":%t}}}},"created":%d,"for":"x","u.ip":"::%d"}`,
			i, i%9, i%10 == 0, 1700000000000+i, 2+i%5)
	}
	d, app := draft(t, objects(100, charge), Choices{Label: "a.b.c.d.lost"})
	want := "id=id time=created amount= entities=a_b_c_d_card u_ip map:a_b_c_d_lost=a.b.c.d.lost"
	if app.Edition != 2 || roles(d) != want || d.Warnings != nil {
		t.Errorf("edition %d, %s, %q; want %s", app.Edition, roles(d), d.Warnings, want)
	}
	checkLive(t, d, charge(1000), "[c1000 1 2023-11-14 22:13:21 +0000 UTC x ::2 ::/48]")

	d, _ = draft(t, rows("userId,card.number,Größe", 20, func(i int) string { return fmt.Sprintf("u%d,c1,2.5", i%3) }),
		Choices{})
	checkLive(t, d, `{"user_id":"u","card_number":"c","grosse":1}`, "[u c 1]")
	checkLive(t, d, `{"userId":"u","card":{"number":"c"},"Größe":1}`, "[u c 1]")
}

func TestAnyMemberNameGetsAPath(t *testing.T) {
	for _, name := range []string{
		"null", "true", "0", "1e3", "a.b", `a\b`, "a[0]", "a: b", "#x", "*x", "!x", "a, b", "@type", `"x`, "a\nb", "顧客",
		"a\u2028b", "$ref", ".x.", strings.Repeat("long", 40),
	} {
		object := func(i int) string { return fmt.Sprintf(`{"user":"u%d",%s:2.5}`, i%3, tabular.JSONString(name)) }
		d, _ := draft(t, objects(12, object), Choices{})
		want := "[u1 2.5]"
		if name < "user" {
			want = "[2.5 u1]"
		}
		checkLive(t, d, object(1), want)
	}
}

func TestChangeRecordsGiveAnAppOfTheirRows(t *testing.T) {
	record := func(i int) string {
		return fmt.Sprintf(`{"before":null,"after":{"id":%d,"user":"u%d"},"source":{"lsn":%d},"op":"c","ts_ms":%d}`,
			i, i%5, i, 1700000000000+i)
	}
	d, _ := draft(t, objects(50, record), Choices{})
	checkLive(t, d, record(0), "[0 u0 2023-11-14 22:13:20 +0000 UTC]")
	if want := "id=id time=ts_ms amount= entities=user omit:before omit:op omit:source.lsn"; roles(d) != want {
		t.Errorf("got  %s\nwant %s", roles(d), want)
	}
}

func TestRowsOrTheirList(t *testing.T) {
	const two = `[{"user":"a","object":"x"},{"user":"a","object":"y"}]`
	for _, c := range []struct {
		object         string
		objects, wants int
		member         string
	}{
		{`{"id":%d,"customer":"c","items":` + two + `}`, 6, 6, ""},
		{`{"id":%d,"customer":"c","page":"home","data":` + two + `}`, 6, 6, ""},
		{`{"n":%d,"kunde":"c","positionen":` + two + `}`, 6, 6, ""},
		{"{\n\"id\":%d,\n\"customer\":\"c\",\"items\":" + two + "}", 6, 6, ""},
		{`{"id":%d,"items":` + two + `}`, 1, 2, "items"},
		{`{"object":"list","n":%d,"data":` + two + `}`, 6, 12, "data"},
		{`{"next_cursor":%d,"items":` + two + `}`, 6, 12, "items"},
	} {
		d := New(Choices{})
		file := objects(c.objects, func(i int) string { return fmt.Sprintf(c.object, i) })
		events, err := d.Read(t.Context(), strings.NewReader(file), dataset.Options{})
		if err != nil {
			t.Fatalf("%s: %v", c.object, err)
		}
		events.Close()
		if events.Len != c.wants || d.Member != c.member {
			t.Errorf("%s: %d events of %q, want %d of %q", c.object, events.Len, d.Member, c.wants, c.member)
		}
	}
}

func TestTextThatCannotBeAKeyIsOnlyAField(t *testing.T) {
	for _, c := range []struct {
		column, odd string
		values      int
	}{
		{"note", "\"a\nb\"", 3}, {"note", "\"a\tb\"", 60}, {"note", strings.Repeat("x", 600), 3}, {"note", "#REF!", 3},
		{"note", "None", 3}, {"note", "\"a\nb\"", 200}, {"customer_address", "\"a\nb\"", 3},
	} {
		d, _ := draft(t, rows("user,bad,"+c.column, 200, func(i int) string {
			text := fmt.Sprint("n", i%c.values)
			if i%70 == 1 {
				text = strings.Replace(c.odd, "a", text, 1)
			}
			return fmt.Sprintf("u%d,%t,%s", i%9, i%11 == 0, text)
		}), Choices{Label: "bad"})
		if want := "id= time= amount= entities=user"; roles(d) != want {
			t.Errorf("%.20q: got %s, want %s", c.odd, roles(d), want)
		}
	}
}

func TestWarningSaysWhyAColumnIsNotTheTime(t *testing.T) {
	file := func(cell func(i int) string) string {
		return rows("user,time,birth", 40, func(i int) string { return fmt.Sprintf("u%d,%s,1990-01-13", i%3, cell(i)) })
	}
	serial := file(func(i int) string { return fmt.Sprintf("%d.375", 45000+i) })
	for want, file := range map[string]string{
		"pass --time-unit excel": file(func(i int) string { return fmt.Sprint(45000 + i) }),
		"pass --time-unit s":     file(func(i int) string { return fmt.Sprint(i) }),
		"is not a date or time":  file(func(int) string { return "soon" }),
	} {
		d, _ := draft(t, file, Choices{})
		if !strings.Contains(strings.Join(d.Warnings, "\n"), want) {
			t.Errorf("got %q, want %q", d.Warnings, want)
		}
	}
	d := New(Choices{})
	events, err := d.Read(t.Context(), strings.NewReader(serial), dataset.Options{})
	if err != nil {
		t.Fatal(err)
	}
	events.Close()
	if got := events.First.Format(time.DateTime); got != "2023-03-15 09:00:00" {
		t.Errorf("the first event is at %s", got)
	}
}
