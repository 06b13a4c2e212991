package tabular

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
)

func TestShortYearIsNeverGuessed(t *testing.T) {
	for values, want := range map[string]string{
		"21.02.01|21.02.02|21.02.20": "!--date-order", "21.02.01": "!--date-order",
		"21.01.01|22.12.01|24.06.01": "!--date-order", "15.01.01|23.12.28": "!--date-order",
		"01.02.21|05.02.21": "2021-02-01 00:00:00|2021-02-05 00:00:00",
		"01.03.15|28.11.23": "2015-03-01 00:00:00|2023-11-28 00:00:00",
		"04.03.63":          "2063-03-04 00:00:00",
	} {
		check(t, column(values), Options{}, asTime, want)
	}
	check(t, column("21.02.01"), Options{DateOrder: "ymd"}, asTime, "2021-02-01 00:00:00")
}

func TestSerialDates(t *testing.T) {
	const day, afternoon, ask = "2023-05-17 00:00:00", "2023-05-17 14:30:00", "!--time-unit"
	for _, c := range []struct{ name, values, want string }{
		{"Order Date", "45063|2023-05-17", day + "|" + day},
		{"created_at", "45063,5", "2023-05-17 12:00:00"},
		{"Opened", "45063", day},
		{"time", "45063.6041666667|45063", afternoon + "|" + day},
		{"timestamp", "45063.60417", afternoon},
		{"date", "45063 14:30", afternoon},
		{"date", "1684333800|20230517", afternoon + "|" + day},
		// These may count seconds or steps.
		{"time", "45063|45064", ask},
		{"time", "45063.25|45063.5", ask},
		{"time", "45063.604|45064.117", ask},
		{"time", "45063.604181|45064.117093", ask},
		{"elapsed", "45063", ask},
		{"step", "45063", ask},
		{"day", "45063|3|90000", ask},
	} {
		file := strings.Replace(column(c.values), "v", c.name, 1)
		check(t, file, Options{Map: map[string]string{"v": c.name}}, asTime, c.want)
	}
	check(t, "k,Date,Time\n1,45063,0.604166667\n2,45063,0", Options{}, asTime, afternoon+"|"+day)
}

func TestRoundedIDs(t *testing.T) {
	asKey := func(r *Row, c *Column) string { return r.ID(c, 64) }
	for _, values := range []string{
		"1.23457E+15", "1,23457E+15", "1.23457e15", "1,23457E15", "-4.32448E+18", "1E+15", "1.23457e+015",
		"12345678901234568.0", "1234570000000000|1234570000000000", "1234570000000000.00|1234570000000000.00",
		"885909000000|17|885909000000", "1234567890123450000|1234567890987650000|1234567890123450000",
		"5000123412341110|5000123412342220|5000123412343330|5000123412344440|5000123412345550|5000123412346660|" +
			"5000123412341110",
	} {
		check(t, column(values), Options{}, asKey, "!has rounded")
	}
	for _, values := range []string{
		"12e45", "1.2345678E7", "1000000000000000", "1234570000000000|1234570000000001", "0012345000000000",
		"5000123412341110|5000123412341110|5000123412342220", "1684333800123000|1684333801456000", "20230517000000",
		"20230517143001000|20230517143002000|20230517143003000",
	} {
		check(t, column(values), Options{}, asKey, values)
	}
	const id, twice = "7000120000000", "7000120000000|7000120000000"
	check(t, column(twice), Options{}, asKey, "!if it is exact, pass --map v=v")
	check(t, column(twice), Options{Map: map[string]string{"v": "v"}}, asKey, twice)
	check(t, column(`"`+id+`"|="`+id+`"`), Options{}, asKey, twice)
	check(t, strings.Repeat(`{"k":1,"v":"`+id+`"}`+"\n", 2), Options{}, asKey, twice)
	check(t, strings.Repeat(`{"k":1,"v":`+id+`}`+"\n", 2), Options{}, asKey, "!has rounded")
	check(t, column("1.2E+15"), Options{Map: map[string]string{"v": "v"}}, asKey, "!has rounded")
}

// totalLines lists the lines of the totals, and with a question mark those of bad rows.
func totalLines(t *testing.T, file string) string {
	t.Helper()
	table, err := Open(t.Context(), strings.NewReader(file), []Field{{Name: "k"}, {Name: "v"}}, Options{})
	if err != nil {
		return err.Error()
	}
	var lines []string
	for r, err := range table.Rows() {
		if err == nil && r.CheckTotal() {
			lines = append(lines, fmt.Sprint(r.Line))
		} else if err == nil && r.Err != nil && strings.HasPrefix(r.Err.Problem, "this looks like a total") {
			lines = append(lines, fmt.Sprint(r.Line, "?"))
		}
	}
	return fmt.Sprint(lines)
}

