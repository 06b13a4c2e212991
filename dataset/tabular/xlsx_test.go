package tabular

import (
	"archive/zip"
	"fmt"
	"io/fs"
	"strings"
	"testing"
)

func textRow(cells ...string) string {
	row := "<row>"
	for _, cell := range cells {
		row += `<c t="inlineStr"><is><t>` + cell + "</t></is></c>"
	}
	return row + "</row>"
}

// workbookOf returns a workbook with the sheets S1, S2 and so on. A sheet whose rows start with a space is hidden.
func workbookOf(properties string, sheets ...string) string {
	var list, relations string
	files := []string{
		"xl/sharedStrings.xml", `<sst><si><t>007</t></si><si><r><t>a&amp;</t></r> <r><t>b_x000A_c</t></r>` +
			`<rPh><t>phonetic</t></rPh></si></sst>`,
		"xl/styles.xml", `<styleSheet><numFmts><numFmt numFmtId="164" formatCode="dd\.mm\.yyyy\ hh:mm"/>` +
			`<numFmt numFmtId="165" formatCode="[$¥-411]#,##0;[Red]\-0"/><numFmt numFmtId="166" formatCode="0000"/>` +
			`<numFmt numFmtId="167" formatCode="0.0&quot; days&quot;"/>` +
			`<numFmt numFmtId="168" formatCode="[mm]:ss"/><numFmt numFmtId="169" formatCode="hh:mm"/></numFmts>` +
			`<cellStyleXfs><xf numFmtId="14"/></cellStyleXfs><cellXfs><xf numFmtId="0"/><xf numFmtId="14"/>` +
			`<xf numFmtId="164"/><xf numFmtId="165"/><xf numFmtId="166"/><xf numFmtId="167"/>` +
			`<xf numFmtId="46"/><xf numFmtId="168"/><xf numFmtId="169"/><xf numFmtId="21"/></cellXfs></styleSheet>`,
	}
	for i, rows := range sheets {
		state := map[bool]string{true: "hidden", false: "visible"}[strings.HasPrefix(rows, " ")]
		list += fmt.Sprintf(`<sheet name="S%d" state=%q r:id="r%[1]d"/>`, i+1, state)
		relations += fmt.Sprintf(`<Relationship Id="r%d" Target="/xl/worksheets/%[1]d.xml"/>`, i+1)
		files = append(files, fmt.Sprintf("xl/worksheets/%d.xml", i+1), "<x:worksheet>"+rows+"</x:worksheet>")
	}
	return zipOf(append(files, workbookPart, "<workbook><workbookPr "+properties+"/>"+list+"</workbook>",
		"xl/_rels/workbook.xml.rels", "<Relationships>"+relations+"</Relationships>")...)
}

func cellSheet(cell string) string {
	return textRow("Report") + textRow("k", "", "v") + `<row r="4"/><row r="7"><c r="C7" ` + cell + "</c></row>"
}

func TestWorkbookCells(t *testing.T) {
	for cell, want := range map[string]string{
		`t="s"><v>0</v>`: "7:007", `t="s"><v>1</v>`: "7:a&b\nc", `t="s"><v>2</v>`: "!lacks the shared string",
		`><f>A1+1</f><v>57.159999999999997</v>`: "7:57.16", `t="str"><f>A1</f><v>x</v>`: "7:x", `><v>1E-3</v>`: "7:0.001",
		`t="b"><v>1</v>`: "7:true", `t="e"><v>#REF!</v>`: "7:#REF!", `><v>9007199254740993</v>`: "7:9007199254740993",
		`s="1"><v>45063</v>`: "7:2023-05-17", `s="2"><v>45063.604166666664</v>`: "7:2023-05-17 14:30:00",
		`s="2"><v>0.5</v>`: "7:12:00:00", `s="3"><v>1500</v>`: "7:1500 ¥", `s="4"><v>123</v>`: "7:0123",
		`s="5"><v>2</v>`: "7:2", `><v>` + strings.Repeat("1", 3<<20) + `</v>`: "!longer than 1 MiB",
		`/><c r="XFE7">`: "!more than 16,384 columns", `><v>1</v><`: "!truncated",
	} {
		check(t, workbookOf("", cellSheet(cell)), Options{}, withLine, want)
	}
	check(t, workbookOf(`date1904="1"`, cellSheet(`s="1"><v>43601</v>`)), Options{}, asTime, "2023-05-17 00:00:00")
	check(t, workbookOf(`date1904="1"`, cellSheet(`><v>43601.375</v>`)), Options{}, asTime, "2023-05-17 09:00:00")
	check(t, workbookOf("", cellSheet(`><v>4111111111111110</v>`)), Options{}, func(r *Row, c *Column) string {
		return r.ID(c, 32)
	}, "!rounded")
	check(t, workbookOf("", cellSheet(`><v>1.234</v>`)), Options{Decimal: "comma"}, asAmount, "1.234")
}

