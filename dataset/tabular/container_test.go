package tabular

import (
	"archive/zip"
	"compress/gzip"
	"fmt"
	"io"
	"strings"
	"testing"
)

// zipOf takes names and contents in turn.
func zipOf(files ...string) string {
	var out strings.Builder
	w := zip.NewWriter(&out)
	for i := 0; i < len(files); i += 2 {
		f, _ := w.Create(files[i])
		_, _ = io.WriteString(f, files[i+1])
	}
	w.Close()
	return out.String()
}

func gzipOf(content string) string {
	var out strings.Builder
	w := gzip.NewWriter(&out)
	_, _ = io.WriteString(w, content)
	w.Close()
	return out.String()
}

func withLine(r *Row, c *Column) string { return fmt.Sprint(r.Line, ":", r.Text(c)) }

func TestZIP(t *testing.T) {
	const a, b = "k,v\n1,a\n", `[{"k":1,"v":"b"}]`
	check(t, zipOf("d/", "", "README", "Hello", "d/a.csv", a, "__MACOSX/d/._a.csv", a), Options{}, asID, "a")
	check(t, zipOf("a.csv", a, "d/b.json", b), Options{}, asID, "!choose one with --member: a.csv, d/b.json")
	check(t, zipOf("a.csv", a, "d/b.json", b), Options{Member: "B.json"}, asID, "b")
	check(t, zipOf("a.csv", a), Options{Member: "c"}, asID, "!found: a.csv")
	check(t, zipOf("a.csv", a, "b.csv", a)[:100], Options{}, asID, "!truncated")
	check(t, zipOf("a.zip", zipOf("a.csv", a)), Options{}, asID, "!within another")
	check(t, zipOf("a.csv.gz", gzipOf(a)), Options{}, asID, "!extract it")
	check(t, zipOf("a.xlsx", workbookOf("", textRow("k", "v")+textRow("1", "x"))), Options{}, asID, "x")
	check(t, a, Options{Member: "a"}, asID, "!remove --member")
	check(t, a, Options{Sheet: "a"}, asID, "!remove --sheet")
}

func TestExpansionLimit(t *testing.T) {
	comment := "#" + strings.Repeat("x", 1<<19) + "\n"
	const copies = freeExpansion>>19 + 2
	check(t, gzipOf("k,v\n")+strings.Repeat(gzipOf(comment), copies), Options{}, asID, "!200 times")
	check(t, zipOf("a.csv", "k,v\n1,a\n", "b.csv", strings.Repeat(comment, copies)), Options{}, asID, "!200 times")
}

func TestJSONDocuments(t *testing.T) {
	const rows = `[{"k":1,"v":"a\"]}"},{"k":2,"x":NaN,"v":"b"}]`
	for file, want := range map[string]string{
		rows: `1:a"]}|2:b`, "\ufeff" + rows + "\n" + rows: `1:a"]}|2:b|3:a"]}|4:b`,
		"[\r\n {\r\n  \"k\": 1,\r\n  \"v\": 2\r\n },\r\n {\"k\": 1, \"v\": 3}\r\n]": "2:2|6:3",
		"{\n \"k\": 1,\n \"v\": 2\n}\n{\n \"k\": 1,\n \"v\": 3\n}":                  "1:2|5:3",
		`{"object":"list","data":` + rows + `,"has_more":false}`:                    `1:a"]}|2:b`,
		`{"data":[{"k":1,"v":1}]}` + "\n" + `{"data":[{"k":1,"v":2}]}`:              "1:1|2:2",
		`{"accounts":[{"id":1}],"result":{"booked":[{"k":1,"v":2}]}}`:               "1:2",
		`{"k":1,"v":2,"items":[{"k":3,"v":4}]}`:                                     "1:2",

		`{"a":` + rows + `,"b":` + rows + `}`:        "!--member: a, b",
		`{"k":1,"data":` + rows + `}`:                "!--member: data",
		`{"data":` + rows + "}\n" + `{"error":true}`: `!line 2 has no array "data"`,
		`{"data":[]}`:                         "!empty",
		rows[:len(rows)-1]:                    "!not closed",
		`[{"k":1,"v":1},2]`:                   "!line 2: not a JSON object",
		`[{"k":1,"v":1},{"k":}]`:              "!line 2: invalid JSON",
		`[{"k":` + strings.Repeat("[", 2<<20): "!longer than 1 MiB",
	} {
		check(t, file, Options{}, withLine, want)
	}
	check(t, `{"k":1,"data":`+rows+`}`, Options{Member: "data"}, asID, `a"]}|b`)
	long := strings.Repeat(`{"k":"`+strings.Repeat("x", 1<<18)+`","v":1},`, 5)
	check(t, "["+long+`{"k":1,"v":2}]`, Options{}, asID, "1|1|1|1|1|2")
}

// FuzzOpen checks that no file panics a reader, and that lines increase.
func FuzzOpen(f *testing.F) {
	for _, seed := range []string{
		`{"a":{"data":[{"k":1,"v":"\""},{}]},"b":1}`, "[\n{\"k\":1,\"v\":[1]}\n]", zipOf("a", "k,v\n1,2"),
		parquetOf(typedRows), textRow("k", "v") + `<row r="3"><c r="B3" s="1"><v>45000.5</v></c><c t="s"><v>0</v></c></row>`,
	} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, file string) {
		if strings.HasPrefix(file, "<") {
			file = workbookOf("", file)
		}
		table, err := Open(t.Context(), strings.NewReader(file), []Field{{Name: "v", Optional: true}}, Options{})
		if err != nil {
			return
		}
		line := 0
		for r, err := range table.Rows() {
			if err != nil || line > 1000 {
				return
			}
			if r.Line <= line {
				t.Errorf("line %d after %d", r.Line, line)
			}
			line = r.Line
		}
	})
}