func TestTotalRows(t *testing.T) {
	const two, five = "at;k;v\nmon;a;1\ntue;b;2\n", "k;v\na;1\nb;2\nc;3\nd;4\ne;5\n"
	for file, want := range map[string]string{
		two + "Total;;3": "[4]",
		"at;by;k;v\nmon;x;a;1\ntue;y;b;2\nTotal;;2;3,00 €\nnote":  "[4]",
		two + "Subtotal;;3\nwed;c;4\nSubtotal;;4\nGrand Total;;7": "[4 6 7]",
		"at;k;v\nmon;a;1.200\ntue;b;0,5\n;Summe;1.200,5":          "[4]",
		"at;k;v\nmon;a;1.0625\ntue;b;2\nTOTAL:;;3.06":             "[4]",
		five + "Total;15": "[7]",
		five + ";15":      "[7]",
		"at;k;v\n" + strings.Repeat("mon;a;1\n", 5) + "合計;;5": "[7]",
		// These may be real.
		two + ";Total;4":                  "[4?]",
		two + ";;3":                       "[4?]",
		"k;v\na;1\nb;2\nTotal;3":          "[4?]",
		"k;v;note\na;1;\nb;2;x\nTotal;3;": "[4?]",
		five + "Total;15\nf;1":            "[7?]",
		"k;v\na;1\na Total;1\nb;2":        "[3?]",
		// These are real.
		two + "wed;Total;3":                                     "[]",
		two + "17;Total;3":                                      "[]",
		two + ";;3\nwed;c;4\n;;9":                               "[]",
		five + "f;15":                                           "[]",
		"k;v\na;0\nb;0\nc;0\nd;0\ne;5\n;5":                      "[]",
		"v;k;note\n1;a;x\n2;b;y\n3;c;":                          "[]",
		"k;note;v\na;x;5\nb;;5\nc;y;1":                          "[]",
		"at;k;v\nmon;Total;5\ntue;Total;5":                      "[]",
		"at;k;v\nmon;a;5\nmon;Total;5\nmon;b;10":                "[]",
		`{"at":1,"k":"a","v":1}` + "\n" + `{"k":"Total","v":1}`: "[]",
	} {
		if got := totalLines(t, file); got != want {
			t.Errorf("%q: got %s, want %s", file, got, want)
		}
	}
}

func TestSubtotalsWithAnyLabel(t *testing.T) {
	const file = "id;at;k;v\n11;mon;Kiln;7\n<Kiln>;7\n12;mon;Total;1\n13;tue;Total;2\n14;tue;Total;3\n<Total>;6\n" +
		"15;wed;Mill;4\n16;wed;Mill;4\n<Mill>;8\n17;thu;Yard;8\n<Yard>;8\n" +
		"18;fri;Zinc;1\n19;fri;Zinc;1\n20;fri;Zinc;1\n<Zinc>;3\n"
	labels := regexp.MustCompile(`<(\w+)>`)
	for _, label := range []string{";;$1 Total", ";;Total $1", "Subtotal;;$1", ";;$1 Ergebnis", ";;$1", ";;"} {
		file := labels.ReplaceAllString(file, label)
		for end, want := range map[string]string{"": "[3 7 10 12 16]", ";;Grand Total;32": "[3 7 10 12 16 17]"} {
			if got := totalLines(t, file+end); got != want {
				t.Errorf("%q: got %s, want %s", file+end, got, want)
			}
		}
	}
	const region = "11;a;1\n12;a;2\n;a Total;3\n13;b;4\n;b Total;4\n;North Total;7\n"
	for file, want := range map[string]string{
		region + region + ";Grand Total;14":                      "[4 6 7 10 12 13 14]",
		"11;a;1.4\n12;a;2\n;a Total;3\n13;b;4\n14;b;5\n;Total;9": "[4? 7]",
		"11;a;1\n;a Ergebnis;1\n12;b;2\n;b Ergebnis;2":           "[3? 5?]",
		// A real row without an id equals the one above it.
		region + "14;c;5\n;d;5\n15;e;1": "[4 6 7]",
	} {
		if got := totalLines(t, "id;k;v\n"+file); got != want {
			t.Errorf("%q: got %s, want %s", file, got, want)
		}
	}
}

// FuzzTotalRows checks that a row with two texts of its own is never left out or doubted.
func FuzzTotalRows(f *testing.F) {
	f.Add("1;2\nTotal;2\n;1e999;3")
	f.Fuzz(func(t *testing.T, rows string) {
		totalLines(t, "k;v\n"+rows)
		file := "at;by;k;v\n"
		for i, row := range strings.Split(rows, "\n") {
			file += fmt.Sprintf("day:%d;Total:%[1]d;%s\n", i, row)
		}
		if got := totalLines(t, file); got[0] == '[' && got != "[]" && !strings.ContainsAny(rows, "\r\"") {
			t.Errorf("%q: got the totals %s", file, got)
		}
	})
}
