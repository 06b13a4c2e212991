package tabular

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/parquet-go/parquet-go"

	"github.com/granary-dev/granary/internal/excerpt"
	"github.com/granary-dev/granary/internal/lazyregexp"
)

var (
	// textNulls omits the spellings that are also ordinary text, such as NA for Namibia.
	textNulls = []string{`\N`, "NULL", "#N/A", "<NA>"}
	nulls     = append([]string{"null", "NA", "N/A", "n/a", "NaN", "nan", "NaT", "None", "-"}, textNulls...)

	formulaErrors = []string{"#REF!", "#VALUE!", "#NAME?", "#DIV/0!", "#NUM!", "#NULL!", "#ERROR!"}
	// groupedID has at least five groups, because an IP address has four.
	groupedID = lazyregexp.MustCompile(`^[1-9]\d{0,2}([,.\x{a0}\x{202f}]\d{3}){4,}$`)
)

const (
	notUTF8    = "has invalid bytes; pass the file's encoding, such as --encoding windows-1252"
	rowTooLong = "the row is longer than 1 MiB"
)

// Row is one data row. Its methods parse cells and record the first problem in Err.
type Row struct {
	// Line is where the row starts, from 1. It increases with each row, so it counts rows where they share a line.
	Line  int
	Cells []string
	Err   *RowError

	table  *Table
	typed  []bool   // values that the format marks as other than text
	quoted []int    // indexes of the cells that delimited text has in quotes
	object []byte   // the text of a JSON row
	raw    [][]byte // the text of its members
	// values has those of each leaf of a Parquet row.
	values [][]parquet.Value
	// product is set if a row of a feed stands for several variants.
	product *product
}

func (t *Table) newTypedRow() *Row {
	return &Row{table: t, Cells: make([]string, len(t.Header)), typed: make([]bool, len(t.Header))}
}

func (r *Row) reset(line int) {
	r.Line, r.Err, r.product = line, nil, nil
	clear(r.Cells)
	clear(r.typed)
	clear(r.raw)
}

// Fail marks the row as bad. With a column, the message continues a sentence that starts with the cell's value.
func (r *Row) Fail(c *Column, format string, args ...any) {
	switch problem := fmt.Sprintf(format, args...); {
	case c == nil:
		r.FailCell(c, problem)
	case r.cell(c) == "":
		r.FailCell(c, "the value is missing")
	default:
		r.FailCell(c, fmt.Sprintf("%q %s", excerpt.Of(r.cell(c)), problem))
	}
}

// FailCell is like Fail, with a complete message.
func (r *Row) FailCell(c *Column, problem string) {
	if r.Err != nil {
		return
	}
	r.Err = &RowError{Line: r.Line, Problem: problem}
	if c != nil {
		r.Err.Column, r.Err.NeedsOption = cmp.Or(c.Name, c.Field), c.Constant != ""
		if c.Name == "" && c.Constant != "" {
			r.Err.Column += " (from --set)"
		}
	}
	if r.HasTotalLabel() {
		r.Err.Problem += " (this looks like a total row; if so, delete it)"
	}
}

// NeedOption is like Fail, for a problem that an option solves for the whole file.
func (r *Row) NeedOption(c *Column, format string, args ...any) {
	if r.Err == nil {
		r.Fail(c, format, args...)
		r.Err.NeedsOption = true
	}
}

func (r *Row) cell(c *Column) string {
	text := c.Constant
	for _, i := range c.indexes {
		switch {
		case i >= len(r.Cells) || r.Cells[i] == "":
		case text == "":
			text = r.Cells[i]
		default:
			text += " " + r.Cells[i]
		}
	}
	// ="0011" is how exports keep a spreadsheet from dropping zeros.
	if len(text) > 2 && strings.HasPrefix(text, `="`) && strings.HasSuffix(text, `"`) {
		return text[2 : len(text)-1]
	}
	return text
}

// Missing reports whether a cell is empty or spells a missing value.
func (r *Row) Missing(c *Column) bool { return r.isNull(c, nulls) }

// MissingText is like Missing, for a column of free text.
func (r *Row) MissingText(c *Column) bool { return r.isNull(c, textNulls) }

