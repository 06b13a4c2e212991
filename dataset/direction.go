package dataset

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/granary-dev/granary/dataset/tabular"
	"github.com/granary-dev/granary/internal/lazyregexp"
)

// entryType is what a column such as "Type" says about a row. A value with words of several classes has the last.
type entryType int

const (
	// An unknownEntry has no known word, and a plainEntry is empty or names a channel such as "online".
	unknownEntry entryType = iota
	plainEntry
	chargeEntry
	debitEntry
	creditEntry
	// An outflow, such as a fee, is no refund, and an inflow, such as a deposit, is no charge.
	outflow
	inflow
	refundEntry
	// An unclearEntry is an unknown code, a step of a payment that has other rows too, or a movement between balances.
	unclearEntry
	unpaidEntry
)

var (
	entryWords = vocabulary(map[entryType]string{
		plainEntry: "online web ecommerce mobile app pos card chip swipe contactless instore retail recurring transaction",
		chargeEntry: "charge charges payment payments purchase purchases sale sales order checkout subscription " +
			"donation paid settled captured authorised authorized authorisation authorization zahlung kartenzahlung " +
			"kauf lastschrift paiement achat pago compra venta pagamento",
		outflow: "fee fees transfer withdrawal adjustment",
		inflow:  "deposit topup salary income cashin",
		refundEntry: "refund refunds refunded return returned reversal reversed chargeback dispute creditnote " +
			"creditmemo rückerstattung erstattung rückzahlung gutschrift remboursement reembolso devolución estorno",
		unclearEntry: "payout conversion hold reserve sentforsettle sentforrefund received capture cancellation " +
			"generalauthorization",
		unpaidEntry: "failed failure refused declined denied rejected canceled cancelled void voided expired error memo",
	})
	// sideWords must be a whole value, because "credit card" is no side.
	sideWords = vocabulary(map[entryType]string{
		debitEntry:  "debit débit débito debet dr db d dbit out outgoing expense soll af achdebit directdebit",
		creditEntry: "credit crédit crédito cr c crdt in incoming haben bij achcredit directcredit",
	})

	typeColumn = lazyregexp.MustCompile(`^(transaction|trans|tran|tx|txn|record|event|entry|operation)?(type|kind)$|` +
		`^(eventcode|reportingcategory|object|balanceimpact)$`)
	// Every value of a sideColumn must be known.
	sideColumn = lazyregexp.MustCompile(
		`^(transaction|tx|txn)?(direction|debit(or)?credit|credit(or)?debit|drcr|crdr|dc|cd|` +
			`cdtdbt|inout|sollhaben|afbij)(ind|indicator|flag|code|type)?$`)
	refundColumn = lazyregexp.MustCompile(`^(is)?(refund|return|reversal)(flag)?$`)
	// A balanceColumn marks the statement of an account.
	balanceColumn = lazyregexp.MustCompile(
		`^(running|closing|account|available|ledger)?(bal|balance|saldo|solde)([a-z]{3})?$`)

	// sidePairs name a column of debits and one of credits.
	sidePairs = [][2]string{
		{"debit", "credit"}, {"debitamount", "creditamount"}, {"debits", "credits"}, {"withdrawal", "deposit"},
		{"withdrawals", "deposits"}, {"withdrawalamt", "depositamt"}, {"paidout", "paidin"}, {"moneyout", "moneyin"},
		{"outflow", "inflow"}, {"soll", "haben"},
	}
)

func classifySide(text string) entryType {
	return cmp.Or(sideWords[tabular.Normalize(text)], map[string]entryType{"-": debitEntry, "+": creditEntry}[text])
}

func classifyEntry(text string) (class entryType) {
	whole, refundWords := tabular.Normalize(text), 0
	if class = cmp.Or(sideWords[whole], entryWords[whole]); class != unknownEntry {
		return class
	}
	if len(whole) <= 2 && strings.Trim(whole, "0123456789") != "" {
		return unclearEntry
	}
	for _, word := range tabular.Words(text) {
		// "Payment received" is a payment, whereas Adyen's "Received" is its first step.
		if word != "received" {
			class = max(class, entryWords[word])
		}
		if entryWords[word] == refundEntry || word == "fee" {
			refundWords++
		}
	}
	if class == refundEntry && refundWords > 1 { // such as "chargeback reversal"
		return unclearEntry
	}
	return class
}

func classifyRefundFlag(text string) entryType {
	switch value, ok := parseFlag(text); {
	case value:
		return refundEntry
	case !ok && strings.ContainsAny(text, "123456789"):
		return unclearEntry
	}
	return plainEntry
}

type typeReader struct {
	column   *tabular.Column
	classify func(string) entryType
	// chosen means that --where or --refund-if says what the column's values mean, and strict that all must be sides.
	chosen, strict bool
	// signed means that the column's sides do not apply.
	signed bool
}

// signs counts amounts.
type signs struct{ positive, negative int }

