package starter

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/granary-dev/granary/dataset"
)

func day(i int) string { return time.Date(2023, 1, 1+i, 0, 0, 0, 0, time.UTC).Format(time.DateOnly) }

func TestRolesInOrdinaryExports(t *testing.T) {
	for _, c := range []struct {
		header string
		row    func(i int) string
		want   string
	}{
		{"Ship Date,Order Date,Customer Name,Customer ID,Unit price,Total",
			func(i int) string { return fmt.Sprintf("%s,%s,Ann %d,c%[3]d,2.5,7.5", day(i+3), day(i), i%30) },
			"id= time=order_date amount=total entities=customer omit:Ship Date"},
		{"geboren,bestellt,geliefert,user",
			func(i int) string { return fmt.Sprintf("%s,%s,%s,u%d", day(i%9-9000), day(i), day(i+3), i%9) },
			"id= time=bestellt amount= entities=user omit:geboren omit:geliefert"},
		{"PRICEEACH,SALES,SHIPDATE,ORDERDATE,QTR_ID,MONTH_ID,PRODUCTCODE,CUSTOMERNAME",
			func(i int) string {
				return fmt.Sprintf("2.5,7.5,%s,%s,%d,%d,P%d,Firm %d", day(i+3), day(i), 1+i%4, 1+i%12, i%20, i%30)
			}, "id= time=orderdate amount=sales entities=customername productcode omit:SHIPDATE"},
		{"step,amount,nameOrig,nameDest", func(i int) string { return fmt.Sprintf("%d,2.5,C%d,M%d", i/9, i, i%60) },
			"id= time= amount=amount entities=name_orig name_dest"},
		{"Quantity,Currency,Text", func(i int) string { return fmt.Sprintf("%d,EUR,Shop %d", i%20, i%3) },
			"id= time= amount= entities=text"},
		{"Time,V1,Amount", func(i int) string { return fmt.Sprintf("%d,-0.%d1,2.5", i/2, i) },
			"id= time= amount=amount entities=stream omit:Time"},
		{"user,phone,created", func(i int) string { return fmt.Sprintf("u%d,4.4791%dE+11,%d", i%9, i%7, 45000+i) },
			"id= time=created amount= entities=user omit:phone"},
	} {
		d, _ := draft(t, rows(c.header, 200, c.row), Choices{})
		if roles(d) != c.want {
			t.Errorf("got  %s\nwant %s", roles(d), c.want)
		}
	}
}

func TestTotalRowDoesNotChangeTheApp(t *testing.T) {
	file := rows("id,date,user,amount", 8, func(i int) string { return fmt.Sprintf("%d,%s,u%d,2", i, day(i), i%3) })
	want, _ := draft(t, file, Choices{})
	got, _ := draft(t, file+"Total,,,16\n", Choices{})
	if got.Source("") != want.Source("") {
		t.Errorf("got\n%s\nwant\n%s", got.Source(""), want.Source(""))
	}
}

func TestSubtotalsDoNotChangeTheApp(t *testing.T) {
	row := func(i int) string { return fmt.Sprintf("%d,%s,u%d,2", 100+i, day(i), i/2) }
	want, _ := draft(t, rows("Order ID,Order Date,user,amount", 12, row), Choices{})
	got, _ := draft(t, rows("Order ID,Order Date,user,amount", 12, func(i int) string {
		return row(i) + strings.Repeat(fmt.Sprintf("\n,,u%d Total,4", i/2), i%2)
	})+",,Grand Total,24\n", Choices{})
	if got.Source("") != want.Source("") {
		t.Errorf("got\n%s\nwant\n%s", got.Source(""), want.Source(""))
	}
}

func TestEventTimeIsNotPassedOver(t *testing.T) {
	gaps := cycle("", day(1), day(2), day(3))
	for _, c := range []struct {
		name string
		cell func(int) string
		want string
	}{
		{"Order Date", gaps, `"Order Date" has no time in 5 of 20 rows; fill them in, or skip them with --time`},
		{"Placed", gaps, `"Placed" has no time in 5 of 20 rows`},
		{"Order Date", cycle("230105", "230106"), "pass --time-unit"},
		{"Refund Date", gaps, "<nil>"},
	} {
		file := rows(c.name+",Ship Date,user", 20, func(i int) string { return c.cell(i) + "," + day(i+5) + ",ann" })
		events, err := New(Choices{}).Read(t.Context(), strings.NewReader(file), dataset.Options{})
		if err == nil {
			events.Close()
		}
		wantText(t, fmt.Sprint(err), c.want)
	}
}

func TestChosenKeyMayEndInZeros(t *testing.T) {
	file := rows("customer,amount", 20, func(i int) string { return fmt.Sprintf("70001%d0000000,2.5", i%7) })
	_, err := New(Choices{}).Read(t.Context(), strings.NewReader(file), dataset.Options{})
	wantText(t, fmt.Sprint(err), "--entity")
	draft(t, file, Choices{Entities: []string{"customer"}})
}

func TestRowWithAStrayCommaIsNotTheHeader(t *testing.T) {
	const file = "user,shop,amount\nann,Kiln,2.5\nbob,Kiln, Inc,3.5\nann,Mill,4.5\n"
	_, err := New(Choices{}).Read(t.Context(), strings.NewReader(file), dataset.Options{})
	wantText(t, fmt.Sprint(err), "line 3: the header has 3 columns and this row has 4")
}

func TestWordForAMissingKeyIsAssumed(t *testing.T) {
	user, size, land := cycle("ann", "bob", "NA"), cycle("2", "NaN", "3", "4"), cycle("None", "NULL", "Chad")
	file := rows("user,size,land", 24, func(i int) string { return user(i) + "," + size(i) + "," + land(i) })
	d := New(Choices{})
	events, err := d.Read(t.Context(), strings.NewReader(file), dataset.Options{})
	if err != nil {
		t.Fatal(err)
	}
	events.Close()
	wantText(t, d.Source(""), "words for a missing value: NA, NULL, NaN (change with --null)")
}

func TestFilesWithoutOneReadingAreRefused(t *testing.T) {
	for file, want := range map[string]string{
		"ann,17,4.5,1700000000\nbob,18,3.0,1700000001\n": "seems to have no header",
		"a\nb\nc\n": "pass --entity",
		"user,date\nann,2023-11-31\nbob,2023-11-30\n": "line 2, column date",
		"card,shop\n4.11111E+15,a\n4.11112E+15,a\n":   `"card" holds ids that a spreadsheet has rounded`,
	} {
		_, err := New(Choices{}).Read(t.Context(), strings.NewReader(file), dataset.Options{})
		wantText(t, fmt.Sprint(err), want)
	}
}
