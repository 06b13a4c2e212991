package starter

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/parquet-go/parquet-go"

	"github.com/granary-dev/granary/dataset"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// draft designs an app, and checks that it parses without warnings and imports every row.
func draft(t *testing.T, file string, c Choices) (*Draft, *appv1.Spec) {
	t.Helper()
	d := New(c)
	events, err := d.Read(t.Context(), strings.NewReader(file), dataset.Options{})
	if err != nil {
		t.Fatal(err)
	}
	events.Close()
	return d, checkImport(t, d, file, events.Len)
}

func checkImport(t *testing.T, d *Draft, file string, rows int) *appv1.Spec {
	t.Helper()
	parsed, warnings, err := spec.Check(d.Source("import"), nil)
	if err != nil || len(warnings) > 0 {
		t.Fatalf("%v, %v\n%s", err, warnings, d.Source("import"))
	}
	schema := &dataset.AppSchema{Labels: spec.Names(parsed.Labels),
		Warn: func(text string) { t.Error("import warns:", text) }}
	if err := schema.Use(&appv1.App{Active: &appv1.AppVersion{Spec: parsed}}, d.Event); err != nil {
		t.Fatal(err)
	}
	var o dataset.Options
	o.Map = d.Map
	events, err := schema.Read(t.Context(), strings.NewReader(file), o)
	if err != nil {
		t.Fatal(err)
	}
	defer events.Close()
	if events.Len != rows {
		t.Errorf("imported %d events, want %d", events.Len, rows)
	}
	return parsed
}

func rows(header string, n int, row func(i int) string) string {
	lines := []string{header}
	for i := range n {
		lines = append(lines, row(i))
	}
	return strings.Join(lines, "\n") + "\n"
}

func minute(i int) string { return time.Unix(1.7e9+60*int64(i), 0).UTC().Format(time.DateTime) }

func roles(d *Draft) string {
	text := fmt.Sprintf("id=%s time=%s amount=%s entities=", d.id.field(), d.time.field(), d.amount.field())
	for _, e := range d.entities {
		text += e.name + " "
	}
	for _, field := range slices.Sorted(maps.Keys(d.Map)) {
		text += fmt.Sprintf("map:%s=%s ", field, d.Map[field])
	}
	for _, o := range d.Omitted {
		text += "omit:" + o.Column + " "
	}
	return strings.TrimSpace(text)
}

