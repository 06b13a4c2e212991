package dataset

import (
	"cmp"
	"slices"
	"strings"

	"golang.org/x/text/currency"

	"github.com/granary-dev/granary/dataset/tabular"
	"github.com/granary-dev/granary/internal/lazyregexp"
	"github.com/granary-dev/granary/internal/monetary"
)

var (
	// Symbols that several currencies share, such as $ and ¥, are absent.
	currencySymbols = map[string]string{
		"€": "EUR", "£": "GBP", "₹": "INR", "₩": "KRW", "₽": "RUB", "₺": "TRY", "₪": "ILS", "₫": "VND", "zł": "PLN",
		"Kč": "CZK", "US$": "USD", "R$": "BRL", "CA$": "CAD", "A$": "AUD", "NZ$": "NZD", "HK$": "HKD", "MX$": "MXN",
		"JP¥": "JPY", "CN¥": "CNY",
	}
	currencyNames = map[string]string{"yen": "JPY", "円": "JPY", "won": "KRW", "원": "KRW"}
	symbolInName  = lazyregexp.MustCompile(`(?:\b[A-Z]{1,2})?\p{Sc}|\bkr\b|zł|Kč`)
	currencyWords = []string{"currency", "ccy", "curr", "währung", "waehrung", "devise", "moneda", "moeda"}
)

// currencyCode returns the code for a code, number or symbol, or "".
func currencyCode(text string) string {
	if code := strings.ToUpper(text); len(code) == 3 && strings.Trim(code, "ABCDEFGHIJKLMNOPQRSTUVWXYZ") == "" {
		return code
	} else if code := monetary.CodeOfNumber(text); code != "" {
		return code
	}
	return currencySymbols[text]
}

// currencyInName returns the code or symbol in a column name such as "Amount (EUR)", or "".
func currencyInName(name string) string {
	words := tabular.Words(name)
	for i, word := range slices.Backward(words) {
		unit, err := currency.ParseISO(word)
		if code := unit.String(); err == nil && len(words) > 1 && (i == len(words)-1 || monetary.CurrencyInName(code) != "") {
			return code
		} else if currencyNames[word] != "" {
			return currencyNames[word]
		}
	}
	return symbolInName.FindString(name)
}

// IsCurrency reports whether a text is the code or symbol of a currency.
func IsCurrency(text string) bool {
	code := strings.ToUpper(text)
	isCode := monetary.IsCode(code)
	return text != "" && (isCode || symbolInName.FindString(text) == text)
}

// NamesCurrency reports whether a column's name says which currency it is in, as amount_usd does.
func NamesCurrency(name string) bool { return currencyInName(name) != "" }

// CurrencyColumn returns the column that is most likely to have the currency of an amount, judging by names, or nil.
func CurrencyColumn(t *tabular.Table, amount *tabular.Column) *tabular.Column {
	own, other := findCurrency(t, amount)
	return cmp.Or(own, other)
}

// findCurrency returns the column that has the currency of an amount, such as "Net Currency" for "Net Amount" and
// amount.currency for amount.value, and another column of currencies. Either may be nil.
func findCurrency(t *tabular.Table, amount *tabular.Column) (own, other *tabular.Column) {
	amountWords, longest := tabular.Words(amount.Name), -1
	for _, c := range t.Spare() {
		words := tabular.Words(c.Name)
		if !slices.ContainsFunc(words, func(word string) bool { return slices.Contains(currencyWords, word) }) {
			continue
		}
		words = slices.DeleteFunc(words, func(word string) bool {
			return slices.Contains(currencyWords, word) || word == "code" || word == "iso"
		})
		switch {
		case slices.ContainsFunc(words, func(word string) bool { return !slices.Contains(amountWords, word) }):
			if other == nil && currencyCode(t.FirstValue(c)) != "" {
				other = c
			}
		case len(words) > longest && currencyCode(t.FirstValue(c)) != "":
			own, longest = c, len(words)
		}
	}
	return own, other
}
