package cli

import (
	"strings"

	"github.com/granary-dev/granary/internal/spreadsheet"
)

// SpreadsheetSafe adds a leading ' to text that a spreadsheet would not keep as text.
func SpreadsheetSafe(text string) string { return spreadsheet.Guard(text) }

// QuoteCSV returns text as a quoted CSV field.
func QuoteCSV(text string) string { return `"` + strings.ReplaceAll(text, `"`, `""`) + `"` }