func TestRoles(t *testing.T) {
	for _, c := range []struct {
		name, header string
		row          func(i int) string
		choices      Choices
		want         string
	}{
		{"payments", "Terminal ID,TX_AMOUNT,card_type,CustomerID,TX_DATETIME,TRANSACTION_ID",
			func(i int) string { return fmt.Sprintf("%d,%d.5,visa,%d,%s,%d", i%7, i, i%30, minute(i), i) }, Choices{},
			"id=transaction_id time=tx_datetime amount=tx_amount entities=customer terminal"},
		{"provider's report", "Company Account,Psp Reference,Merchant Reference,Booking Date,Main Amount,Shopper Reference",
			func(i int) string { return fmt.Sprintf("Kiln,P%d,order-%[1]d,%s,%[1]d.50,s%[3]d", i, minute(i), i%30) }, Choices{},
			"id=psp_reference time=booking_date amount=main_amount entities=shopper_reference"},
		{"sign-ups", "email,ip_address,birth,signed_up",
			func(i int) string { return fmt.Sprintf("u%d@example.com,10.0.0.%d,1990-01-13,%s", i, i%9, minute(i)) }, Choices{},
			"id= time=signed_up amount= entities=email ip_address omit:birth"},
		{"orders", "user,placed,estimated_delivery",
			func(i int) string { return fmt.Sprintf("ann,%s,%s", minute(i), minute(i+9000)) }, Choices{},
			"id= time=placed amount= entities=user omit:estimated_delivery"},
		{"date and time", "Date,Time,user",
			func(i int) string { return strings.Replace(minute(i), " ", ",", 1) + ",ann" }, Choices{},
			"id= time=date_time amount= entities=user"},
		{"Unix times", "ts,user,bytes", func(i int) string { return fmt.Sprintf("%d,u%d,%d", 1700000000+i, i%5, 1e9+i%3) },
			Choices{}, "id= time=ts amount= entities=user"},
		{"unknown names", "顧客;Größe;Zeitpunkt;in",
			func(i int) string { return fmt.Sprintf("k%d;%d,25;%s;%d", i%60, i, minute(i), i%4) }, Choices{},
			"id= time=zeitpunkt amount=grosse entities=column"},
		{"similar names", "user,Net Value,net_value,hour,risk,x,x",
			func(i int) string { return fmt.Sprintf("u%d,2,3,4,5,6,7", i%5) }, Choices{},
			"id= time= amount= entities=user map:net_value=Net Value map:net_value_2=net_value omit:x omit:x"},
		{"repeated id", "id,user", func(i int) string { return fmt.Sprintf("%d,u%d", i/2, i%5) }, Choices{},
			"id= time= amount= entities=user id"},
		{"choices", "id,user,a,b,at", func(i int) string { return fmt.Sprintf("%d,u%d,%d,7,%s", i, i%5, i%3, minute(i)) },
			Choices{ID: new(""), Time: new(""), Amount: new("B"), Entities: []string{"a", "user"}},
			"id= time= amount=b entities=a user omit:id omit:at"},
	} {
		t.Run(c.name, func(t *testing.T) {
			if d, _ := draft(t, rows(c.header, 200, c.row), c.choices); roles(d) != c.want {
				t.Errorf("got  %s\nwant %s", roles(d), c.want)
			}
		})
	}
}

func TestLeaksAreNoInputs(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	file := rows("user,amount,bad,scenario,closed,loss,grade,status,chargeback_fee,hint", 2000, func(i int) string {
		if i%20 == 0 {
			return fmt.Sprintf("u%d,%d,yes,%d,%s,%d,%d,lost,1,%d", i%70, 900+i, 1+i%3, minute(i), 1+i, 5000+i,
				5+random.IntN(5))
		}
		return fmt.Sprintf("u%d,%d,no,0,,0,%d,s%d,1,%d", i%70, i%90, i, i%3, random.IntN(10))
	})
	d, app := draft(t, file, Choices{Label: "bad"})
	want := "id= time= amount=amount entities=user omit:scenario omit:closed omit:loss omit:grade omit:status " +
		"omit:chargeback_fee"
	if roles(d) != want {
		t.Errorf("got  %s\nwant %s", roles(d), want)
	}
	if spec.Index(app.Events[0].Fields, "bad") >= 0 {
		t.Error("the label is also a field")
	}
	fields := slices.DeleteFunc(app.Models[0].Inputs, func(name string) bool {
		return spec.Index(app.Events[0].Fields, name) < 0
	})
	if !slices.Equal(fields, []string{"amount", "hint"}) {
		t.Errorf("the model takes the fields %v, want amount and hint", fields)
	}
	_, app = draft(t, file, Choices{Label: "bad", Types: map[string]string{"grade": "double"}})
	if !slices.Contains(app.Models[0].Inputs, "grade") {
		t.Error("a column with a chosen type is no input")
	}
}

func TestThresholdsAndBusyKeys(t *testing.T) {
	// Each user has 5 events in a row, and one shop has half of all.
	d, app := draft(t, rows("user,shop,device,amount,time", 3000, func(i int) string {
		return fmt.Sprintf("u%d,s%d,d%d,%d,%s", i/5, i%2*i, i%500, i%1000/4, minute(i))
	}), Choices{})
	var got []string
	for _, r := range app.Decide[0].Rules {
		got = append(got, r.When)
	}
	for _, e := range app.Entities {
		got = append(got, fmt.Sprint(e.Name, " ", e.StaleMicros))
	}
	want := []string{"user.count_1h >= 5", "amount > 250", "user 0", "shop 1000000", "device 0"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q\n%s", got, want, d.Source(""))
	}
}

