package tabular

import (
	"cmp"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/granary-dev/granary/internal/lazyregexp"
)

const (
	workbookPart = "xl/workbook.xml"
	// maxSharedBytes limits the strings that all sheets share, which are kept in memory.
	maxSharedBytes = 256 << 20
	// maxDefinitions limits sheets, relationships and styles. Excel allows 65,490 styles.
	maxDefinitions = 1 << 17
	// maxSheetRows is 16 times Excel's limit.
	maxSheetRows = 1 << 24
)

var (
	errLongRow  = errors.New("a row or cell is longer than 1 MiB")
	escapedChar = lazyregexp.MustCompile(`_x[0-9A-Fa-f]{4}_`)
)

// workbook reads the cell values of an xlsx file (ECMA-376) as a stream. excelize streams either rounded text or
// values without their type and format, so that a date is a number. Asking it for a cell's format loads the whole
// sheet, at about 600 bytes per cell.
type workbook struct {
	table *Table
	files map[string]source // by partKey
	// shared holds all shared strings, which end at the offsets in ends.
	shared   []byte
	ends     []uint32
	styles   []cellStyle
	from1904 bool
}

// partKey makes the spellings of a part's name equal. Names ignore case, and some writers start them with a slash.
func partKey(name string) string { return strings.ToLower(strings.TrimPrefix(path.Clean(name), "/")) }

func (t Table) openWorkbook(files map[string]source) (*Table, error) {
	b := &workbook{table: &t, files: files}
	targets, byType := map[string]string{}, map[string]string{}
	err := b.definitions("xl/_rels/workbook.xml.rels", func(e xml.StartElement) {
		target := withSlashes(attribute(e, "Target"))
		if !path.IsAbs(target) {
			target = path.Join("xl", target)
		}
		target = partKey(target)
		targets[attribute(e, "Id")], byType[path.Base(attribute(e, "Type"))] = target, target
	}, "Relationship")
	sheets := map[string]string{}
	var names []string
	err = cmp.Or(err, b.definitions(workbookPart, func(e xml.StartElement) {
		if name := attribute(e, "name"); e.Name.Local == "workbookPr" {
			b.from1904 = b.from1904 || slices.Contains([]string{"1", "true"}, attribute(e, "date1904"))
		} else if !strings.HasSuffix(strings.ToLower(attribute(e, "state")), "hidden") || t.options.Sheet != "" {
			names, sheets[name] = append(names, name), targets[attribute(e, "id")]
		}
	}, "workbookPr", "sheet"))
	if name := cmp.Or(byType["styles"], "xl/styles.xml"); err == nil && files[name] != nil {
		err = b.readStyles(name)
	}
	if name := cmp.Or(byType["sharedStrings"], "xl/sharedstrings.xml"); err == nil && files[name] != nil {
		err = b.readShared(name)
	}
	if err != nil {
		return nil, err
	}
	wanted := t.options.Sheet
	t.options.Sheet = ""
	return t.choose("--sheet", wanted, names, func(t Table, name string) (*Table, error) {
		return t.openSheet(b, sheets[name])
	})
}

func attribute(e xml.StartElement, name string) string {
	for _, a := range e.Attr {
		if a.Name.Local == name {
			return a.Value
		}
	}
	return ""
}

// cellText has the text of the values (v) and strings (t) since the latest cell (c) or shared string (si) began.
type cellText struct{ value, inline []byte }

// of picks the text that a cell's type names, because some writers give both.
func (c cellText) of(kind string) []byte {
	if len(c.value) == 0 || kind == "inlineStr" && len(c.inline) > 0 {
		return c.inline
	}
	return c.value
}

// scan visits the start and end tags of a part. A visitor may return errStopped.
func (b *workbook) scan(
	name string, start func(xml.StartElement) error, end func(tag string, text cellText) error,
) error {
	if b.files[name] == nil {
		return unreadable(0, fmt.Errorf("the workbook lacks its part %.64q", name))
	}
	content, err := b.files[name]()
	if err != nil {
		return err
	}
	in := &io.LimitedReader{R: cancelable{b.table.ctx, content}}
	decoder := xml.NewDecoder(in)
	var text cellText
	tag, phonetic, depth := "", false, 0
	for err == nil {
		in.N = 2 * maxRowBytes // the decoder buffers a whole token
		token, readErr := decoder.RawToken()
		switch token := token.(type) {
		case xml.StartElement:
			tag = token.Name.Local
			if tag == "c" || tag == "si" {
				text = cellText{text.value[:0], text.inline[:0]}
			}
			phonetic, depth = phonetic || tag == "rPh", depth+1
			err = start(token)
		case xml.EndElement:
			tag, phonetic, depth = "", phonetic && token.Name.Local != "rPh", depth-1
			err = end(token.Name.Local, text)
		case xml.CharData:
			if tag == "v" {
				text.value = append(text.value, token...)
			} else if tag == "t" && !phonetic {
				text.inline = append(text.inline, token...)
			}
		}
		switch {
		case in.N == 0 || max(len(text.value), len(text.inline)) > maxRowBytes:
			return errLongRow
		case errors.Is(readErr, io.EOF) && depth == 0:
			return nil
		case readErr != nil:
			return unreadable(0, fmt.Errorf("%.64q: %w", name, readErr))
		}
	}
	if errors.Is(err, errStopped) {
		return nil
	}
	return err
}

