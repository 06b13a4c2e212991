package dataset

import (
	"cmp"
	"math"
	"math/big"
	"regexp"
	"strconv"
	"strings"

	"golang.org/x/text/currency"

	"github.com/granary-dev/granary/internal/tabular"
)

const maxCents = 1e12

var (
	// Symbols that several currencies share, such as $ and ¥, are absent.
	currencySymbols = map[string]string{
		"€": "EUR", "£": "GBP", "₹": "INR", "₩": "KRW", "₽": "RUB", "₺": "TRY", "₪": "ILS", "₫": "VND", "zł": "PLN",
		"Kč": "CZK", "US$": "USD", "R$": "BRL", "CA$": "CAD", "A$": "AUD", "NZ$": "NZD", "HK$": "HKD", "MX$": "MXN",
	}
	minorUnitName = regexp.MustCompile(`(cents?|pence|minor|minorunits?)$`)
	unitInName    = regexp.MustCompile(`[(_ ]([A-Za-z]{3}|\p{Sc})\)?$`)
)

// minorDigits follows ISO 4217. x/text has the display digits of CLDR, which differ.
func minorDigits(code string) int {
	switch code {
	case "BIF", "CLP", "DJF", "GNF", "ISK", "JPY", "KMF", "KRW", "PYG", "RWF", "UGX", "UYI", "VND", "VUV", "XAF",
		"XOF", "XPF":
		return 0
	case "BHD", "IQD", "JOD", "KWD", "LYD", "OMR", "TND":
		return 3
	case "CLF", "UYW":
		return 4
	}
	return 2
}

// currencyCode returns the code for a code or symbol, or "".
func currencyCode(text string) string {
	if code := strings.ToUpper(text); len(code) == 3 && strings.Trim(code, "ABCDEFGHIJKLMNOPQRSTUVWXYZ") == "" {
		return code
	}
	return currencySymbols[text]
}

func inMinorUnits(column, unit string) bool {
	return unit == "minor" || unit == "" && minorUnitName.MatchString(tabular.Normalize(column))
}

// money reads amounts with their currency.
type money struct {
	amount, currency *tabular.Column
	// implied is the currency in a column name such as "Amount (EUR)".
	implied      string
	minor, round bool
}

func newMoney(amount, code *tabular.Column, o Options) money {
	m := money{amount: amount, currency: code, minor: inMinorUnits(amount.Name, o.AmountUnit), round: o.Round}
	if match := unitInName.FindStringSubmatch(amount.Name); match != nil {
		if unit, err := currency.ParseISO(currencyCode(match[1])); err == nil {
			m.implied = unit.String()
		}
	}
	return m
}

func (m money) read(r *tabular.Row) (cents int64, code string) {
	value, symbol := r.Amount(m.amount)
	code = cmp.Or(currencyCode(symbol), m.implied)
	if !r.Missing(m.currency) {
		stated := currencyCode(r.Text(m.currency))
		if stated == "" {
			r.Fail(m.currency, "is not a three-letter currency code such as USD")
		} else if code != "" && code != stated {
			r.Fail(m.amount, "is in %s, but the currency is %s; --map currency= ignores that column", code, stated)
		}
		code = stated
	}
	if code == "" && symbol != "" && symbol != "$" {
		r.NeedOption(m.amount, "does not identify its currency; pass --set currency=CODE")
	}
	if m.minor {
		return m.scale(r, value, 0), code
	}
	return m.scale(r, value, minorDigits(code)), code
}

// scale converts a decimal number to minor units.
func (m money) scale(r *tabular.Row, value string, digits int) int64 {
	f, _ := strconv.ParseFloat(value, 64) // an overflow is out of range below
	f *= math.Pow10(digits)
	_, decimals, _ := strings.Cut(value, ".")
	tolerance := 1e-15
	if len(decimals) >= 6 { // binary floating-point residue, as in 57.159999
		tolerance = 2e-7
	}
	switch {
	case math.Abs(f) > maxCents:
		r.Fail(m.amount, "is above the limit of 10^12 minor units")
	case math.Abs(f-math.Round(f)) <= math.Abs(f)*tolerance:
	case !m.round:
		r.Fail(m.amount, "has more than %d decimals; pass --round, or check --decimal and the currency", digits)
	default: // in decimal, because 1.005 is below the half in binary
		if exact, ok := new(big.Rat).SetString(value); ok {
			f, _ = strconv.ParseFloat(strings.Replace(exact.FloatString(digits), ".", "", 1), 64)
		}
	}
	return int64(math.Round(f))
}
