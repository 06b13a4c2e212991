// Package spreadsheet keeps the texts of CSV files from being read as formulas or numbers.
package spreadsheet

import "regexp"

// hazard matches text that a spreadsheet runs as a formula, or reads as a number with other digits.
var hazard = regexp.MustCompile(`^(?:[\t\r\n]|[\s\pZ]*[-=+@＝＋－＠]|(?:0\d+|\d{16,}|\d+[eE]\d+)$)`)

// Guard adds a leading ' to text that a spreadsheet would not keep as text.
func Guard(text string) string {
	if hazard.MatchString(text) {
		return "'" + text
	}
	return text
}
