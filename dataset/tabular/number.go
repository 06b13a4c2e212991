package tabular

import (
	"cmp"
	"strconv"
	"strings"
	"unicode"

	"golang.org/x/text/width"

	"github.com/granary-dev/granary/internal/lazyregexp"
)

var (
	// A number with a decimal point, grouped in threes or in the Indian way.
	pointNumber = lazyregexp.MustCompile(
		`^((\d+|[1-9]\d{0,2}((,\d{3})+|( \d{3})+)|[1-9]\d?(,\d\d)+,\d{3})(\.\d*)?|\.\d+)([eE][-+]?\d{1,3})?$`)
	currencyMark = lazyregexp.MustCompile(`^([A-Z]{3}|[A-Z]{0,2}\p{Sc}|kr|zł|Kč)$`)
	// Excel's accounting format shows zero as a dash beside the currency.
	accountingZero = lazyregexp.MustCompile(`^(?:(\D+?) *[-–]|[-–] *(\D+))$`)
	sideMark       = lazyregexp.MustCompile(`(?i)^(?:(dr|db|cr)\.? *([^a-z].*)|(.*[^a-z])(dr|db|cr)\.?)$`)

	plainMarks = strings.NewReplacer("\u00a0", " ", "\u202f", " ", "\u2009", " ", "'", " ", "’", " ", "−", "-")
	swapMarks  = strings.NewReplacer(".", ",", ",", ".")
	dropGroups = strings.NewReplacer(",", "", " ", "")
	dropSigns  = strings.NewReplacer("-", "", "+", "", "(", "", ")", "", " ", "")
)

// number holds the readings of a cell under each decimal mark, in Go syntax. An impossible reading is empty.
type number struct {
	point, comma, currency string
	side                   Side
}

func parseNumber(text string) (n number) {
	if whole, fraction, found := strings.Cut(text, "."); isDigits(whole) { // the usual forms, quickly
		if !found {
			return number{point: text, comma: text}
		} else if isDigits(fraction) && len(fraction) != 3 {
			return number{point: text}
		}
	}
	text = plainMarks.Replace(width.Fold.String(text))
	if m := accountingZero.FindStringSubmatch(text); m != nil && currencyMark.MatchString(m[1]+m[2]) {
		return number{point: "0", comma: "0", currency: m[1] + m[2]}
	}
	if m := sideMark.FindStringSubmatch(text); m != nil {
		if text, n.side = m[2]+m[3], Debit; strings.EqualFold(m[1]+m[4], "cr") {
			n.side = Credit
		}
	}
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
	// Rejects are comma-separated whatever their original was.
	fallback := ""
	if r.table.delimiter == "," && !r.table.IsRejects() && !strings.Contains(r.cell(c), ",") {
		fallback = "point"
	}
	n := parseNumber(r.Text(c))
	if n.side != NoSide {
		n = number{}
	}
	return r.number(c, n, fallback, "")
}

// Side is the side of an account on which an amount is booked.
type Side int

// The sides. A plain number has none.
const (
	NoSide Side = iota
	Debit
	Credit
)

// Amount is a cell such as "€12.50 DR".
type Amount struct {
	// Value is as from [Row.Number].
	Value string
	// Currency is the code or symbol in the cell.
	Currency string
	Side     Side
}

// Amount parses an amount of money. decimals returns those of the currency, given the cell's code or symbol. They
// settle a value such as 1,500 if the rest of the column does not.
func (r *Row) Amount(c *Column, decimals func(symbol string) int) Amount {
	text := r.Text(c)
	n := parseNumber(text)
	var fallback, hint string
	if digits := decimals(n.currency); n.isAmbiguous() {
		asDecimal, asGroup := "point", "comma"
		if strings.Contains(text, ",") {
			asDecimal, asGroup = asGroup, asDecimal
		}
		switch {
		case digits == 0 && (asGroup == "point" || !strings.HasSuffix(n.point, ".000")):
			fallback = asGroup
		case digits == 3 && asDecimal == "point" && r.table.delimiter != ";" && !r.table.IsRejects():
			fallback = asDecimal
		case digits == 3:
			hint = " (the currency has three decimals, which suggests " + asDecimal + ")"
		}
	}
	return Amount{r.number(c, n, fallback, hint), n.currency, n.side}
}

// Currency returns the code or symbol beside an amount, or "". It never fails the row.
func (r *Row) Currency(c *Column) string { return parseNumber(r.cell(c)).currency }

// Sign returns the sign of an amount, which is 0 for a bad cell too, and its side. It never fails the row.
func (r *Row) Sign(c *Column) (int, Side) {
	n := parseNumber(r.cell(c))
	value, _ := strconv.ParseFloat(cmp.Or(n.point, n.comma), 64)
	return cmp.Compare(value, 0), n.side
}

func (n number) isAmbiguous() bool { return n.point != "" && n.comma != "" && n.point != n.comma }

func (r *Row) number(c *Column, n number, fallback, hint string) (value string) {
	mark := r.table.options.Decimal
	if r.isTyped(c) || c.Constant != "" {
		mark = "point"
	}
	if mark == "" && n.isAmbiguous() {
		if mark = cmp.Or(r.table.decimalMark(c), fallback); mark == "" || mark == "both" {
			r.NeedOption(c, "could be %s or %s; pass --decimal point or --decimal comma%s", n.point, n.comma, hint)
		}
	}
	switch value = cmp.Or(n.point, n.comma); {
	case value == "" && r.isComposite(c):
		r.failComposite(c)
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
	return cmp.Or(value, "0")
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

// NumberOf returns the value of a text that is a number under either decimal mark. The point wins if both fit.
func NumberOf(text string) (_ float64, ok bool) {
	n := parseNumber(text)
	value, err := strconv.ParseFloat(cmp.Or(n.point, n.comma), 64)
	return value, err == nil
}

// IsNumber reports whether text is a number under either decimal mark.
func IsNumber(text string) bool {
	n := parseNumber(text)
	return n.side == NoSide && (n.point != "" || n.comma != "")
}
