package dataset

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"math/big"
	"slices"
	"strconv"
	"strings"

	"github.com/granary-dev/granary/dataset/tabular"
	"github.com/granary-dev/granary/internal/lazyregexp"
	"github.com/granary-dev/granary/internal/monetary"
)

const maxCents = 1e12

var (
	scaledUnit = lazyregexp.MustCompile(
		`(?i)(^|[^a-z])(thousands?|millions?|micros|millis|milliunits|nanos|000s?|1000s?)([^a-z]|$)|\([$€£]?k\)`)
	unitColumns = strings.Fields("amountunit amountunits exponent currencyexponent amountexponent minorunit minorunits " +
		"decimals decimalplaces")
	// apiColumns, nestedName and apiID occur in the objects of payment APIs, which count in minor units.
	apiColumns = strings.Fields("object entity livemode pspReference amount_captured")
	nestedName = lazyregexp.MustCompile(`^\w+(\.\w+)+$`)
	apiID      = lazyregexp.MustCompile(`^(ch|pi|py)_|^[a-z]{2,5}_[A-Za-z0-9]{14,}$`)
)

// providerByMember has a member that only the objects of each provider have.
var providerByMember = map[string]monetary.Provider{"pspReference": monetary.Adyen, "livemode": monetary.Stripe}

func inMinorUnits(column, unit string) bool {
	return unit == "minor" || unit == "" && monetary.InMinorUnits(column)
}

// money reads amounts with their currency.
type money struct {
	// unrelated is a column of currencies that may belong to another amount.
	currency, unrelated *tabular.Column
	// implied is the code or symbol in the name of the amount's column.
	implied      string
	minor, round bool
	// unitOpen means that nothing has settled the unit yet, and matters that an amount depends on it.
	unitOpen, matters bool
	// fromAPI means that the rows look like those of a payment API.
	fromAPI bool
	// provider is set if the rows are objects of that API.
	provider monetary.Provider
}

// newMoney may replace *code with the column that belongs to the amount.
func newMoney(t *tabular.Table, amount, code *tabular.Column, o Options) (*money, error) {
	m := &money{
		currency: code, implied: currencyInName(amount.Name), minor: inMinorUnits(amount.Name, o.AmountUnit),
		round: o.Round, fromAPI: nestedName.MatchString(amount.Name),
	}
	if m.unitOpen = o.AmountUnit == "" && !m.minor; m.unitOpen && scaledUnit.MatchString(amount.Name) {
		return nil, fmt.Errorf("the amounts in %q are scaled; convert them, or pass --amount-unit major or minor "+
			"to read them as written", amount.Name)
	}
	for _, name := range apiColumns {
		m.fromAPI = m.fromAPI || slices.Contains(t.Header, name)
	}
	for _, name := range t.Header {
		m.provider = cmp.Or(m.provider, providerByMember[name[strings.LastIndex(name, ".")+1:]])
	}
	for _, c := range t.Spare() {
		name := tabular.Normalize(c.Name)
		if m.unitOpen && (slices.Contains(unitColumns, name) || name == "unit" && inMinorUnits(t.FirstValue(c), "")) {
			return nil, fmt.Errorf("the column %q may give the unit of the amounts; pass --amount-unit minor "+
				"if they are in cents, or --amount-unit major", c.Name)
		}
	}
	if t.Given("currency") {
		return m, nil
	}
	switch own, other := findCurrency(t, amount); {
	case own != nil && (!code.Present() || len(tabular.Words(own.Name)) > 1):
		own.Field = code.Field
		*code = *own
	case other != nil && !code.Present() && currencyCode(m.implied) == "":
		m.unrelated = other
	}
	return m, nil
}

// read returns the amount in a column, which is the amount field or another in the same currency.
func (m *money) read(r *tabular.Row, c *tabular.Column) (cents int64, code string, side tabular.Side) {
	var digits int
	amount := r.Amount(c, func(symbol string) int {
		if code = m.code(r, c, symbol); !m.minor {
			digits = monetary.Digits(code)
		}
		return digits
	})
	if m.unitOpen && r.Err == nil {
		m.unitOpen, m.matters = !strings.Contains(amount.Value, ".") && amount.Currency == "", m.matters || digits > 0
	}
	cents = m.scale(r, c, amount.Value, digits)
	if m.minor {
		cents = int64(math.Round(m.provider.ToISO(float64(cents), code)))
	}
	return cents, code, amount.Side
}

// code returns the currency of an amount, given the code or symbol in its cell.
func (m *money) code(r *tabular.Row, c *tabular.Column, symbol string) string {
	code := cmp.Or(currencyCode(symbol), currencyCode(m.implied))
	if !r.Missing(m.currency) {
		stated := currencyCode(r.Name(m.currency))
		if stated == "" {
			r.Fail(m.currency, "is not a currency code such as USD or 840")
		} else if code != "" && code != stated {
			r.Fail(c, "is in %s, but the currency is %s; --map currency= ignores that column", code, stated)
		}
		code = stated
	}
	switch symbol = cmp.Or(symbol, m.implied); {
	case code != "":
	case m.unrelated != nil:
		r.NeedOption(c, "may be in the currency of the column %q; if so, pass --map %s, or else --set currency=CODE "+
			"or --ignore %s", m.unrelated.Name, tabular.Quote("currency="+m.unrelated.Name), tabular.Quote(m.unrelated.Name))
	case symbol != "" && symbol != "$":
		r.NeedOption(c, "is in %s, which does not identify a currency; pass --set currency=CODE", symbol)
	}
	return code
}

// observe looks for the marks of Stripe and similar APIs: their ids, or Unix times with currencies in lower case.
func (m *money) observe(r *tabular.Row, id string, time *tabular.Column) {
	if m.unitOpen && !m.fromAPI {
		code := r.Text(m.currency)
		m.fromAPI = apiID.MatchString(id) || m.currency.Constant == "" && code != strings.ToUpper(code) &&
			tabular.IsNumber(r.Text(time))
	}
}

// check asks for the unit if the rows seem to come from an API and no amount has decimals.
func (m *money) check() error {
	if m.unitOpen && m.matters && m.fromAPI {
		return errors.New("the amounts are whole numbers, and the rows look like those of a payment API such as " +
			"Stripe or Adyen, which counts in cents; pass --amount-unit minor, or --amount-unit major if they are not cents")
	}
	return nil
}

// scale converts a decimal number to minor units.
func (m *money) scale(r *tabular.Row, c *tabular.Column, value string, digits int) int64 {
	f, _ := strconv.ParseFloat(value, 64) // an overflow is out of range below
	f *= math.Pow10(digits)
	_, decimals, _ := strings.Cut(value, ".")
	tolerance := 1e-15
	if len(decimals) >= 6 { // binary floating-point residue, as in 57.159999
		tolerance = 2e-7
	}
	switch {
	case math.Abs(f) > maxCents:
		r.Fail(c, "is above the limit of 10^12 minor units")
	case math.Abs(f-math.Round(f)) <= math.Abs(f)*tolerance:
	case !m.round:
		r.Fail(c, "has more than %d decimals; pass --round, or check --decimal and the currency", digits)
	default: // in decimal, because 1.005 is below the half in binary
		if exact, ok := new(big.Rat).SetString(value); ok {
			f, _ = strconv.ParseFloat(strings.Replace(exact.FloatString(digits), ".", "", 1), 64)
		}
	}
	return int64(math.Round(f))
}
