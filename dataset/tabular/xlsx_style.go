package tabular

import (
	"encoding/xml"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/granary-dev/granary/internal/lazyregexp"
)

var (
	// formatLiteral matches what a number format shows as written, and its colors, conditions and locales.
	formatLiteral  = lazyregexp.MustCompile(`"[^"]*"|\[[^\]]*\]|[\\_*].|(?i:general)`)
	formatElapsed  = lazyregexp.MustCompile(`(?i)^\[(h+|m+|s+)\]$`)
	formatPadding  = lazyregexp.MustCompile(`[_*].`)
	formatCurrency = lazyregexp.MustCompile(`\[\$([^-\]]*)[^\]]*\]|" *([^"]*?) *"|([A-Z]{0,2}\p{Sc})`)
)

// cellStyle is what a number format adds to the meaning of a number.
type cellStyle struct {
	date bool
	// clock marks a date format that shows only hours, minutes or seconds, and elapsed one whose hours exceed 24.
	clock, elapsed bool
	currency       string
	// digits is the width to which an id is padded with zeros.
	digits int
}

func (b *workbook) readStyles(name string) error {
	custom, inCellStyles := map[int]cellStyle{}, false
	return b.definitions(name, func(e xml.StartElement) {
		switch id := atoi(attribute(e, "numFmtId")); e.Name.Local {
		case "numFmt":
			custom[id] = parseFormat(attribute(e, "formatCode"))
		case "xf":
			style, ok := custom[id]
			if !ok { // the built-in formats of dates and times, with the East Asian ones
				style.date = id >= 14 && id <= 22 || id >= 27 && id <= 36 || id >= 45 && id <= 47 || id >= 50 && id <= 58
				style.clock, style.elapsed = id >= 18 && id <= 21 || id >= 45 && id <= 47, id == 46
			}
			if inCellStyles {
				b.styles = append(b.styles, style)
			}
		default:
			inCellStyles = e.Name.Local == "cellXfs"
		}
	}, "numFmt", "xf", "cellXfs", "cellStyleXfs")
}

func parseFormat(code string) (s cellStyle) {
	if len(code) > 255 { // Excel's limit
		return s
	}
	if strings.Trim(code, "0") == "" {
		return cellStyle{digits: len(code)}
	}
	letters := strings.ToLower(formatLiteral.ReplaceAllString(code, ""))
	s.elapsed = slices.ContainsFunc(formatLiteral.FindAllString(code, -1), formatElapsed.MatchString)
	s.date = s.elapsed || strings.ContainsAny(letters, "ymdhs")
	s.clock = strings.ContainsAny(letters, "hs") && !strings.ContainsAny(letters, "yd")
	for _, m := range formatCurrency.FindAllStringSubmatch(formatPadding.ReplaceAllString(code, ""), -1) {
		if mark := m[1] + m[2] + m[3]; currencyMark.MatchString(mark) {
			s.currency = mark
		}
	}
	return s
}

// format returns the text of a numeric cell, and whether it is still a number.
func (s cellStyle) format(raw string, from1904 bool) (text string, typed bool) {
	const digits, lastDay = 15, 2958465 // Excel's precision, and its serial of 9999-12-31
	value, err := strconv.ParseFloat(raw, 64)
	if err != nil || math.IsNaN(value) || math.IsInf(value, 0) {
		return raw, false
	}
	if s.isDuration(value) {
		return clockText(time.Duration(math.Round(value*24*3600*1000)) * time.Millisecond), false
	}
	if s.date && value >= 0 && value <= lastDay {
		return formatSerial(value, from1904), false
	}
	if text = raw; !isDigits(raw) {
		value, _ = strconv.ParseFloat(strconv.FormatFloat(value, 'e', digits-1, 64), 64)
		text = strconv.FormatFloat(value, 'f', -1, 64)
	}
	switch {
	case isDigits(text) && len(text) > digits && strings.Trim(text[digits:], "0") == "":
		return strconv.FormatFloat(value, 'E', -1, 64), true // so that Row.ID refuses what Excel may have rounded
	case s.currency != "":
		return text + " " + s.currency, true
	case isDigits(text):
		return strings.Repeat("0", max(s.digits-len(text), 0)) + text, true
	}
	return text, true
}

// isDuration also holds for a sum of times with the format of a clock, which would be a date in the year 1900.
func (s cellStyle) isDuration(days float64) bool {
	const maxDays = 100_000 // fits a time.Duration
	return s.elapsed && math.Abs(days) < maxDays || s.clock && (days < 0 || days >= 1) && math.Abs(days) < 366
}

// formatSerial returns a date, a time of day, or both.
func formatSerial(days float64, from1904 bool) string {
	at := time.UnixMilli(serialEpoch(from1904).UnixMilli() + int64(math.Round(days*24*3600*1000))).UTC()
	switch {
	case days < 1:
		return at.Format("15:04:05.999")
	case days == math.Trunc(days):
		return at.Format(time.DateOnly)
	}
	return at.Format("2006-01-02 15:04:05.999")
}
