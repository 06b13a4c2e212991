package tabular

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"math"
	"strings"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/htmlindex"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

const (
	maxRowBytes = 1 << 20
	headLines   = 100
)

var unsupported = map[string]string{
	"PK\x03\x04":       "an Excel workbook or ZIP archive",
	"\xd0\xcf\x11\xe0": "an Excel workbook",
	"PAR1\x15":         "Parquet",
	"%PDF":             "a PDF",
	"SQLite format":    "an SQLite database",
	"\x28\xb5\x2f\xfd": "compressed with zstd",
	"\xfd7zXZ":         "compressed with xz",
	"BZh9":             "compressed with bzip2",
	"\xff\xfe\x00\x00": "UTF-32",
}

// lineReader is one pass over the decoded lines of a file.
type lineReader struct {
	table   *Table
	scanner *bufio.Scanner
	line    int
	err     error
}

func (t *Table) lines() (*lineReader, error) {
	in := bufio.NewReaderSize(io.NewSectionReader(t.in, 0, math.MaxInt64), 1<<16)
	if magic, _ := in.Peek(2); string(magic) == "\x1f\x8b" {
		unzipped, err := gzip.NewReader(in)
		if err != nil {
			return nil, fmt.Errorf("corrupt gzip data: %w", err)
		}
		in = bufio.NewReader(unzipped)
	}
	start, _ := in.Peek(16) // a read error recurs in the scanner
	enc, err := detectEncoding(start, t.options.Encoding)
	if err != nil {
		return nil, err
	}
	scanner := bufio.NewScanner(transform.NewReader(in, enc.NewDecoder()))
	scanner.Buffer(nil, maxRowBytes)
	scanner.Split(splitLines)
	return &lineReader{table: t, scanner: scanner}, nil
}

func detectEncoding(start []byte, label string) (encoding.Encoding, error) {
	for magic, format := range unsupported {
		if bytes.HasPrefix(start, []byte(magic)) {
			return nil, fmt.Errorf("the file is %s; save it as CSV or JSON Lines in UTF-8, plain or gzip", format)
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

// splitLines splits at LF, CRLF and CR.
func splitLines(data []byte, atEOF bool) (int, []byte, error) {
	switch i := bytes.IndexAny(data, "\r\n"); {
	case i < 0 && atEOF && len(data) > 0:
		return len(data), data, nil
	case i < 0, i == len(data)-1 && !atEOF:
		return 0, nil, nil
	case bytes.HasPrefix(data[i:], []byte("\r\n")):
		return i + 2, data[:i], nil
	default:
		return i + 1, data[:i], nil
	}
}

func (l *lineReader) next() (string, bool) {
	if l.line++; l.line%16384 == 0 {
		if l.err = l.table.ctx.Err(); l.err != nil {
			return "", false
		}
		if progress := l.table.options.Progress; progress != nil {
			progress(l.line)
		}
	}
	ok := l.scanner.Scan()
	switch err := l.scanner.Err(); {
	case errors.Is(err, bufio.ErrTooLong):
		l.err = fmt.Errorf("line %d is longer than 1 MiB; expected one row per line", l.line)
	case err != nil:
		l.err = fmt.Errorf("the file is truncated or unreadable after line %d: %w", l.line-1, err)
	}
	// Concatenated files have a BOM on later lines too, and DOS tools end a file with Ctrl-Z.
	return strings.TrimSuffix(strings.TrimPrefix(l.scanner.Text(), "\ufeff"), "\x1a"), ok && l.err == nil
}

// head returns the lines in which the header is searched.
func (t *Table) head() (head []string, err error) {
	l, err := t.lines()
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