// definitions visits the elements of a part that have one of the tags.
func (b *workbook) definitions(name string, visit func(xml.StartElement), tags ...string) error {
	n := 0
	return b.scan(name, func(e xml.StartElement) error {
		if !slices.Contains(tags, e.Name.Local) {
			return nil
		}
		if n++; n > maxDefinitions {
			return errors.New("the workbook has too many sheets or styles; save the sheet as CSV")
		}
		visit(e)
		return nil
	}, func(string, cellText) error { return nil })
}

func (b *workbook) readShared(name string) error {
	return b.scan(name, func(xml.StartElement) error { return nil }, func(tag string, item cellText) error {
		if tag != "si" {
			return nil
		}
		text := item.of("inlineStr")
		if len(b.shared)+len(text)+4*len(b.ends) > maxSharedBytes {
			return errors.New("the workbook has more than 256 MiB of distinct text; save the sheet as CSV")
		}
		b.shared = append(b.shared, text...)
		b.ends = append(b.ends, uint32(len(b.shared)))
		return nil
	})
}

// value returns the content of a cell, given its attributes t and s.
func (b *workbook) value(kind, style string, raw []byte) (text string, typed bool, err error) {
	switch text = string(raw); kind {
	case "", "n":
		var s cellStyle
		if i := atoi(style); i >= 0 && i < len(b.styles) {
			s = b.styles[i]
		}
		text, typed = s.format(strings.TrimSpace(text), b.from1904)
		return text, typed, nil
	case "b":
		return strconv.FormatBool(text == "1" || text == "true"), true, nil
	case "s":
		i, err := strconv.Atoi(strings.TrimSpace(text))
		if err != nil || i < 0 || i >= len(b.ends) {
			return "", false, unreadable(0, fmt.Errorf("the workbook lacks the shared string %.20q", text))
		}
		var start uint32
		if i > 0 {
			start = b.ends[i-1]
		}
		text = string(b.shared[start:b.ends[i]])
	}
	if strings.Contains(text, "_x") {
		text = escapedChar.ReplaceAllStringFunc(text, func(escape string) string {
			code, _ := strconv.ParseUint(escape[2:6], 16, 16)
			return string(rune(code))
		})
	}
	return strings.TrimSpace(text), false, nil
}

// columnIndex converts a reference such as AB12 to 27. It returns -1 if there is none.
func columnIndex(reference string) int {
	n := 0
	for _, letter := range strings.ToUpper(reference) {
		if letter < 'A' || letter > 'Z' || n > maxColumns {
			break
		}
		n = 26*n + int(letter-'A') + 1
	}
	return n - 1
}

// rows fills r with each row of a sheet that is not empty. Cells beyond those of r are dropped.
func (b *workbook) rows(name string, r *Row, yield func() bool) error {
	var kind, style string
	column, size := -1, 0
	return b.scan(name, func(e xml.StartElement) error {
		switch e.Name.Local {
		case "row":
			if size > 0 {
				r.reset(r.Line)
			}
			if r.Line, column, size = max(r.Line+1, atoi(attribute(e, "r"))), -1, 0; r.Line > maxSheetRows {
				return errors.New("the sheet has more than 16,777,216 rows; save it as CSV")
			}
		case "c":
			kind, style = attribute(e, "t"), attribute(e, "s")
			if column = max(column+1, columnIndex(attribute(e, "r"))); column >= maxColumns {
				return fmt.Errorf("row %d has more than 16,384 columns; remove unused ones", r.Line)
			}
		}
		return nil
	}, func(tag string, cell cellText) (err error) {
		switch text := cell.of(kind); {
		case tag == "c" && len(text) > 0 && column >= 0 && column < len(r.Cells):
			r.Cells[column], r.typed[column], err = b.value(kind, style, text)
			if size += len(r.Cells[column]); size > maxRowBytes {
				return errLongRow
			}
		case tag == "row" && size > 0 && !yield():
			return errStopped
		}
		return err
	})
}

func (t Table) openSheet(b *workbook, name string) (*Table, error) {
	t.from1904 = b.from1904
	head := &Row{Cells: make([]string, maxColumns), typed: make([]bool, maxColumns)}
	var best []int
	rows := 0
	err := b.rows(name, head, func() bool {
		if score := t.scoreHeader(trimEmpty(head.Cells)); slices.Compare(score, best) > 0 {
			best, t.Header, t.headerLine = score, slices.Clone(trimEmpty(head.Cells)), head.Line
		}
		rows++
		return rows < headLines && !slices.Equal(best, completeHeader)
	})
	switch {
	case err != nil:
		return nil, err
	case rows == 0:
		return nil, errEmpty
	case len(t.options.Columns) > 0:
		t.Header, t.headerLine = t.options.Columns, 0
	}
	t.read = func(yield func(*Row) bool) error {
		r := t.newTypedRow()
		return b.rows(name, r, func() bool { return r.Line <= t.headerLine || slices.Equal(r.Cells, t.Header) || yield(r) })
	}
	return t.bind()
}
