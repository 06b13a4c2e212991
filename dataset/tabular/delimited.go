package tabular

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/granary-dev/granary/internal/lazyregexp"
)

var (
	errOpenQuote  = errors.New("a quote is not closed")
	errAfterQuote = errors.New(`text follows a closing quote; write a quote inside quotes as "", ` +
		`or pass --escape backslash if the file has \"`)
	errTooWide = errors.New("more than 16,384 columns; remove unused ones, or check --delimiter")

	// decoration matches the rules and row counts of SQL shells.
	decoration = lazyregexp.MustCompile(`^(?:[-+|,;:\s]*---[-+|,;:\s]*|\(\d+ rows?( affected)?\)|` +
		`\d+ rows? (in set.*|selected\.)|Completion time: .*)$`)
)

// splitter splits rows into cells. encoding/csv turns a quoted CRLF into LF, which changes the hashes of imported rows.
// It either refuses a quote in an unquoted cell or, with LazyQuotes, lets a stray one swallow the following rows. It
// also has no limit on the size of a row.
type splitter struct {
	delimiter          string
	aligned, backslash bool
	// starts has the positions of the columns, if a rule gives them.
	starts []int
	// quoted has the indexes of the latest row's cells that were in quotes.
	quoted []int
	// more returns the next line, after the line break before it, for a quoted cell that continues there.
	more func() (string, bool)
	size int
}

func (t *Table) newSplitter(delimiter string, more func() (string, bool)) splitter {
	s := splitter{delimiter: delimiter, aligned: delimiter == Spaces, more: more}
	s.backslash = t.options.Escape == "backslash"
	if s.aligned {
		s.delimiter, s.starts = t.alignment.gap, t.alignment.starts
	}
	return s
}

func (s *splitter) split(cells []string, text string) ([]string, error) {
	s.size, s.quoted = len(text), s.quoted[:0]
	if s.starts != nil {
		return cutAt(cells, text, s.starts)
	}
	for found := true; found; {
		if len(cells) == maxColumns {
			return cells, errTooWide
		}
		if s.aligned {
			text = strings.TrimSpace(text)
		}
		var cell string
		if quoted, ok := strings.CutPrefix(strings.TrimLeft(text, " "), `"`); ok && s.startsCell(text) {
			var err error
			if cell, text, err = s.unquote(quoted); err != nil {
				return cells, err
			}
			s.quoted = append(s.quoted, len(cells))
			var extra string
			if extra, text, found = strings.Cut(text, s.delimiter); strings.TrimSpace(extra) != "" {
				return append(cells, cell+`"`+extra, text), errAfterQuote
			}
		} else {
			cell, text, found = strings.Cut(text, s.delimiter)
		}
		cells = append(cells, strings.TrimSpace(cell))
	}
	return cells, nil
}

func (s *splitter) startsCell(text string) bool { return !strings.HasPrefix(text, s.delimiter) }

