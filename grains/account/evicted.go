package account

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
)

// maxEvicted bounds the ids that a busy account keeps beyond its records, at 20 bytes each.
const maxEvicted = 16384

var errTooOld = errors.New("may be a repeat")

// evicted keeps a transaction from counting again after its record was dropped. Either its id is here, or it is dated
// before the horizon. An account that has never filled its ledger has no ids here. The message may be nil.
type evicted struct{ *accountv1.Ledger_Evicted }

// check reports whether a transaction without a record is a repeat. It fails if the account cannot tell.
func (v evicted) check(id uint64, details uint32, at int64) (repeat bool, _ error) {
	switch i := slices.Index(v.GetIds(), id); {
	case i >= 0 && v.Details[i] == details:
		return true, nil
	case i >= 0:
		return false, errors.New("was already counted with other details; use a new id")
	case at < v.GetHorizonMicros():
		return false, fmt.Errorf("%w: the account no longer has the ids from before %s; "+
			"send a new charge of that age with history", errTooOld,
			time.UnixMicro(v.HorizonMicros).UTC().Format(time.RFC3339))
	}
	return false, nil
}

func (v evicted) add(id uint64, details uint32, at int64) {
	v.Ids, v.Details, v.AtMicros = append(v.Ids, id), append(v.Details, details), append(v.AtMicros, at)
}

// trim forgets the ids that exceed the bound, and the leading ones that are dated before a time.
func (v evicted) trim(before int64) {
	for len(v.Ids) > maxEvicted || len(v.Ids) > 0 && v.AtMicros[0] < before {
		v.HorizonMicros = max(v.HorizonMicros, v.AtMicros[0]+1)
		v.Ids, v.Details, v.AtMicros = v.Ids[1:], v.Details[1:], v.AtMicros[1:]
	}
}

// evictCharges takes the n oldest charges.
func (l ledger) evictCharges(n int, now int64) {
	l.EvictedCharges = cmp.Or(l.EvictedCharges, &accountv1.Ledger_Evicted{})
	v := evicted{l.EvictedCharges}
	for i := range n {
		c := l.charge(i)
		v.add(l.id(i), chargeDetails(c.cents(), c.currency(), l.merchant(c)), c.at())
	}
	v.trim(now - retention + 1)
}

// evictRefund keeps an id at any age, because a refund cannot be sent as history.
func (l ledger) evictRefund(r *refund) {
	l.EvictedRefunds = cmp.Or(l.EvictedRefunds, &accountv1.Ledger_Evicted{})
	v := evicted{l.EvictedRefunds}
	v.add(r.Id, refundDetails(r), r.AtMicros)
	v.trim(0)
}

func chargeDetails(cents int64, currency int, merchant string) uint32 {
	return hashDetails(hash64(merchant)+uint64(currency), cents)
}

func refundDetails(r *refund) uint32 { return hashDetails(r.Charge, r.Cents) }

// hashDetails mixes an amount into a hash. Its values are in stored states: it may not change.
func hashDetails(h uint64, cents int64) uint32 {
	const golden = 0x9e3779b97f4a7c15
	return uint32((h*golden + uint64(cents)) * golden >> 32)
}
