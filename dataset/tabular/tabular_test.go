package tabular

import (
	"bytes"
	"compress/gzip"
	"encoding/csv"
	"math/big"
	"strings"
	"testing"
	"time"
	_ "time/tzdata"

	"golang.org/x/text/encoding/unicode"
)

type parser func(*Row, *Column) string

func asID(r *Row, c *Column) string   { return r.ID(c, 16) }
func asTime(r *Row, c *Column) string { return r.Time(c).Format("2006-01-02 15:04:05.999999") }

func asAmount(r *Row, c *Column) string {
	a := r.Amount(c, func(symbol string) int {
		return map[string]int{"": 2, "€": 2, "EUR": 2, "$": 2, "JPY": 0, "KWD": 3}[symbol]
	})
	return a.Value + a.Currency + []string{"", " debit", " credit"}[a.Side]
}

// check reads the field v. It wants its values joined by "|", or after "!" a part of the first error.
func check(t *testing.T, file string, o Options, parse parser, want string) {
	t.Helper()
	var values []string
	table, err := Open(t.Context(), strings.NewReader(file), []Field{{Name: "k"}, {Name: "v", Time: true}}, o)
	if err == nil {
		var r *Row
		for r, err = range table.Rows() {
			if err != nil {
				break
			}
			if values = append(values, parse(r, table.Columns[1])); r.Err != nil {
				err = r.Err
				break
			}
		}
	}
	got := strings.Join(values, "|")
	if err == nil && got != want || err != nil && (want[0] != '!' || !strings.Contains(err.Error(), want[1:])) {
		t.Errorf("%.80q: got %q, %v; want %q", file, got, err, want)
	}
}

func column(values string) string { return "k;v\n1;" + strings.ReplaceAll(values, "|", "\n1;") }

func TestLayouts(t *testing.T) {
	const plain = "k,v\n1,007\n2,é\n"
	var zipped bytes.Buffer
	z := gzip.NewWriter(&zipped)
	_, _ = z.Write([]byte(plain))
	z.Close()
	little, _ := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(plain)
	big, _ := unicode.UTF16(unicode.BigEndian, unicode.UseBOM).NewEncoder().String(plain)
	for _, file := range []string{
		plain, zipped.String(), little, big, "\ufeff" + plain, "V\tx\tK\r007\t\t1\ré\t\t2",
		"sep=;\r\nReport, May\r\n\r\nk;v\r\n1;=\"007\"\r\n;\r\nk;v\r\n2; \"é\" \r\n",
		" k | v\n---+---\n 1 | 007\n 2 | é\n(2 rows)\n", "k,v\n1,007,\n2,é,\n",
		"k,v\n\"a,\n\"\"b\",007\n5\" nail,é\n",
		"+---+\n| k | v |\n| 1 | 007 |\n| 2 | é |\n+---+\n2 rows in set (0.00 sec)", plain + "\n2 rows selected.",
		"```csv\n" + plain + "```", "```jsonl\n" + `{"k":1,"v":"007"}` + "\n" + `{"k":2,"v":"é"}` + "\n```",
		plain + "(2 rows affected)\n\nCompletion time: 2023-05-17T14:30:00",
		`{"v":"007","x":NaN}` + "\n\n" + `{"k":2,"v":"\u00e9"}`,
	} {
		check(t, file, Options{}, asID, "007|é")
	}
	for file, want := range map[string]string{
		"": "empty", "PK\x03\x04": "truncated", zipped.String()[:zipped.Len()-4]: "truncated",
		"k,w\n": "found: k, w; wanted: k, v", "k,v,v\n": "several columns", "1,2\n": "--columns",
		"k,v\n1,12,50\n": "line 2: the header has 2", "k,v,x\n1,2\n": "line 2: the header has 3",
		plain + "k,v,x\n1,2,3\n": "line 4", "k,v\n1,\"a\n2,b\n": "line 2: a quote", "k,v\n1,\xe9": "--encoding",
		"ELF\x00": "not CSV", plain + "Total,\n": "total row", strings.Repeat("x", maxRowBytes+1): "longer than",
	} {
		check(t, file, Options{}, asID, "!"+want)
	}
	check(t, little[2:], Options{}, asID, "!--encoding utf-16le")
	check(t, big[2:], Options{}, asID, "!or utf-16be")
	check(t, big[2:], Options{Encoding: "utf-16be"}, asID, "007|é")
	check(t, little[2:], Options{Encoding: "utf-16le"}, asID, "007|é")
	check(t, "k,v\n1,\x81\x7f", Options{Encoding: "shift_jis"}, asID, "!invalid bytes")
	check(t, little+"3\x00,\x00\x3d\xd8", Options{}, asID, "!invalid bytes")
	check(t, `{"k":1,"v":"\ufffd"}`+"\n"+`{"k":1,"v":"\udce9"}`, Options{}, asID, "!line 2")
	check(t, "k;v;W\xe4hrung\n1;a;EUR", Options{}, asID, "!--encoding")
	check(t, "{\"k\":1,\"v\":2,\"W\xe4hrung\":3}", Options{}, asID, "!--encoding")
	check(t, `{ "k" : 1, "v" : "a", "\u0076" : "b" }`, Options{}, asID, "b")
	check(t, "k;H\xe4ndler\n1;a", Options{Map: map[string]string{"v": "Händler"}}, asID, "!--encoding")
	check(t, "1;\xe9", Options{Encoding: "latin1", Columns: []string{"k", "v"}}, asID, "é")
	check(t, `{"k":1,"a":{"b":9007199254740993}}`, Options{Map: map[string]string{"v": "a.b"}}, asID, "9007199254740993")
}

