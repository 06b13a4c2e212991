package dataset

import (
	"slices"
	"strings"

	"github.com/granary-dev/granary/dataset/tabular"
	"github.com/granary-dev/granary/internal/lazyregexp"
)

type status int

// A value with words of several classes has the last of them, so "payment failed" is unpaid.
const (
	unknownStatus status = iota
	paid
	refundedStatus
	unpaid
)

var (
	statusWords = vocabulary(map[status]string{
		paid: "paid succeeded success successful complete completed settled captured approved accepted authorized " +
			"authorised posted booked cleared processed confirmed ok done executed charged available disputed 00 000 " +
			"abgeschlossen gebucht terminé effectué completado aprobado aprovado",
		refundedStatus: "refunded refund reversed reversal returned chargeback",
		unpaid: "failed failure fail unsuccessful declined decline denied refused rejected blocked error canceled " +
			"cancelled void voided expired abandoned reverted unpaid uncaptured incomplete pending processing requires " +
			"awaiting fehlgeschlagen abgelehnt storniert ausstehend refusé annulé rechazado cancelado",
	})

	// Every value of a statusColumn must be known. A looseColumn may be about something else, such as a US state.
	statusColumn = lazyregexp.MustCompile(`^(transaction|payment)(state|result)$|^responsecode$|` +
		`^(transaction|trans|tx|txn|payment|charge|financial|auth|authori[sz]ation)?status$`)
	looseColumn = lazyregexp.MustCompile(`^(state|result|resultcode|outcome|orderstatus)$`)
	// The name of a flagColumn is a status, which applies if its value is true.
	flagColumn = lazyregexp.MustCompile(
		`^(?:is)?(success|successful|succeeded|paid|captured|approved|failed|declined|voided|cancell?ed|pending|refunded)$`)
)

func vocabulary[T comparable](lists map[T]string) map[string]T {
	classes := map[string]T{}
	for class, list := range lists {
		for _, word := range strings.Fields(list) {
			classes[word] = class
		}
	}
	return classes
}

// memo remembers the results for the few values that a column of categories has.
func memo[T any](classify func(string) T) func(string) T {
	const maxValues, maxBytes = 1000, 100
	known := map[string]T{}
	return func(text string) T {
		class, ok := known[text]
		if !ok {
			if class = classify(text); len(known) < maxValues && len(text) <= maxBytes {
				known[strings.Clone(text)] = class
			}
		}
		return class
	}
}

// verdict is a status with the word that gave it.
type verdict struct {
	status status
	word   string
}

func classifyStatus(text string) (v verdict) {
	words, aboutRefund := tabular.Words(text), false
	for _, word := range words {
		if s := statusWords[word]; s > v.status {
			v = verdict{s, word}
		}
		aboutRefund = aboutRefund || statusWords[word] == refundedStatus
	}
	// "Refund failed" may describe a refund or its charge.
	if slices.Contains(words, "not") || aboutRefund && v.status == unpaid {
		return verdict{}
	}
	return v
}

func parseFlag(text string) (value, ok bool) {
	text = strings.ToLower(text)
	value = slices.Contains([]string{"true", "t", "yes", "y", "1", "1.0"}, text)
	return value, value || slices.Contains([]string{"false", "f", "no", "n", "0", "0.0"}, text)
}

// classifyFlag reads a column such as "captured" or "is_declined".
func classifyFlag(name status, text string) verdict {
	switch value, ok := parseFlag(text); {
	case name == paid && ok && !value:
		return verdict{unpaid, "false"}
	case name == unpaid && value:
		return verdict{unpaid, "true"}
	case name == refundedStatus && (value || !ok && strings.ContainsAny(text, "123456789")):
		return verdict{status: refundedStatus}
	}
	return verdict{status: paid}
}

type statusReader struct {
	column   *tabular.Column
	classify func(string) verdict
	// strict refuses unknown values.
	strict bool
	// refundIf explains the values that it matches.
	refundIf tabular.Filter
}

// statuses reads the columns that say whether a payment took place.
type statuses []statusReader

// newStatuses leaves a column to the user if --where lists its wanted values.
func newStatuses(t *tabular.Table, refundIf tabular.Filter) statuses {
	var all statuses
	for _, c := range t.Spare() {
		name := tabular.Normalize(c.Name)
		s := statusReader{column: c, classify: memo(classifyStatus), strict: statusColumn.MatchString(name)}
		if m := flagColumn.FindStringSubmatch(name); m != nil {
			s.classify = memo(func(text string) verdict { return classifyFlag(statusWords[m[1]], text) })
		} else if name == "refundid" {
			s.classify = func(string) verdict { return verdict{status: refundedStatus} }
		} else if !s.strict && !looseColumn.MatchString(name) {
			continue
		}
		if !t.Where.Lists(c) {
			c.Field, s.refundIf = "status", refundIf
			t.Columns, all = append(t.Columns, c), append(all, s)
		}
	}
	return all
}

// unpaid returns why a row is no payment, or "".
func (all statuses) unpaid(r *tabular.Row) string {
	var unknown *tabular.Column
	for _, s := range all {
		if r.Missing(s.column) {
			continue
		}
		switch v := s.classify(r.Text(s.column)); {
		case v.status == unpaid:
			return s.column.Name + "=" + v.word
		case v.status == unknownStatus && s.strict && !(s.refundIf.Reads(s.column) && s.refundIf.Matches(r)):
			unknown = s.column
		}
	}
	if unknown != nil {
		r.NeedOption(unknown, "is not a known status; list those to import with --where %s, or pass --ignore %s",
			tabular.Quote(unknown.Name+"=A|B"), tabular.Quote(unknown.Name))
	}
	return ""
}

// checkNotRefunded stops at a charge that is marked as refunded without an amount.
func (all statuses) checkNotRefunded(r *tabular.Row) {
	for _, s := range all {
		if text := r.Text(s.column); !r.Missing(s.column) && s.classify(text).status == refundedStatus {
			condition := s.column.Name + "=" + text
			if strings.ContainsAny(text, "0123456789") { // an id or amount
				condition = s.column.Name + "!="
			}
			r.NeedOption(s.column, "may mark a refund or a refunded charge; pass --refund-if %s for a refund, "+
				"--map amountRefunded=COLUMN for a charge and its refund, or --ignore %s",
				tabular.Quote(condition), tabular.Quote(s.column.Name))
		}
	}
}