// direction tells charges from refunds: by a type such as "refund", by the side of the account, or by the sign.
type direction struct {
	table  *tabular.Table
	amount *tabular.Column
	// debits and credits are set if the amount has two columns.
	debits, credits *tabular.Column
	types           []typeReader
	refundIf        tabular.Filter
	// charges is Options.Charges.
	charges string
	// census has the signs on each side in the whole file, once they are needed.
	census *[3]signs
	// These count the rows that a side or sign decided.
	bySide, bySign signs
	marked         bool
	// hasBalance means that the file has a balanceColumn.
	hasBalance bool
	// refunders has the first merchants with a refund that only its sign marks.
	refunders map[string]bool
}

const maxRefunders = 1000

func newDirection(t *tabular.Table, amount *tabular.Column, o Options) (d *direction, err error) {
	d = &direction{table: t, amount: amount, charges: o.Charges, refunders: map[string]bool{}}
	if d.refundIf, err = t.NewFilter("--refund-if", o.RefundIf); err != nil {
		return nil, err
	}
	d.findSides()
	for _, c := range t.Spare() {
		name := tabular.Normalize(c.Name)
		reader := typeReader{column: c, chosen: t.Where.Lists(c) || d.refundIf.Reads(c)}
		switch {
		case sideColumn.MatchString(name):
			reader.classify, reader.strict = memo(classifySide), true
		case typeColumn.MatchString(name):
			reader.classify = memo(classifyEntry)
		case refundColumn.MatchString(name):
			reader.classify = memo(classifyRefundFlag)
		default:
			d.hasBalance = d.hasBalance || balanceColumn.MatchString(name)
			continue
		}
		// PayPal's amounts have signs, and its sides are the merchant's.
		reader.signed = name == "balanceimpact" || d.refundIf.Reads(c)
		c.Field = "type"
		t.Columns, d.types = append(t.Columns, c), append(d.types, reader)
	}
	return d, nil
}

// findSides recognizes an amount in two columns. If only one of them is mapped, its rows are the charges.
func (d *direction) findSides() {
	parts := d.table.Parts(d.amount)
	if len(parts) == 1 {
		for _, other := range d.table.Spare() {
			if isCredit := areSides(other, parts[0]); isCredit || areSides(parts[0], other) {
				if isCredit {
					d.charges = cmp.Or(d.charges, "credit")
				}
				d.amount.Join(other)
				parts = append(parts, other)
				break
			}
		}
	}
	// Other joined columns, such as a number and its currency, are one value.
	isText := func(c *tabular.Column) bool {
		first := d.table.FirstValue(c)
		return first != "" && !strings.ContainsAny(first, "0123456789") && !tabular.IsNumber(first)
	}
	if len(parts) == 2 && !slices.ContainsFunc(parts, isText) {
		if d.debits, d.credits = parts[0], parts[1]; areSides(d.credits, d.debits) {
			d.debits, d.credits = d.credits, d.debits
		}
	}
}

func areSides(debits, credits *tabular.Column) bool {
	a, b := tabular.Normalize(debits.Name), tabular.Normalize(credits.Name)
	return a != b && slices.ContainsFunc(sidePairs, func(pair [2]string) bool {
		return strings.Replace(a, pair[0], pair[1], 1) == b
	})
}

// unpaid returns why a row's type is no payment, or "".
func (d *direction) unpaid(r *tabular.Row) string {
	for _, t := range d.types {
		if t.classify(r.Text(t.column)) == unpaidEntry && !d.table.Where.Lists(t.column) {
			return t.column.Name + "=" + cmp.Or(classifyStatus(r.Text(t.column)).word, "memo")
		}
	}
	return ""
}

// locate returns the column that has a row's amount, and the side that this column or a type gives it.
func (d *direction) locate(r *tabular.Row) (*tabular.Column, tabular.Side) {
	if d.debits != nil {
		if sign, _ := r.Sign(d.credits); sign != 0 || r.Missing(d.debits) && !r.Missing(d.credits) {
			return d.credits, tabular.Credit
		}
		return d.debits, tabular.Debit
	}
	for _, t := range d.types {
		switch class := t.classify(r.Text(t.column)); {
		case t.signed:
		case class == debitEntry:
			return d.amount, tabular.Debit
		case class == creditEntry:
			return d.amount, tabular.Credit
		}
	}
	return d.amount, tabular.NoSide
}

func (s *signs) add(sign int64) {
	if sign > 0 {
		s.positive++
	} else if sign < 0 {
		s.negative++
	}
}

func (s signs) total() int { return s.positive + s.negative }

func (d *direction) signs() *[3]signs {
	if d.census == nil {
		d.census = new([3]signs)
		for r, err := range d.table.Rows() { // errors are left to the main pass
			if err == nil && r.Err == nil {
				c, side := d.locate(r)
				sign, mark := r.Sign(c)
				d.census[cmp.Or(mark, side)].add(int64(sign))
			}
		}
	}
	return d.census
}