// unquote reads up to the closing quote.
func (s *splitter) unquote(text string) (cell, rest string, err error) {
	var b strings.Builder
	for {
		before, after, found := strings.Cut(text, `"`)
		switch {
		case !found:
			text, found = s.more()
			if s.size += len(text); !found || s.size > maxRowBytes {
				return "", "", errOpenQuote
			}
			b.WriteString(before)
		case s.backslash && (len(before)-len(strings.TrimRight(before, `\`)))%2 == 1:
			b.WriteString(before[:len(before)-1] + `"`)
			text = after
		case strings.HasPrefix(after, `"`):
			b.WriteString(before + `"`)
			text = after[1:]
		default:
			return b.String() + before, after, nil
		}
	}
}

// findHeader picks the first line with all required fields, or else the one with the most fields, then columns.
func (t *Table) findHeader(head []string) error {
	delimiters := []string{",", ";", "\t", "|"}
	if t.options.Delimiter != "" {
		delimiters = []string{t.options.Delimiter}
	}
	t.delimiter = delimiters[0]
	var best []int
	tooWide := math.MaxInt
	for i, text := range head {
		if slices.Equal(best, completeHeader) {
			break
		}
		for _, delimiter := range delimiters {
			end := i + 1
			s := t.newSplitter(delimiter, func() (string, bool) {
				end++
				return "\n" + head[min(end, len(head))-1], end <= len(head)
			})
			cells, err := s.split(nil, text)
			if errors.Is(err, errTooWide) {
				tooWide = min(tooWide, i+1)
			}
			if err != nil {
				continue
			}
			if score := t.scoreHeader(cells); slices.Compare(score, best) > 0 {
				best, t.Header, t.delimiter, t.headerLine = score, cells, delimiter, end
			}
		}
	}
	if t.looksAligned(head) {
		return errors.New("found no delimiter in most lines; if spaces separate the columns, pass --delimiter " + Spaces)
	}
	if len(t.options.Columns) > 0 {
		t.Header, t.headerLine = t.options.Columns, 0
	} else if tooWide <= max(t.headerLine, 1) && !slices.Equal(best, completeHeader) {
		return fmt.Errorf("line %d has %w", tooWide, errTooWide)
	}
	return nil
}

var completeHeader = []int{math.MaxInt}

func (t *Table) scoreHeader(cells []string) []int {
	width := len(trimEmpty(cells))
	if n := len(t.options.Columns); n > 0 {
		return []int{-max(n-width, width-n)}
	}
	matched, complete, names := 0, true, indexNames(cells)
	for _, f := range t.fields {
		if found, _ := f.find(names); len(found) > 0 {
			matched++
		} else if !f.Optional && f.constant == "" {
			complete = false
		}
	}
	// A later and wider header, as in concatenated files, must not turn the rows above it into titles.
	if complete && matched > 1 || t.detectFeed(names) != nil {
		return completeHeader
	}
	// A row with a stray delimiter is wider than the header, but has numbers and dates.
	return []int{matched, max(0, width-1-2*CountValues(cells)), width}
}

func trimEmpty(cells []string) []string {
	for len(cells) > 0 && cells[len(cells)-1] == "" {
		cells = cells[:len(cells)-1]
	}
	return cells
}

func (t *Table) delimitedRows(text source, yield func(*Row) bool) error {
	l, err := t.lines(text)
	if err != nil {
		return err
	}
	s := t.newSplitter(t.delimiter, l.continuation)
	r := &Row{table: t}
	firstWidth := 0
	for text, ok := l.next(); ok; text, ok = l.next() {
		if l.line <= t.headerLine || s.aligned && decoration.MatchString(text) {
			continue
		}
		var err error
		r.Line, r.Err = l.line, nil
		r.Cells, err = s.split(r.Cells[:0], text)
		r.quoted = s.quoted
		switch {
		case err != nil && l.line > r.Line: // the start of the next row is unknown
			return cmp.Or(l.err, fmt.Errorf("line %d: %w", r.Line, errOpenQuote))
		case err != nil:
			r.Err = &RowError{Line: r.Line, Problem: err.Error()}
		case l.line > r.Line && t.joinsRows(r.Cells, text):
			return fmt.Errorf("line %d: a quote is closed only in line %d, and the lines between look like rows; "+
				`remove it, or put its cell in quotes and write it as ""`, r.Line, l.line)
		case t.isFiller(text, r.Cells):
			continue
		default:
			firstWidth = cmp.Or(firstWidth, len(r.Cells))
			r.checkWidth(firstWidth)
		}
		if l.lineBreak == "" {
			t.Unterminated = true
		}
		if !yield(r) {
			return nil
		}
	}
	return l.err
}

// joinsRows reports whether a cell of several lines is more likely whole rows between two stray quotes. Such a
// file is valid CSV, so any parser would lose those rows silently.
func (t *Table) joinsRows(cells []string, firstLine string) bool {
	isSpaced := func(text string) bool {
		return strings.Count(text, t.delimiter) == strings.Count(text, t.delimiter+" ")
	}
	for i, cell := range cells {
		lines := strings.FieldsFunc(cell, func(r rune) bool { return r == '\r' || r == '\n' })
		isProse := isSpaced(cell) && !isSpaced(firstLine)
		if len(lines) < 2 || isProse {
			continue
		}
		rows := make([][]string, len(lines))
		for n, line := range lines {
			rows[n] = strings.Split(line, t.delimiter)
		}
		last := len(rows) - 1
		rows[0], rows[last] = slices.Concat(cells[:i], rows[0]), slices.Concat(rows[last], cells[i+1:])
		if t.areRows(rows) {
			return true
		}
	}
	return false
}

// areRows reports whether at least half of the lines have the header's width; the rest may be subtotals or bad rows.
// Few cells may fit by chance, and also need a numeric column.
func (t *Table) areRows(rows [][]string) bool {
	const enoughDelimiters = 3
	width, lines := len(trimEmpty(t.Header)), len(rows)
	rows = slices.DeleteFunc(rows, func(row []string) bool { return len(row) < width || len(trimEmpty(row)) > width })
	if len(rows) < 2 || 2*len(rows) < lines {
		return false
	}
	for i := range width {
		isText := func(row []string) bool { return strings.IndexAny(strings.TrimSpace(row[i]), "0123456789") != 0 }
		if width > 1 && !slices.ContainsFunc(rows, isText) {
			return true
		}
	}
	return (len(rows)-1)*(width-1) >= enoughDelimiters
}

// isFiller reports whether a line is empty, a repeated header, a comment or a decoration.
func (t *Table) isFiller(text string, cells []string) bool {
	return len(trimEmpty(cells)) == 0 || slices.Equal(cells, t.Header) ||
		(text[0] == '#' || isBlankOrComment(text)) && len(cells) == 1 && len(t.Header) > 1 ||
		(len(cells) == 1 || strings.Contains("-+|", text[:1])) && decoration.MatchString(text)
}

// checkWidth refuses a row whose cells may have shifted. Trailing delimiters are fine if the first row has them too.
func (r *Row) checkWidth(firstWidth int) {
	header, n := r.table.Header, len(r.Cells)
	var hint string
	switch {
	case n != len(header) && r.table.delimiter == Spaces:
		hint = `spaces do not show where its cells end; put quotes around empty cells and those with spaces, or export CSV`
	case n < len(trimEmpty(header)):
		hint = "add the missing cells, or delete the line if it is not data"
	case n > len(header) && (n != firstWidth || len(trimEmpty(r.Cells)) > len(header)):
		hint = fmt.Sprintf("put quotes around values that contain %q", r.table.delimiter)
	default:
		return
	}
	r.Fail(nil, "the header has %d columns and this row has %d; %s", len(header), n, hint)
}
