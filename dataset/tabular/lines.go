package tabular

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"strings"

	"golang.org/x/text/encoding/htmlindex"

	"github.com/granary-dev/granary/internal/charset"
	"github.com/granary-dev/granary/internal/excerpt"
)

const headLines = 100

var errNotText = errors.New("the file is not CSV, JSON, xlsx or Parquet; extract it, or save it in one of these " +
	"formats; for UTF-16 without a byte order mark, pass --encoding utf-16le or utf-16be")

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
		return nil, errNotText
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
	find := t.findHeader
	if t.options.Delimiter == Spaces {
		find = t.findAlignment
	}
	if err := find(head); err != nil {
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
	in, err := Decode(cancelable{t.ctx, raw}, t.options.Encoding)
	return bufio.NewReaderSize(in, 1<<16), err
}

// Decode reads text as UTF-8, given the value of --encoding.
func Decode(raw io.Reader, label string) (io.Reader, error) {
	unmarked, err := htmlindex.Get(cmp.Or(label, "utf-8"))
	if err != nil {
		return nil, fmt.Errorf("unknown encoding %q; pass one such as --encoding windows-1252", excerpt.Of(label))
	}
	return charset.ReaderOf(raw, unmarked), nil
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
	return strings.TrimSuffix(charset.TrimMark(text), "\x1a"), ok && l.err == nil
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