// read returns a row's amount, which is negative for a refund.
func (d *direction) read(r *tabular.Row, m *money, merchant string) (cents int64, currency string) {
	c, side := d.locate(r)
	cents, currency, mark := m.read(r, c)
	other := d.debits
	if c == d.debits {
		other = d.credits
	}
	if other != nil && !r.Missing(other) {
		if also, _, _ := m.read(r, other); also != 0 {
			r.Fail(d.amount, "has both a debit and a credit")
		}
	}
	isRefund := len(d.refundIf) > 0 && d.refundIf.Matches(r)
	for _, t := range d.types {
		class := t.classify(r.Text(t.column))
		isRefund = isRefund || class == refundEntry
		if !t.chosen && (class == unclearEntry || t.strict && class == unknownEntry && !r.Missing(t.column)) {
			d.ask(r, t.column, "may be neither a charge nor a refund")
		}
	}
	if isRefund {
		return min(cents, -cents), currency
	}
	d.marked = d.marked || mark != tabular.NoSide
	if cents, ok := d.applySide(cents, side, mark); ok {
		d.bySide.add(cents)
		return cents, currency
	}
	if d.charges == "negative" {
		return -cents, currency
	}
	d.bySign.add(cmp.Or(cents, 1))
	if cents < 0 && len(d.refunders) < maxRefunders {
		d.refunders[strings.Clone(merchant)] = true
	}
	for _, t := range d.types {
		switch class := t.classify(r.Text(t.column)); {
		case t.chosen || r.Missing(t.column):
		case class == outflow && cents < 0, class == inflow && cents > 0:
			d.ask(r, t.column, "would be a "+transactionType(cents < 0)+" (in a bank statement, pass --charges negative)")
		case d.charges != "":
		case class == unknownEntry:
			d.ask(r, t.column, "is not a known type (if signs mark the refunds, pass --charges positive or negative)")
		case class == chargeEntry && cents < 0:
			d.ask(r, t.column, "has a negative amount (pass --charges negative for a purchase, or positive for a refund)")
		}
	}
	return cents, currency
}

func (d *direction) ask(r *tabular.Row, c *tabular.Column, problem string) {
	text := r.Text(c)
	r.NeedOption(c, "%s; leave out such rows with --where %s, list the types to import with --where %s, "+
		"mark refunds with --refund-if, or pass --ignore %s",
		problem, tabular.Quote(c.Name+"!="+text), tabular.Quote(c.Name+"=A|B"), tabular.Quote(c.Name))
}

// applySide returns the amount as a charge or refund, unless its sign has to decide.
func (d *direction) applySide(cents int64, side, mark tabular.Side) (int64, bool) {
	if len(d.types) == 0 && side == tabular.NoSide && mark == tabular.NoSide {
		return 0, false
	}
	census := d.signs()
	isSigned := slices.ContainsFunc(census[:], func(s signs) bool { return s.negative > 0 })
	if mark == tabular.NoSide && d.debits == nil && (d.charges == "negative" || d.charges == "positive" && isSigned) {
		return 0, false
	}
	// A side's amounts have one usual sign, and the other sign reverses an entry.
	switch side = cmp.Or(mark, side); {
	case side != tabular.NoSide && census[side].negative > census[side].positive:
		cents = -cents
	case side != tabular.NoSide:
	case census[tabular.Debit].negative > census[tabular.Debit].positive && !d.marked:
		side = tabular.Credit // in a statement with negative debits, so that a negative amount is a debit too
	default:
		return 0, false
	}
	if (side == tabular.Credit) != (d.charges == "credit") {
		cents = -cents
	}
	return cents, true
}

// check asks for Options.Charges where the default has made implausible refunds.
func (d *direction) check(all iter.Seq2[Transaction, error]) error {
	switch {
	case d.charges != "":
	case d.bySign.negative >= max(d.bySign.positive, 2):
		return d.askForSign("")
	case d.bySide.negative > max(d.bySide.positive+d.bySign.positive, 1):
		return fmt.Errorf("%d of %d amounts are credits; pass --charges credit if they are purchases, as in a "+
			"merchant's export, or --charges debit if they are refunds; --ignore COLUMN ignores a column of card types",
			d.bySide.negative, d.bySide.total()+d.bySign.total())
	case d.marked && d.census[tabular.Credit].total() == 0 && d.census[tabular.NoSide].positive > 0:
		return errors.New("some amounts are marked DR and others not at all; pass --charges negative if those are " +
			"refunds, or --charges positive if they are purchases")
	case d.bySign.negative > 0 && d.hasBalance:
		return d.askForSign(", and the file has balances like a bank statement")
	case d.bySign.negative > 1:
		return d.checkRefunders(all)
	}
	return nil
}

// checkRefunders recognizes a statement with more deposits than purchases: its payers are not its shops.
func (d *direction) checkRefunders(all iter.Seq2[Transaction, error]) error {
	half := len(d.refunders) / 2
	for t, err := range all {
		if t.Cents >= 0 {
			delete(d.refunders, t.Merchant)
		}
		if err != nil || len(d.refunders) <= half {
			return err
		}
	}
	return d.askForSign(", and most of their merchants have no positive amount")
}

func (d *direction) askForSign(evidence string) error {
	return fmt.Errorf("%d of %d amounts are negative%s; pass --charges negative if they are purchases, "+
		"or --charges positive if they are refunds", d.bySign.negative, d.bySign.total(), evidence)
}