func TestCellWithValueAndInlineText(t *testing.T) {
	for cell, want := range map[string]string{
		`t="inlineStr"><v>bob</v><is><t>bob</t></is>`: "bob", `t="inlineStr"><is><t>bob</t></is><v>0</v>`: "bob",
		`t="inlineStr"><v>bob</v>`: "bob", `t="str"><is><t>bob</t></is>`: "bob", `><v>12</v><is><t>12</t></is>`: "12",
		`t="s"><v>0</v><is><t>007</t></is>`: "007", `t="inlineStr"><v>ab</v><is><r><t>a</t></r><r><t>b</t></r></is>`: "ab",
	} {
		check(t, workbookOf("", cellSheet(cell)), Options{}, asID, want)
	}
}

func TestWorkbookDurations(t *testing.T) {
	for cell, want := range map[string]string{
		`s="6"><v>1.5</v>`: "36:00:00", `s="6"><v>2</v>`: "48:00:00", `s="6"><v>0.0625</v>`: "01:30:00",
		`s="6"><v>-0.0625</v>`: "-01:30:00", `s="7"><v>400.00001736111</v>`: "9600:00:01.5",
		`s="8"><v>1.25</v>`: "30:00:00", `s="9"><v>1.25</v>`: "30:00:00", `s="9"><v>0.25</v>`: "06:00:00",
	} {
		for _, properties := range []string{"", `date1904="1"`} {
			check(t, workbookOf(properties, cellSheet(cell)), Options{}, asID, want)
		}
	}
	check(t, workbookOf("", cellSheet(`s="8"><v>45063.5</v>`)), Options{}, asTime, "2023-05-17 12:00:00")
}

func TestElapsedFormats(t *testing.T) {
	for code, want := range map[string]string{
		`[h]`: "36:00:00", `[MM]`: "36:00:00", `[s].00`: "36:00:00", `[Red][h]" hours"`: "36:00:00",
		`0.0" [h]"`: "1.5", `[Magenta]0.0`: "1.5",
	} {
		if got, _ := parseFormat(code).format("1.5", false); got != want {
			t.Errorf("%s: got %s, want %s", code, got, want)
		}
	}
}

func TestSpellingsOfPartNames(t *testing.T) {
	book := workbookOf("", cellSheet(`t="s"><v>0</v>`))
	archive, _ := zip.NewReader(strings.NewReader(book), int64(len(book)))
	backslashes := strings.NewReplacer("/", `\`).Replace
	for _, respell := range []func(string) string{backslashes, strings.ToUpper, func(s string) string { return "/" + s }} {
		var files []string
		for _, f := range archive.File {
			content, _ := fs.ReadFile(archive, f.Name)
			files = append(files, respell(f.Name), strings.Replace(string(content), "/xl/worksheets/", `Worksheets\`, 1))
		}
		check(t, zipOf(files...), Options{}, asID, "007")
	}
	const a, b = "k,v\n1,a\n", "k,v\n1,b\n"
	check(t, zipOf(`d\a.csv`, a, `__MACOSX\d\._a.csv`, b), Options{}, asID, "a")
	for _, member := range []string{"b.csv", "d/b.csv", `d\b.csv`} {
		check(t, zipOf(`d\a.csv`, a, `d\b.csv`, b), Options{Member: member}, asID, "b")
	}
}

func TestSheetOfNotesIsSkipped(t *testing.T) {
	notes, glossary := textRow("Made by finance")+textRow("In euros"), textRow("Column", "Meaning")+textRow("v", "Value")
	data, wider := textRow("k", "v")+textRow("1", "a"), textRow("k", "v", "w")+textRow("1", "a", "b")
	long := wider + strings.Repeat(textRow("2", "c", "d"), minTableRows)
	optional := []Field{{Name: "k", Optional: true}, {Name: "v", Optional: true}, {Name: "w", Optional: true}}
	for _, c := range []struct {
		fields []Field
		sheets []string
		want   string
	}{
		{optional, []string{notes, glossary, data, notes}, "S3"},
		{optional, []string{data, notes, wider}, "--sheet: S1, S3"},
		{nil, []string{notes, data, notes}, "S2"},
		{nil, []string{notes, data, wider}, "--sheet: S2, S3"},
		{nil, []string{glossary, long}, "S2"},
		{nil, []string{glossary, long, wider}, "--sheet: S1, S2, S3"},
	} {
		table, err := Open(t.Context(), strings.NewReader(workbookOf("", c.sheets...)), c.fields, Options{})
		if err == nil && table.Part != c.want || err != nil && !strings.HasSuffix(err.Error(), " with "+c.want) {
			t.Errorf("got %+v, %v; want %s", table, err, c.want)
		}
	}
}

func TestSheetChoice(t *testing.T) {
	a, b := textRow("k", "v")+textRow("1", "a"), textRow("v", "k")+textRow("b", "1")
	check(t, workbookOf("", "", textRow("Notes"), a, " "+b), Options{}, asID, "a")
	check(t, workbookOf("", a, " "+b), Options{Sheet: "s2"}, asID, "b")
	check(t, workbookOf("", a, b), Options{}, asID, "!choose one with --sheet: S1, S2")
	check(t, workbookOf("", a, b), Options{Sheet: "S3"}, asID, "!found: S1, S2")
	check(t, workbookOf("", "", textRow("k")), Options{}, asID, `!"S2": no column for v`)
}