func TestBackslashQuotes(t *testing.T) {
	const file = "k,v\n" + `1,"say \"a\""` + "\n" + `2,"5\", \"b"` + "\n" + `3,"C:\\"` + "\n" + `4,"c""d"`
	check(t, file, Options{}, (*Row).Text, "!pass --escape backslash")
	check(t, file, Options{Escape: "backslash"}, (*Row).Text, `say "a"|5", "b|C:\\|c"d`)
	check(t, "k,v\n"+`1,"C:\"`, Options{}, (*Row).Text, `C:\`)
}

func TestAlignedColumns(t *testing.T) {
	const rows = "  1   007 \r\n\r\n 22  \"a  b\"\r\n"
	columns := []string{"k", "v"}
	check(t, "  k   v\r\n"+rows, Options{}, asID, "!pass --delimiter spaces")
	check(t, rows+"3 c", Options{Columns: columns}, asID, "!pass --delimiter spaces")
	check(t, "  k   v\r\n"+rows, Options{Delimiter: Spaces}, asID, "007|a  b")
	check(t, rows, Options{Delimiter: Spaces, Columns: columns}, asID, "007|a  b")
	check(t, "k v\n1 a b", Options{Delimiter: Spaces}, asID, "!line 2: the header has 2 columns")
	named := Options{Map: map[string]string{"v": "Full name"}, Set: map[string]string{"k": "1"}}
	check(t, "Full name\nAda King", named, asID, "Ada King")
}

func TestAlignedCellsWithSpaces(t *testing.T) {
	const (
		wide  = "Row no  k  v\n1       a  Ada King\n2       b  Kiln, Inc\n3       c  Mill\n"
		ruled = "Row no v        k\n------ -------- --\n     1 Zoë King a\n       A  B     b\n     3 Mill\n"
	)
	for file, want := range map[string]string{
		wide:                              "Ada King|Kiln, Inc|Mill",
		wide + "4          Ada King\n":    "!line 5: the header has 3 columns and this row has 2; spaces do not show",
		ruled + "\n(3 rows affected)\n":   "Zoë King|A  B|Mill",
		ruled + "     4 Ada Lovelace d\n": "!line 6: the cells do not line up",
		"v k\n- ---\nann 1\nbob 2\n":      "ann|bob",
		"note k v\na    1 x\nb    2 y\n":  "x|y",
	} {
		check(t, file, Options{Delimiter: Spaces}, asID, want)
	}
	check(t, wide, Options{}, asID, "!pass --delimiter spaces")
}

func FuzzAligned(f *testing.F) {
	f.Add("k v\n- --\né a\n\xff  \"b")
	f.Fuzz(func(t *testing.T, file string) {
		table, err := Open(t.Context(), strings.NewReader(file), nil, Options{Delimiter: Spaces})
		if err == nil {
			table.hasRows(len(file))
		}
	})
}

func TestLineBreaksInCells(t *testing.T) {
	check(t, "k,v\r\n1,\"a\r\nb\"\r\n2,\"c\nd\re\"\r\n", Options{}, (*Row).Text, "a\r\nb|c\nd\re")
}

func TestStrayQuotesDoNotJoinRows(t *testing.T) {
	for _, file := range []string{
		"k,v\n1,\"nail\n2,pipe 5\"\n", "k, v\n1, \"nail\n2, pipe 5\"\n", "k;v;w\r\na;\"x;b\r\n\r\nc;y;d\r\ne;z\";f\r\n",
		"k,v,w\n\"1,5\",\"x,b\n2,y,c\"\n", "k,v,w,x\na,\",b,c\nd,\",e,f\n",
		"k,v,w\na,\"big,1\nSubtotal,1\nb,32\",2\n", "k,v,w\na,\"big,1\nb,red, blue,2\nc,32\",3\n",
	} {
		check(t, file, Options{}, (*Row).Text, "!line 2: a quote is closed only in line")
	}
	for _, cell := range []string{"Main St\nSpringfield,IL", "Buy\n1, 2\n3, 4\n5, 6", "1,2\n3,4", "a\nb\nc\nd"} {
		check(t, "k,v\n1,\""+cell+"\"\n", Options{}, (*Row).Text, cell)
	}
}

func TestColumnLimit(t *testing.T) {
	header := "k,v" + strings.Repeat(",c", maxColumns-2)
	check(t, header+"\n1,x"+strings.Repeat(",", maxColumns-2), Options{}, asID, "x")
	check(t, header+",c\n1,x", Options{}, asID, "!line 1 has more than 16,384 columns")
	check(t, "k,v\n1,x"+strings.Repeat(",", maxColumns), Options{}, asID, "!line 2: more than 16,384 columns")
}

func TestIDs(t *testing.T) {
	for values, want := range map[string]string{
		"11.0|12.0": "11|12", "1.0|1.1": "1.0|1.1", "12e45": "12e45", "4.11111E+15": "!rounded", "NULL": "!missing",
		"#REF!": "!spreadsheet", "a\x1bb": "!control",
	} {
		check(t, column(values), Options{}, asID, want)
	}
	check(t, column("NA"), Options{Null: []string{}}, asID, "NA")
}

func TestAmounts(t *testing.T) {
	for values, want := range map[string]string{
		"1,234.5|1.234,5|1\u00a0234,5|1'234.5": "1234.5|1234.5|1234.5|1234.5", "1,23,456.00": "123456.00",
		"($5.00)|5-|−5|-€5|EUR 5": "-5.00$|-5|-5|-5€|5EUR", "1.200|3,5": "1200|3.5", "1.200|3.5": "1.200|3.5",
		"1.200": "!--decimal", "1,200|3.5|3,5": "!--decimal", "0,125": "0.125", "1.5E+3": "1.5E+3",
		" $-   |- €": "0$|0€", "12.50 DR|20Cr.|CR $3": "12.50 debit|20 credit|3$ credit", "5 IDR|SCR 5": "5IDR|5SCR",
		"1,500 JPY|1.500 JPY": "1500JPY|1500JPY", "500.000 JPY": "!--decimal", "1,250 KWD": "!suggests comma",
	} {
		check(t, column(values), Options{}, asAmount, want)
	}
	for _, bad := range []string{"1,2,3", "1 2", "5k", "5%", "5 CR DR", "-", "--5", "12,-", "0x10", "NaN", "1-2"} {
		check(t, column(bad), Options{}, asAmount, "!not a number")
	}
	check(t, "k,v\n1,1.250 KWD", Options{}, asAmount, "1.250KWD")
	check(t, `{"k":1,"v":{"a":1}}`, Options{}, asAmount, "!--map v=v.NAME")
	check(t, column("1.200"), Options{Decimal: "comma"}, asAmount, "1200")
	check(t, column("1.25"), Options{Decimal: "comma"}, asAmount, "!decimal comma")
	check(t, `{"k":1,"v":1.200}`, Options{}, asAmount, "1.200")
}

func TestTimes(t *testing.T) {
	const want = "2023-05-17 14:30:00"
	for _, text := range []string{
		want, "2023-05-17T14:30", "2023-05-17 16:30:00+02", "2023-05-17 11:00:00.000 -0330", "2023/5/17 14:30 UTC",
		"5/17/23 2:30\u202fPM", "17-MAY-23 14:30", "May 17th, 2023 at 2:30 p.m.", "20230517T143000Z",
		"Wed, 17 May 2023 14:30:00 GMT", "Wed May 17 14:30:00 UTC 2023", "17/May/2023:14:30:00 +0000", "202305171430",
		"17-MAY-23 02.30.00.000000 PM", "17.5.2023 14.30", "2023-05-17-14.30.00.000000", "Wednesday 17.05.2023 14:30",
		"2023-05-17 16:30:00.000 Europe/Paris", "２０２３／５／１７　１４：３０",
		"1684333800", "1684333800.0", "1684333800000", "1684333800000000000",
	} {
		check(t, column(text), Options{}, asTime, want)
	}
	for values, want := range map[string]string{
		"1/2/2023 12:00 AM|13/2/2023": "2023-02-01 00:00:00|2023-02-13 00:00:00", "1.2.2023": "2023-02-01 00:00:00",
		"1/2/2023|2/13/2023": "2023-01-02 00:00:00|2023-02-13 00:00:00", "1/2/2023|5 May 2023": "!--date-order",
		"1/2/2023|13/2/2023|2/13/2023": "!--date-order", "23-05-17": "!--date-order", "45063": "!--time-unit",
		"02/05/23|17/05/23": "2023-05-02 00:00:00|2023-05-17 00:00:00", "23/05/02|23/05/17": "!--date-order",
		"22/05/01|23/05/01": "!--date-order",
		"2023-02-30":        "!not a date", "2023-05-17 25:00": "!not a date", want + " CST": "!--timezone",
	} {
		check(t, column(values), Options{}, asTime, want)
	}
	check(t, "k,Time,Date\n1,14:30,2023-05-17", Options{}, asTime, want)
	check(t, column("23-05-17 14:30"), Options{DateOrder: "ymd"}, asTime, want)
	check(t, column("45063,6041666667"), Options{TimeUnit: "excel"}, asTime, want)
	check(t, "k,Date,Time,TimeZone\n1,2023-05-17,16:30,+02:00", Options{}, asTime, want)
	check(t, "k,Date,Time,TimeZone\n1,2023-05-17,07:30,PDT", Options{}, asTime, want)
	check(t, column("230517143000"), Options{}, asTime, "!--time-unit ms or yymmdd")
	check(t, column("230517143000"), Options{TimeUnit: "yymmdd"}, asTime, want)
	check(t, column("900101000000|964982703000"), Options{}, asTime, "1998-07-10 20:03:20|2000-07-30 18:45:03")
	check(t, "key,seq,k,time,event_time\na,1,1,2024-01-01,"+want, Options{}, asTime, want)
	check(t, "k,Date\n1,45063.6041666667", Options{Map: map[string]string{"v": "Date"}}, asTime, want)
	paris, _ := time.LoadLocation("Europe/Paris")
	for text, want := range map[string]string{
		"2023-05-17 16:30:00": want, "2023-03-26 02:30": "!does not exist",
		"2023-10-29 02:30": "2023-10-29 00:30:00", "2023-10-29 02:30 CET": "2023-10-29 01:30:00",
	} {
		check(t, column(text), Options{Location: paris}, asTime, want)
	}
}

// FuzzCell checks that no cell panics a parser, and that accepted numbers are in Go syntax.
func FuzzCell(f *testing.F) {
	for _, seed := range []string{"(1.234,5 €)", "1e-3", "Wed, 17 May 23 2:30:00.5 PM +02", "20230517T1430Z", "45063.6"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		for _, unit := range []string{"", "excel", "yymmdd"} {
			o := Options{Decimal: "comma", DateOrder: "dmy", TimeUnit: unit, Location: time.FixedZone("X", 3600)}
			table := &Table{Header: []string{text}, options: o, zones: map[string]*time.Location{}}
			table.read = func(func(*Row) bool) error { return nil }
			r, c := &Row{Cells: []string{text}, table: table}, table.column(0)
			if _, ok := new(big.Rat).SetString(r.Number(c)); !ok {
				t.Errorf("%q became %q", text, r.Number(c))
			}
			r.Time(c)
		}
	})
}

// FuzzSplit checks that the splitter reads what encoding/csv writes.
func FuzzSplit(f *testing.F) {
	f.Add(`a"b`, " c,\nd")
	f.Fuzz(func(t *testing.T, a, b string) {
		var file strings.Builder
		_ = csv.NewWriter(&file).WriteAll([][]string{{a, b}})
		rest := file.String()
		s := splitter{delimiter: ",", more: func() (line string, ok bool) {
			line, rest, ok = strings.Cut(rest, "\n")
			return "\n" + line, ok
		}}
		line, _ := s.more()
		got, err := s.split(nil, line[1:])
		if err != nil || len(got) != 2 || got[0] != strings.TrimSpace(a) || got[1] != strings.TrimSpace(b) {
			t.Errorf("%q: got %q, %v", file.String(), got, err)
		}
	})
}