func TestLateValueDecidesType(t *testing.T) {
	_, app := draft(t, rows("user,amount,n", 10_000, func(i int) string {
		return fmt.Sprintf("u%d,1,%v", i%9, 2+float64(i/9999)/2)
	}), Choices{})
	if got := spec.Find(app.Events[0].Fields, "n").Type; got != appv1.Type_TYPE_DOUBLE {
		t.Errorf("n has the type %v, want a double", got)
	}
}

func TestProfileIsBounded(t *testing.T) {
	c, random := &column{counted: map[uint64]*tally{}, sampled: map[uint64]int{}}, rand.New(rand.NewPCG(1, 2))
	for range 100_000 {
		c.count(random.Uint64(), false)
	}
	if n := c.distinct(); n < 90_000 || n > 110_000 || len(c.sampled) > maxSampled || len(c.counted) > maxCounted {
		t.Errorf("estimated %d of 100,000 values from %d and %d", n, len(c.sampled), len(c.counted))
	}
}

func TestErrors(t *testing.T) {
	for _, c := range []struct {
		file    string
		choices Choices
		want    string
	}{
		{"user,bad\n", Choices{}, "no rows"},
		{"user,bad\nann,0\n", Choices{Label: "fraud"}, `--label "fraud" matches no column`},
		{"user,bad\nann,0\n", Choices{Label: "bad"}, "never true"},
		{"user,bad\nann,maybe\n", Choices{Label: "bad"}, "values other than"},
		{"user,bad\nann,1\n", Choices{Label: "bad", Entities: []string{"bad"}}, "another flag names too"},
		{"user,date\nann,01/02/2024\n", Choices{}, "--date-order"},
	} {
		_, err := New(c.choices).Read(t.Context(), strings.NewReader(c.file), dataset.Options{})
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%q: got %v, want %q", c.file, err, c.want)
		}
	}
}

func FuzzHeader(f *testing.F) {
	for _, header := range []string{
		"user,b,c,d", "null,true,in,label", "event,label_label,payment,label", "1,2,3,4", "é,e,É,ê", "risk,hour,ratio,#",
		"user,\"a\nb: c\",\"a\nb: c\",y", "user_id,user,userid,user_ratio", "a\u2028b,{,*x,&y", "time,date,id,amount",
	} {
		f.Add(header, true)
		f.Add(header, false)
	}
	f.Fuzz(func(t *testing.T, header string, labelled bool) {
		file := rows(header, 12, func(i int) string { return fmt.Sprintf("u%d,%d.5,%s,%d", i%3, i, minute(i), i%2) })
		var c Choices
		if labelled {
			c.Label = header[strings.LastIndex(header, ",")+1:]
		}
		d := New(c)
		events, err := d.Read(t.Context(), strings.NewReader(file), dataset.Options{})
		if err == nil {
			events.Close()
			checkImport(t, d, file, events.Len)
		} else if strings.Contains(err.Error(), "generated app") {
			t.Fatal(err)
		}
	})
}

func TestBinaryColumnIsLeftOut(t *testing.T) {
	type row struct {
		Card   string `parquet:"card"`
		Digest []byte `parquet:"digest"`
	}
	var rows []row
	for i := range 40 {
		rows = append(rows, row{fmt.Sprint("c", i%5), []byte{0xff, byte(i)}})
	}
	var file strings.Builder
	if err := parquet.Write(&file, rows); err != nil {
		t.Fatal(err)
	}
	d, _ := draft(t, file.String(), Choices{})
	if source := d.Source("import"); !strings.Contains(source, `(binary data): "digest"`) {
		t.Errorf("got %s", source)
	}
}
