package tabular

import (
	"cmp"
	"regexp"
	"strings"
	"unicode"

	"golang.org/x/text/width"
)

var (
	// A number with a decimal point, grouped in threes or in the Indian way.
	pointNumber = regexp.MustCompile(
		`^((\d+|[1-9]\d{0,2}((,\d{3})+|( \d{3})+)|[1-9]\d?(,\d\d)+,\d{3})(\.\d*)?|\.\d+)([eE][-+]?\d{1,3})?$`)
	currencyMark = regexp.MustCompile(`^([A-Z]{3}|[A-Z]{0,2}\p{Sc}|kr|zł|Kč)$`)

	plainMarks = strings.NewReplacer("\u00a0", " ", "\u202f", " ", "\u2009", " ", "'", " ", "’", " ", "−", "-")
	swapMarks  = strings.NewReplacer(".", ",", ",", ".")
	dropGroups = strings.NewReplacer(",", "", " ", "")
	dropSigns  = strings.NewReplacer("-", "", "+", "", "(", "", ")", "", " ", "")
)

// number holds the readings of a cell under each decimal mark, in Go syntax. An impossible reading is empty.
type number struct{ point, comma, currency string }

func parseNumber(text string) (n number) {
	if whole, fraction, found := strings.Cut(text, "."); isDigits(whole) { // the usual forms, quickly
		if !found {
			return number{point: text, comma: text}
		} else if isDigits(fraction) && len(fraction) != 3 {
			return number{point: text}
		}
	}
	text = plainMarks.Replace(width.Fold.String(text))
	start, end := strings.IndexAny(text, "0123456789.,"), strings.LastIndexAny(text, "0123456789.,")+1
	if start < 0 {
		return n
	}
	digits, around := text[start:end], text[:start]+text[end:]
	sign, ok := parseSign(around)
	if n.currency = dropSigns.Replace(around); !ok || n.currency != "" && !currencyMark.MatchString(n.currency) {
		return number{}
	}
	if strings.HasSuffix(text, ",-") || strings.HasSuffix(text, ".-") { // "12,-" means no cents, not a negative
		return number{}
	}
	if pointNumber.MatchString(digits) {
		n.point = sign + dropGroups.Replace(digits)
	}
	if digits = swapMarks.Replace(digits); pointNumber.MatchString(digits) {
		n.comma = sign + dropGroups.Replace(digits)
	}
	return n
}

func parseSign(around string) (sign string, ok bool) {
	marks := strings.Map(func(r rune) rune {
		if r == '+' || unicode.IsPunct(r) {
			return r
		}
		return -1
	}, around)
	if marks == "-" || marks == "()" {
		return "-", true
	}
	return "", marks == "" || marks == "+"
}

// Number returns a decimal number in Go syntax, with all its digits. It returns "0" for a bad cell.
func (r *Row) Number(c *Column) string {
	// Unlike amounts, measurements often have three decimals, and a comma-separated file implies a decimal point.
	fallback := ""
	if r.table.delimiter == "," && !strings.Contains(r.cell(c), ",") {
		fallback = "point"
	}
	value, _ := r.number(c, fallback)
	return value
}

// Amount is like Number, and also returns the currency code or symbol in the cell.
func (r *Row) Amount(c *Column) (value, currency string) { return r.number(c, "") }

func (r *Row) number(c *Column, fallback string) (value, currency string) {
	n, mark := parseNumber(r.Text(c)), r.table.options.Decimal
	if r.isTyped(c) || c.Constant != "" {
		mark = "point"
	}
	if mark == "" && n.point != "" && n.comma != "" && n.point != n.comma {
		if mark = cmp.Or(r.table.decimalMark(c), fallback); mark == "" || mark == "both" {
			r.NeedOption(c, "could be %s or %s; pass --decimal point or --decimal comma", n.point, n.comma)
		}
	}
	switch value = cmp.Or(n.point, n.comma); {
	case value == "":
		r.Fail(c, "is not a number")
	case mark == "point":
		value = n.point
	case mark == "comma":
		value = n.comma
	}
	if value == "" {
		r.Fail(c, "is not a number with a decimal %s", mark)
	}
	return cmp.Or(value, "0"), n.currency
}

// decimalMark returns what the unambiguous values of a column use: "point", "comma", "both" or "".
func (t *Table) decimalMark(c *Column) string {
	if c.decimal == nil {
		var point, comma int
		for text := range t.values(c) {
			if n := parseNumber(text); n.point != "" && n.comma == "" {
				point = 1
			} else if n.point == "" && n.comma != "" {
				comma = 2
			}
		}
		c.decimal = &[]string{"", "point", "comma", "both"}[point+comma]
	}
	return *c.decimal
}

// IsNumber reports whether text is a number under either decimal mark.
func IsNumber(text string) bool {
	n := parseNumber(text)
	return n.point != "" || n.comma != ""
}
