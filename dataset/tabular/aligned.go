package tabular

import (
	"errors"
	"slices"
	"strings"

	"github.com/granary-dev/granary/internal/lazyregexp"
)

// Spaces is the delimiter of columns that are aligned with spaces.
const Spaces = "spaces"

var (
	// dashedRule matches the line with which SQL shells underline each column.
	dashedRule    = lazyregexp.MustCompile(`^ *-+( +-+)+ *$`)
	errMisaligned = errors.New("the cells do not line up with the dashes under the header; export the file as CSV")
)

// alignment says where the cells of aligned text end: at the starts of the columns, or else at a gap of spaces.
type alignment struct {
	starts []int
	gap    string
}

// findAlignment tries the dashes under the header, gaps of two spaces, and single spaces. It takes the first that
// gives all lines of the head the header's width, or else the first that finds columns. Any other row is then bad.
func (t *Table) findAlignment(head []string) error {
	alignments := []alignment{{gap: "  "}, {gap: " "}}
	if i := slices.IndexFunc(head, dashedRule.MatchString); i > 0 {
		alignments = slices.Insert(alignments, 0, alignment{starts: startsOfDashes(head[i])})
	}
	var best *Table
	bestFits := false
	for _, a := range alignments {
		trial := *t
		trial.alignment = a
		if err := trial.findHeader(head); err != nil {
			return err
		}
		// A header that is split wrongly may be taken for a title, so an earlier one wins.
		fits := len(trial.Header) > 1 && trial.fitsHeader(head[trial.headerLine:])
		if best == nil || len(best.Header) < 2 || fits && (!bestFits || trial.headerLine < best.headerLine) {
			best, bestFits = &trial, fits
		}
	}
	*t = *best
	return nil
}

func (t *Table) fitsHeader(lines []string) bool {
	s := t.newSplitter(Spaces, func() (string, bool) { return "", false })
	return !slices.ContainsFunc(lines, func(line string) bool {
		cells, err := s.split(nil, line)
		return strings.TrimSpace(line) != "" && !IsDecoration(line) && (err != nil || len(cells) != len(t.Header))
	})
}

func startsOfDashes(rule string) []int {
	starts := []int{0}
	for i := strings.IndexByte(rule, '-') + 1; i < len(rule) && len(starts) < maxColumns; i++ {
		if rule[i-1:i+1] == " -" {
			starts = append(starts, i)
		}
	}
	return starts
}

// cutAt splits a line at positions that count characters. A space must precede each.
func cutAt(cells []string, text string, starts []int) ([]string, error) {
	from, position := 0, 0
	for i := range text {
		if len(cells)+1 < len(starts) && position == starts[len(cells)+1] {
			if text[i-1] != ' ' {
				return append(cells, text[from:]), errMisaligned
			}
			cells, from = append(cells, strings.TrimSpace(text[from:i])), i
		}
		position++
	}
	cells = append(cells, strings.TrimSpace(text[from:]))
	return append(cells, make([]string, len(starts)-len(cells))...), nil
}

// looksAligned reports whether the header has no known column, and the lines seem to be divided only by spaces: most
// have a wide gap, or one has a word for each expected column.
func (t *Table) looksAligned(head []string) bool {
	columns := len(t.options.Columns)
	if t.options.Delimiter != "" || columns == 1 || columns == 0 && t.scoreHeader(t.Header)[0] > 0 {
		return false
	}
	gapped := 0
	for _, line := range head {
		if strings.Contains(strings.TrimSpace(line), "  ") && !strings.Contains(line, t.delimiter) {
			gapped++
		}
	}
	if 2*gapped > len(head) || len(t.Header) != 1 {
		return 2*gapped > len(head)
	}
	if columns == 0 {
		columns = len(strings.Fields(t.Header[0]))
	}
	return columns > 1 && slices.ContainsFunc(head[t.headerLine:], func(line string) bool {
		return len(strings.Fields(line)) == columns
	})
}
