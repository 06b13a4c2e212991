package tabular

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"strings"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/htmlindex"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

const headLines = 100

var unsupported = map[string]string{
	"\xd0\xcf\x11\xe0": "an old (.xls) or encrypted Excel workbook",
	"PK\x03\x04":       "a ZIP archive within another",
	"\x1f\x8b":         "compressed twice",
	"%PDF":             "a PDF",
	"SQLite format":    "an SQLite database",
	"\x28\xb5\x2f\xfd": "compressed with zstd",
	"\xfd7zXZ":         "compressed with xz",
	"BZh9":             "compressed with bzip2",
	"\xff\xfe\x00\x00": "UTF-32",
}

// openText opens delimited text, JSON, RSS or Atom.
func (t Table) openText(text source) (*Table, error) {
	in, err := t.decode(text)
	if err != nil {
		return nil, err
	}
	start, _ := in.Peek(in.Size()) // a read error recurs in the next pass
	first := firstLine(strings.Split(strings.ReplaceAll(string(start), "\r", "\n"), "\n"))
	switch {
	case strings.Contains(first, "\x00"):
		return nil, errors.New("the file is not text; save it as CSV or JSON")
	case t.options.Plain && jsonValues.Match(start):
		return t.openValues(text)
	case jsonArray.MatchString(first):
		return t.openObjects(t.jsonDocument(text, ""))
	case jsonObject.MatchString(first):
		return t.openJSON(text)
	case t.options.Plain:
		return t.openLines(text)
	case xmlFeed.Match(start):
		return t.openXML(text)
	}
	head, err := t.head(text)
	if err != nil {
		return nil, err
	} else if firstLine(head) == "" {
		return nil, errEmpty
	}
	if err := t.findHeader(head); err != nil {
		return nil, err
	}
	t.read = func(yield func(*Row) bool) error { return t.delimitedRows(text, yield) }
	return t.bind()
}

// decode starts a pass over a file as UTF-8, without its byte order mark.
func (t *Table) decode(text source) (*bufio.Reader, error) {
	raw, err := text()
	if err != nil {
		return nil, err
	}
	in := bufio.NewReaderSize(cancelable{t.ctx, raw}, 1<<16)
	start, _ := in.Peek(16) // a read error recurs
	enc, err := detectEncoding(start, t.options.Encoding)
	if err != nil {
		return nil, err
	}
	if enc != encoding.Nop {
		in = bufio.NewReaderSize(transform.NewReader(in, enc.NewDecoder()), 1<<16)
	} else if bytes.HasPrefix(start, []byte("\ufeff")) {
		_, _ = in.Discard(len("\ufeff"))
	}
	return in, nil
}

// lineReader is one pass over the decoded lines of a file.
type lineReader struct {
	scanner *bufio.Scanner
	line    int
	// lineBreak ended the latest line.
	lineBreak string
	err       error
}

func (t *Table) lines(text source) (*lineReader, error) {
	in, err := t.decode(text)
	if err != nil {
		return nil, err
	}
	scanner := bufio.NewScanner(in)
	scanner.Buffer(nil, maxRowBytes)
	scanner.Split(splitLines)
	return &lineReader{scanner: scanner}, nil
}

func detectEncoding(start []byte, label string) (encoding.Encoding, error) {
	for magic, format := range unsupported {
		if bytes.HasPrefix(start, []byte(magic)) {
			return nil, fmt.Errorf("the file is %s; extract it or save it as CSV, JSON, xlsx or Parquet", format)
		}
	}
	switch {
	case len(start) < 2, bytes.HasPrefix(start, []byte("\ufeff")):
	case start[0] == 0xff && start[1] == 0xfe, start[1] == 0:
		return unicode.UTF16(unicode.LittleEndian, unicode.UseBOM), nil
	case start[0] == 0xfe && start[1] == 0xff, start[0] == 0:
		return unicode.UTF16(unicode.BigEndian, unicode.UseBOM), nil
	case label != "":
		enc, err := htmlindex.Get(label)
		if err != nil {
			return nil, fmt.Errorf("unknown --encoding %q; use a name such as windows-1252 or shift_jis", label)
		}
		if enc != unicode.UTF8 { // whose decoder would hide invalid bytes
			return enc, nil
		}
	}
	return encoding.Nop, nil
}

// splitLines splits after LF, CRLF and CR.
func splitLines(data []byte, atEOF bool) (int, []byte, error) {
	switch i := bytes.IndexAny(data, "\r\n"); {
	case i < 0 && atEOF && len(data) > 0:
		return len(data), data, nil
	case i < 0, i == len(data)-1 && !atEOF:
		return 0, nil, nil
	case bytes.HasPrefix(data[i:], []byte("\r\n")):
		return i + 2, data[:i+2], nil
	default:
		return i + 1, data[:i+1], nil
	}
}

func (l *lineReader) next() (string, bool) {
	l.line++
	ok := l.scanner.Scan()
	switch err := l.scanner.Err(); {
	case errors.Is(err, bufio.ErrTooLong):
		l.err = fmt.Errorf("line %d is longer than 1 MiB; expected one row per line", l.line)
	case err != nil:
		l.err = unreadable(l.line-1, err)
	}
	line := l.scanner.Text()
	text := strings.TrimRight(line, "\r\n")
	l.lineBreak = line[len(text):]
	// Concatenated files have a BOM on later lines too, and DOS tools end a file with Ctrl-Z.
	return strings.TrimSuffix(strings.TrimPrefix(text, "\ufeff"), "\x1a"), ok && l.err == nil
}

// continuation is like next, with the line break that precedes the line.
func (l *lineReader) continuation() (string, bool) {
	lineBreak := l.lineBreak
	text, ok := l.next()
	return lineBreak + text, ok
}

// head returns the lines in which the header is searched.
func (t *Table) head(text source) (head []string, err error) {
	l, err := t.lines(text)
	if err != nil {
		return nil, err
	}
	for text, ok := l.next(); ok && len(head) < headLines; text, ok = l.next() {
		head = append(head, text)
	}
	return head, l.err
}

// isBlankOrComment also accepts the code fence around text copied from Markdown.
func isBlankOrComment(line string) bool {
	return line == "" || strings.HasPrefix(line, "//") || strings.HasPrefix(line, "```")
}

func firstLine(lines []string) string {
	for _, line := range lines {
		if line = strings.TrimSpace(line); !isBlankOrComment(line) {
			return line
		}
	}
	return ""
}
