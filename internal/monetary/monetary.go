// Package monetary knows the currencies, and reads the unit of an amount from its name.
package monetary

import (
	"cmp"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// numericCodes has each ISO 4217 number before its code.
const numericCodes = `
784AED 971AFN 008ALL 051AMD 532ANG 973AOA 032ARS 036AUD 533AWG 944AZN 977BAM 052BBD 050BDT 975BGN 048BHD 108BIF
060BMD 096BND 068BOB 984BOV 986BRL 044BSD 064BTN 072BWP 933BYN 084BZD 124CAD 976CDF 947CHE 756CHF 948CHW 990CLF
152CLP 156CNY 170COP 970COU 188CRC 931CUC 192CUP 132CVE 203CZK 262DJF 208DKK 214DOP 012DZD 818EGP 232ERN 230ETB
978EUR 242FJD 238FKP 826GBP 981GEL 936GHS 292GIP 270GMD 324GNF 320GTQ 328GYD 344HKD 340HNL 191HRK 332HTG 348HUF
360IDR 376ILS 356INR 368IQD 364IRR 352ISK 388JMD 400JOD 392JPY 404KES 417KGS 116KHR 174KMF 408KPW 410KRW 414KWD
136KYD 398KZT 418LAK 422LBP 144LKR 430LRD 426LSL 434LYD 504MAD 498MDL 969MGA 807MKD 104MMK 496MNT 446MOP 929MRU
480MUR 462MVR 454MWK 484MXN 979MXV 458MYR 943MZN 516NAD 566NGN 558NIO 578NOK 524NPR 554NZD 512OMR 590PAB 604PEN
598PGK 608PHP 586PKR 985PLN 600PYG 634QAR 946RON 941RSD 643RUB 646RWF 682SAR 090SBD 690SCR 938SDG 752SEK 702SGD
654SHP 925SLE 694SLL 706SOS 968SRD 728SSP 930STN 222SVC 760SYP 748SZL 764THB 972TJS 934TMT 788TND 776TOP 949TRY
780TTD 901TWD 834TZS 980UAH 800UGX 840USD 997USN 940UYI 858UYU 927UYW 860UZS 926VED 928VES 704VND 548VUV 882WST
950XAF 961XAG 959XAU 955XBA 956XBB 957XBC 958XBD 951XCD 960XDR 952XOF 964XPD 953XPF 962XPT 994XSU 965XUA 886YER
710ZAR 967ZMW 924ZWG 932ZWL`

var (
	codeByNumber = func() map[string]string {
		codes := map[string]string{}
		for _, pair := range strings.Fields(numericCodes) {
			// A spreadsheet drops the leading zeros.
			codes[pair[:3]], codes[strings.TrimLeft(pair[:3], "0")] = pair[3:], pair[3:]
		}
		return codes
	}()
	wordlikeCodes = strings.Fields("ALL TOP TRY CUP MAD PEN SOS BOB GEL MOP BAM CHE")
	minorUnitName = regexp.MustCompile(`(cents?|pence|minor|minorunits?)$`)
	minorUnits    = strings.Fields("cent cents centavos centimes centimos céntimos pence pennies paise paisa kobo öre " +
		"øre ore fils halalas satang kopecks rappen groszy minor subunit subunits smallest")
	word = regexp.MustCompile(`[\p{Lu}\pN]+[\p{Ll}\p{Lo}\pN]*|[\p{Ll}\p{Lo}\pN]+`)
)

// CodeOfNumber returns the code for an ISO 4217 number, or "".
func CodeOfNumber(number string) string { return codeByNumber[number] }

// IsCode reports whether a text is an ISO 4217 code in capitals.
func IsCode(text string) bool {
	return len(text) == 3 && !strings.ContainsAny(text, "0123456789 \n") && strings.Contains(numericCodes, text)
}

// Digits returns the decimals of a currency in ISO 4217, or 2. x/text has the display digits of CLDR, which differ.
func Digits(currency string) int {
	switch cmp.Or(codeByNumber[currency], strings.ToUpper(currency)) {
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

// Provider is a payment provider whose minor units differ from ISO 4217 for some currencies. The zero value follows it.
type Provider string

// The providers.
const (
	Adyen  Provider = "adyen"
	Stripe Provider = "stripe"
)

// providerDigits follows the providers' pages on currencies. Stripe's special cases HUF and TWD concern only payouts.
var providerDigits = map[Provider]map[string]int{
	Adyen:  {"CLP": 2, "CVE": 0, "IDR": 0, "ISK": 2},
	Stripe: {"ISK": 2, "MGA": 0, "UGX": 2},
}

// Digits returns the decimals with which the provider writes a currency.
func (p Provider) Digits(currency string) int {
	if digits, differs := providerDigits[p][strings.ToUpper(currency)]; differs {
		return digits
	}
	return Digits(currency)
}

// ToISO converts an amount from the provider's minor unit to that of ISO 4217.
func (p Provider) ToISO(amount float64, currency string) float64 {
	if p == "" {
		return amount
	}
	shift := Digits(currency) - p.Digits(currency)
	if shift < 0 { // 0.01 is not exact
		return amount / math.Pow10(-shift)
	}
	return amount * math.Pow10(shift)
}

// InMinorUnits reports whether the name of an amount says so, as amount_cents does.
func InMinorUnits(name string) bool {
	words := word.FindAllString(name, -1)
	isMinor := func(w string) bool { return slices.Contains(minorUnits, strings.ToLower(w)) }
	return slices.ContainsFunc(words, isMinor) || minorUnitName.MatchString(strings.ToLower(strings.Join(words, "")))
}

// CurrencyInName returns the last code in a name such as eur_cents, or "". It ignores codes that are also words.
func CurrencyInName(name string) string {
	for _, w := range slices.Backward(word.FindAllString(name, -1)) {
		if code := strings.ToUpper(w); IsCode(code) && !slices.Contains(wordlikeCodes, code) {
			return code
		}
	}
	return ""
}

// Divisor converts the amounts with a name to the major unit of their currency.
func Divisor(name, currency string) float64 {
	if InMinorUnits(name) {
		return math.Pow10(Digits(currency))
	}
	return 1
}

// Format writes an amount with separators of thousands.
func Format(amount float64, decimals int) string {
	if amount < 0 {
		return "-" + Format(-amount, decimals)
	}
	text := strconv.FormatFloat(amount, 'f', decimals, 64)
	whole, _, _ := strings.Cut(text, ".")
	for i := len(whole) - 3; i > 0; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return text
}