func (r *Row) isNull(c *Column, spellings []string) bool {
	if r.table.options.Null != nil {
		spellings = r.table.options.Null
	}
	text := r.cell(c)
	return text == "" || c.Constant == "" && slices.Contains(spellings, text)
}

// DeclaredMissing reports whether a cell is one of the words in Options.Null.
func (r *Row) DeclaredMissing(c *Column) bool {
	return r.cell(c) != "" && slices.Contains(r.table.options.Null, r.cell(c))
}

// Text returns a cell without surrounding space.
func (r *Row) Text(c *Column) string {
	text := r.cell(c)
	switch {
	case utf8.ValidString(text):
	case r.values != nil: // Parquet has no other encoding
		r.NeedOption(c, "is not UTF-8; write the column as text, such as hex, or pass --ignore %s", Quote(c.Name))
	default:
		r.NeedOption(c, notUTF8)
	}
	return text
}

// Name is like Text, but undoes the way pandas writes an integer column with gaps: 11.0, 12.0.
func (r *Row) Name(c *Column) string {
	text := r.Text(c)
	if c.Constant != "" || !isFloatID(text) {
		return text
	}
	if c.floatIDs == nil {
		isOtherNumber := func(v string) bool { return isDigits(v[:1]) && !isDigits(v) && !isFloatID(v) }
		c.floatIDs = new(!r.table.anyValue(c, isOtherNumber))
	}
	if *c.floatIDs {
		return text[:len(text)-2]
	}
	return text
}

// ID returns an identifier as written, with its leading zeros.
func (r *Row) ID(c *Column, maxBytes int) string {
	id := r.Name(c)
	switch {
	case r.Missing(c):
		r.Fail(c, "marks a missing value; if it is an id, pass --null ''")
	case len(id) > maxBytes:
		r.Fail(c, "is longer than %d bytes", maxBytes)
	case strings.ContainsFunc(id, unicode.IsControl):
		r.Fail(c, "contains a control character")
	case strings.ContainsRune(id, utf8.RuneError) && r.hasInvalidEscape(c):
		r.Fail(c, `has an escape such as \udce9 that is not a character`)
	case slices.Contains(formulaErrors, id):
		r.Fail(c, "is a spreadsheet error")
	case r.isComposite(c):
		r.failComposite(c)
	case r.hasLostDigits(c):
		r.Fail(c, "is an id that a spreadsheet has rounded; export the column as text")
	case r.endsInZeros(c):
		r.Fail(c, "looks like an id that a spreadsheet has rounded; export the column as text, or if it is exact, "+
			"pass --map %s", Quote(c.Field+"="+c.Name))
	case strings.ContainsAny(id, ",.\u00a0\u202f") && groupedID.MatchString(id):
		r.Fail(c, "is an id to which a spreadsheet has added thousands separators; export the column as text")
	}
	return id
}

// Bool parses a yes or no.
func (r *Row) Bool(c *Column) bool {
	switch strings.ToLower(r.Text(c)) {
	case "1", "1.0", "1,0", "1.00", "1,00", "true", "t", "yes", "y", "wahr", "vrai", "verdadero":
		return true
	case "0", "0.0", "0,0", "0.00", "0,00", "false", "f", "no", "n", "falsch", "faux", "falso":
	default:
		r.Fail(c, "is not 1, 0, true, false, yes or no")
	}
	return false
}

func (r *Row) isTyped(c *Column) bool {
	return r.typed != nil && len(c.indexes) == 1 && r.typed[c.indexes[0]]
}

func (r *Row) isComposite(c *Column) bool {
	return r.isTyped(c) && strings.IndexAny(r.cell(c), "{[") == 0
}

func (r *Row) failComposite(c *Column) {
	r.Fail(c, "is not a single value; select a member with --map %s=%s.NAME", c.Field, c.Name)
}

func isFloatID(s string) bool {
	return (strings.HasSuffix(s, ".0") || strings.HasSuffix(s, ",0")) && isDigits(s[:len(s)-2])
}

func isDigits(s string) bool {
	return s != "" && !strings.ContainsFunc(s, func(r rune) bool { return r < '0' || r > '9' })
}
