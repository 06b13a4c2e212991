package starter

import (
	"archive/zip"
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/parquet-go/parquet-go"

	"github.com/granary-dev/granary/grains/app/spec"
)

func TestTypesTakeWhatTheSampleLacks(t *testing.T) {
	for _, c := range []struct{ name, values, want string }{
		{"shipping", "5.00 9.00", typeDouble},
		{"shipping", "5 9", typeDouble},
		{"Versand", "5 9", typeDouble},
		{"discount", "0.00", typeDouble},
		{"Tax", "123 456 788", typeDouble},
		{"Porto", "123.00 456.00 788.00", typeDouble},
		{"quantity", "1", typeDouble},
		{"retries", "0 1", typeDouble},
		{"items_returned", "0 1", typeDouble},
		{"AVS", "Y N", typeString},
		{"gender", "F", typeString},
		{"nation", "NO", typeString},
		{"is_gift", "0", typeBool},
		{"has_discount", "0.0 1.0", typeBool},
		{"email_verified", "0 1", typeBool},
		{"gift", "Y N", typeBool},
		{"gift", "false", typeBool},
		{"shipping_zip", "10115 20095", typeString},
		{"nonce", "9007199254740993 9007199254740995", typeInt},
	} {
		values := strings.Fields(c.values)
		_, parsed := draft(t, rows("user,total,"+c.name, 60, func(i int) string {
			return fmt.Sprintf("u%d,%d.5,%s", i%7, i, values[i%len(values)])
		}), Choices{})
		if got := spec.TypeName(parsed.Events[0].Fields[2].Type); got != c.want {
			t.Errorf("%s with %s: got %s, want %s", c.name, c.values, got, c.want)
		}
	}
}

// workbook returns an Excel file with a row for each list of words.
func workbook(t *testing.T, lines ...string) string {
	t.Helper()
	sheet := ""
	for _, line := range lines {
		sheet += "<row>"
		for _, cell := range strings.Fields(line) {
			if cell[0] <= '9' {
				sheet += "<c><v>" + cell + "</v></c>"
			} else {
				sheet += `<c t="str"><v>` + cell + "</v></c>"
			}
		}
		sheet += "</row>"
	}
	var file strings.Builder
	w := zip.NewWriter(&file)
	err := w.AddFS(fstest.MapFS{
		"xl/workbook.xml":            {Data: []byte(`<workbook><sheet name="S" r:id="r"/></workbook>`)},
		"xl/_rels/workbook.xml.rels": {Data: []byte(`<Relationships><Relationship Id="r" Target="s.xml"/></Relationships>`)},
		"xl/s.xml":                   {Data: []byte("<worksheet>" + sheet + "</worksheet>")},
	})
	err = errors.Join(err, w.Close())
	if err != nil {
		t.Fatal(err)
	}
	return file.String()
}

func TestLiveOrderDiffersFromTheSample(t *testing.T) {
	type order struct {
		Quantity int64   `parquet:"quantity"`
		Shipping float64 `parquet:"shipping"`
		Total    float64 `parquet:"total"`
		User     string  `parquet:"user"`
	}
	var table bytes.Buffer
	err := parquet.Write(&table, []order{{1, 5, 20, "ann"}, {1, 9, 30, "ann"}})
	if err != nil {
		t.Fatal(err)
	}
	for format, file := range map[string]string{
		"CSV": "quantity,shipping,total,user\n1,5.00,20.00,ann\n1,9.00,30.00,ann\n",
		"JSON": `{"quantity":1,"shipping":5,"total":20,"user":"ann"}` + "\n" +
			`{"quantity":1,"shipping":9,"total":30,"user":"ann"}`,
		"Parquet": table.String(),
		"Excel":   workbook(t, "quantity shipping total user", "1 5 20 ann", "1 9 30 ann"),
	} {
		t.Run(format, func(t *testing.T) {
			d, _ := draft(t, file, Choices{})
			checkLive(t, d, `{"user":"bo","total":7.5,"shipping":4.95,"quantity":2}`, "[2 4.95 7.5 bo]")
		})
	}
}

func TestChosenTypeIsNotWidened(t *testing.T) {
	choices := Choices{Types: map[string]string{"pieces": typeInt}}
	_, parsed := draft(t, "user,total,pieces\nann,2.5,1\nann,3.5,2\n", choices)
	if got := spec.TypeName(parsed.Events[0].Fields[2].Type); got != typeInt {
		t.Errorf("got %s", got)
	}
}

func TestCatalogNumbersAreNoFlags(t *testing.T) {
	source := recommend(t, "time,user,product\n"+visits("u", 2, "ab", 1), "id,discount\na,0\nb,0\n")
	if !strings.Contains(source, "discount: double") {
		t.Error(source)
	}
}
