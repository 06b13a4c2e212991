package starter

import (
	"slices"
	"strings"

	"github.com/granary-dev/granary/dataset"
	"github.com/granary-dev/granary/dataset/tabular"
	"github.com/granary-dev/granary/internal/lazyregexp"
)

// kind is what the values of a key stand for. Entities are listed in this order.
type kind int

const (
	person kind = iota
	// instrument is something that one person uses.
	instrument
	// counterpart is something that many people deal with.
	counterpart
	origin
	unknown
)

var (
	kindWords = map[kind][]string{
		person: strings.Fields("user username login customer cust client account acct member player buyer payer sender " +
			"person shopper subscriber visitor applicant employee cardholder uid"),
		instrument: strings.Fields("card cc pan email mail phone mobile msisdn iban wallet"),
		counterpart: strings.Fields("merchant terminal shop store seller vendor payee recipient receiver " +
			"beneficiary branch"),
		origin: strings.Fields("device fingerprint ip cookie browser host"),
	}
	// idWords end the name of an identifier, and keySuffixes that of a key.
	idWords     = strings.Fields("id uuid guid key ref reference")
	numberWords = strings.Fields("no nr num number")
	keySuffixes = slices.Concat(strings.Fields("code hash token name address addr"), numberWords, idWords)
	// codeWords end the name of digits that are no quantity.
	codeWords = slices.Concat(strings.Fields("code zip zipcode postcode bin mcc asn"), numberWords, idWords)
	timeWords = strings.Fields("time timestamp datetime date ts at created epoch")
	// eventWords name the time of an event, and otherTimeWords that of a later step or of another event.
	eventWords     = strings.Fields("order purchase invoice transaction trans tx txn sale booking event login timestamp")
	otherTimeWords = strings.Fields("estimated expected planned scheduled required due deadline expiry expires " +
		"expiration until ship shipped shipping delivery delivered approved completed settled settlement posted value " +
		"closed end updated modified refund return returned canceled cancelled first last previous next")
	// periodWords name a part of a time.
	periodWords = strings.Fields("year yr quarter qtr month week weekday day dow hour date time period")
	// sumWords name the amount of a whole event, unless unitWords make it that of one piece, or a count.
	sumWords    = strings.Fields("amount amt cents total sales revenue betrag bedrag montant importe importo")
	unitWords   = strings.Fields("unit units each per qty quantity count items")
	amountWords = slices.Concat(sumWords, strings.Fields("price gross"))
	// quantityWords name a measurement or its unit.
	quantityWords = strings.Fields("count qty quantity size length bytes weight distance duration age score balance " +
		"limit fee cost value points ms seconds minute minutes hour hours day days week month year step rating stars")
	// moneyWords end the name of an amount other than the event's.
	moneyWords = strings.Fields("shipping freight postage tax taxes vat duty duties discount discounts tip tips fees " +
		"subtotal net markup commission interchange surcharge refund cashback credit debit")
	// flagPrefixes start the name of a yes or no, and flagWords end it.
	flagPrefixes = strings.Fields("is has was had can did does should accepts requires allow allows uses")
	flagWords    = strings.Fields("flag bool active valid present match paid success successful online international " +
		"foreign recurring taxable livemode test new")
	// checkWords name the result of a check, which has more letters than Y and N.
	checkWords = strings.Fields("avs cvv cvc check 3d 3ds")
	// countWords make a quantity of any name, as in orders_per_country.
	countWords = strings.Fields("count n num per since avg mean sum distinct min max time days")
	// groupingWords end the name of a category, and codeWord matches anywhere in it.
	groupingWords = strings.Fields("type kind status state category class group segment channel method mode reason " +
		"result response country region city branch currency ccy language brand network protocol port product item " +
		"basket cart order invoice session")
	codeWord  = lazyregexp.MustCompile(`^((zip|postal|plz|mcc|sic|naics|iin|eci|sku)\d?|last4|[a-z]+(code|type))$`)
	cardWords = strings.Fields("card cc pan cardnumber cardno ccnum creditcard")
	// fromWords and toWords name the two sides of an event.
	fromWords   = strings.Fields("from source src sender payer debtor orig origin originator")
	toWords     = strings.Fields("to target dst dest destination receiver recipient payee beneficiary creditor")
	outcomeWord = lazyregexp.MustCompile(
		`^(is|has)?(fraud.*|chargebacks?|chargedback|cbk|disputed?|refunded|label(l?ed)?)$`)
)

// wordsOf also splits a name without capitals or punctuation, such as CUSTOMERNAME, if both parts are known.
func wordsOf(name string) (words []string) {
	heads := slices.Concat(kindWords[person], kindWords[instrument], kindWords[counterpart], kindWords[origin],
		productWords, eventWords, otherTimeWords, periodWords, amountWords, unitWords)
	tails := slices.Concat(keySuffixes, amountWords, []string{"date", "time", "each"})
	for _, word := range tabular.Words(name) {
		i := slices.IndexFunc(heads, func(head string) bool {
			tail, ok := strings.CutPrefix(word, head)
			return ok && slices.Contains(tails, tail)
		})
		if i >= 0 {
			words, word = append(words, heads[i]), word[len(heads[i]):]
		}
		words = append(words, word)
	}
	return words
}

func (c *column) isUsual(field string) bool {
	return slices.Contains(dataset.UsualNames(field), tabular.Normalize(c.title))
}

func (c *column) hasWord(words []string) bool {
	return slices.ContainsFunc(c.words, func(word string) bool { return slices.Contains(words, word) })
}

func (c *column) endsWith(words []string) bool {
	return len(c.words) > 0 && slices.Contains(words, c.words[len(c.words)-1])
}

func (c *column) namesTime() bool { return c.isUsual("time") || c.hasWord(timeWords) }

func (c *column) namesAmount() bool { return c.isUsual("amount") || c.hasWord(amountWords) }

func (c *column) namesQuantity() bool {
	return c.namesAmount() || c.hasWord(quantityWords) || c.endsWith(moneyWords)
}

// namesSide takes nameOrig and account_to, but not a source or target with few values, which is a category.
func (c *column) namesSide() bool {
	return (c.endsWith(fromWords) || c.endsWith(toWords)) && c.distinct() >= minKeys
}

func (c *column) namesCode() bool {
	return c.isUsual("id") || c.endsWith(codeWords) || c.kind() != unknown && c.distinct() > 2 && !c.fractional
}

// subject returns the words of a name without those that only make it a key, as in "Customer ID".
func (c *column) subject() []string {
	words := c.words
	for len(words) > 1 && slices.Contains(keySuffixes, words[len(words)-1]) {
		words = words[:len(words)-1]
	}
	return words
}

// isOf reports whether the subject ends with one of some words.
func (c *column) isOf(words []string) bool {
	subject := c.subject()
	return len(subject) > 0 && slices.Contains(words, subject[len(subject)-1])
}

// kind takes "Card No" for a card, but not "card_type".
func (c *column) kind() kind {
	if c.hasWord(cardWords) && c.endsWith([]string{"fingerprint"}) {
		return instrument
	}
	if name := strings.Join(c.subject(), " "); name == "company account" || name == "merchant account" {
		return counterpart
	}
	for k := range unknown {
		if c.isOf(kindWords[k]) {
			return k
		}
	}
	switch {
	case c.isUsual("account"):
		return person
	case c.isUsual("merchant"):
		return counterpart
	}
	return unknown
}
