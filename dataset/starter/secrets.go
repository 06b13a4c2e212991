package starter

import (
	"fmt"
	"slices"
	"strings"

	"github.com/granary-dev/granary/internal/excerpt"
	"github.com/granary-dev/granary/internal/lazyregexp"
)

// What a column holds that should not be stored.
const (
	cardNumbers   = "card numbers"
	securityCodes = "security codes"
	trackData     = "magnetic stripe data"
)

// roundedIDs is the reason for leaving out a column in which different ids have merged.
const roundedIDs = "ids that a spreadsheet has rounded"

// minCards is the number of valid check digits that is more than chance, in a column that is not named like a card.
const minCards = 5

var (
	longNumber = lazyregexp.MustCompile(`^\d{13,19}$`)
	// The prefixes tell cards from IMEIs and other numbers with the same check digit.
	cardNumber = lazyregexp.MustCompile(`^([2-68]\d{15}|[3-6]\d{16,18}|3[47]\d{13}|3[0689]\d{12}|4\d{12})$`)
	cardMarks  = strings.NewReplacer(" ", "", "-", "", ",", "", ".", "", "'", "", "\u00a0", "")
	track      = lazyregexp.MustCompile(`^(%?B\d{13,19}\^|;?\d{13,19}=\d{7})`)
	// A "pin code" is a postal code in India.
	securityName = lazyregexp.MustCompile(
		`cv[vc]|\b(cv2|cvn|cvd|csc|cav2)\b|\bpin$|\bsec(urity)? ?(code|number)|\bcard ?(code|cid|verification)`)
	securityCode = lazyregexp.MustCompile(`^\d{3,4}$`)
)

// secret returns what a column holds that should not be stored, or "".
func (c *column) secret() string {
	long, cards, codes := 0, 0, 0
	for _, text := range c.examples {
		digits := cardMarks.Replace(strings.TrimSuffix(text, ".0"))
		switch {
		case track.MatchString(text):
			return trackData
		case cardNumber.MatchString(digits) && hasLuhnDigit(digits):
			cards++
		case longNumber.MatchString(digits):
			long++
		case securityCode.MatchString(digits):
			codes++
		}
	}
	switch {
	case cards > long && (cards >= minCards || c.hasWord(cardWords)):
		return cardNumbers
	case 2*codes > len(c.examples) && securityName.MatchString(strings.Join(c.words, " ")):
		return securityCodes
	}
	return ""
}

func hasLuhnDigit(digits string) bool {
	sum := 0
	for i := range len(digits) {
		n := int(digits[len(digits)-1-i]-'0') * (1 + i%2)
		sum += n/10 + n%10
	}
	return sum%10 == 0
}

// omitSecrets keeps card data out of the app and its import, unless the user has chosen the column.
func (d *Draft) omitSecrets() {
	for _, c := range d.columns {
		switch secret := c.secret(); {
		case secret == "":
		case c.chosen || c.Field != "":
			d.warn("%q holds %s, which the app will store and show unmasked", excerpt.Of(c.Name), secret)
		default:
			c.omitted = secret
			d.Ignore = append(d.Ignore, c.Name)
			d.warn("%q holds %s, so the app and its import leave it out", excerpt.Of(c.Name), secret)
		}
	}
}

// checkCardKey refuses to let a shop or a country decide because the card's only key was left out.
func (d *Draft) checkCardKey() error {
	i := slices.IndexFunc(d.columns, func(c *column) bool {
		return c.omitted == cardNumbers || c.omitted == roundedIDs && c.kind() <= instrument
	})
	if i < 0 || len(d.entities) > 0 && (d.entities[0].chosen || d.entities[0].kind() <= instrument) {
		return nil
	} else if d.columns[i].omitted == roundedIDs {
		return fmt.Errorf("%q holds %s; export the column as text, or choose a key with --entity COLUMN, which may be "+
			"this one if its ids really end in zeros", excerpt.Of(d.columns[i].Name), roundedIDs)
	}
	return fmt.Errorf("%q holds card numbers, which an app would store unmasked, and no other column is named like a "+
		"card or customer; export your payment provider's card fingerprint instead, or choose a key with --entity COLUMN",
		excerpt.Of(d.columns[i].Name))
}
