package cli

import (
	"regexp"
	"strings"
)

// spreadsheetHazard matches text that a spreadsheet runs as a formula, or reads as a number with other digits.
var spreadsheetHazard = regexp.MustCompile(`^(?:[\t\r\n]|[\s\pZ]*[-=+@＝＋－＠]|(?:0\d+|\d{16,}|\d+[eE]\d+)$)`)

// SpreadsheetSafe adds a leading ' to text that a spreadsheet would not keep as text.
func SpreadsheetSafe(text string) string {
	if spreadsheetHazard.MatchString(text) {
		return "'" + text
	}
	return text
}

// QuoteCSV returns text as a quoted CSV field.
func QuoteCSV(text string) string { return `"` + strings.ReplaceAll(text, `"`, `""`) + `"` }
