package account

import (
	"encoding/binary"
	"math"
	"slices"
	"sort"

	"github.com/granary-dev/granary/internal/fraud"
	"github.com/granary-dev/granary/internal/fraud/feature"
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
)

const (
	// retention covers a chargeback at any time of the 120th day.
	retention   = 121 * fraud.Day
	maxCharges  = 2048
	maxDisputes = 1024
	maxRefunds  = 1024
	maxAttempts = 1024
	// expiryBatch is how many charges expire together, because expiry rewrites the ledger.
	expiryBatch = 32
)

// A charge is a record of the ledger. Every transaction scans hundreds of them, so they are packed bytes.
type charge []byte

// Offsets of a charge's little-endian fields. This is a stored format.
const (
	offsetID       = 0  // hash of the transaction id
	offsetTime     = 8  // Unix microseconds
	offsetCents    = 16 // 40 bits
	offsetCurrency = 21 // index in Account.Currencies
	offsetMerchant = 22 // index in Ledger.Merchants
	offsetCleared  = 24 // 1 + the seconds until its genuine label; 0 without one
	offsetInputs   = 28 // the account's model inputs
	chargeSize     = offsetInputs + feature.AccountBytes
)

var le = binary.LittleEndian

func (c charge) id() uint64    { return le.Uint64(c[offsetID:]) }
func (c charge) at() int64     { return int64(le.Uint64(c[offsetTime:])) }
func (c charge) cents() int64  { return int64(le.Uint64(c[offsetCents:]) & (1<<40 - 1)) }
func (c charge) currency() int { return int(c[offsetCurrency]) }

func (c charge) feature(id feature.ID) float32 { return feature.At(c[offsetInputs:], id) }

// inputs returns nil for a missing charge, and for one from an earlier version of the kind.
func (c charge) inputs() []byte {
	if c == nil || c.feature(feature.Attempts1m) == 0 {
		return nil
	}
	return c[offsetInputs:]
}

func (c charge) clearedAt() (at int64, ok bool) {
	seconds := int64(le.Uint32(c[offsetCleared:]))
	return c.at() + (seconds-1)*1e6, seconds > 0
}

func (c charge) setCleared(at int64) {
	le.PutUint32(c[offsetCleared:], uint32(min(1+(at-c.at())/1e6, math.MaxUint32)))
}

type ledger struct{ *accountv1.Ledger }

// ledgerOf returns the account's ledger, or builds one from what earlier versions kept. It does not change the account.
func ledgerOf(s *accountv1.Account) ledger {
	if s.Ledger != nil {
		return ledger{s.Ledger}
	}
	l := ledger{&accountv1.Ledger{}}
	for i, id := range s.RecentIds {
		tx := transaction{id: hash64(id), at: s.RecentAtMicros[i], cents: s.RecentCents[i], merchant: s.RecentMerchants[i]}
		l.add(tx, &feature.Vector{})
	}
	if at := s.LastFraudAtMicros; s.FraudCount > 0 { // its id was not kept
		l.Disputes = []*dispute{{AtMicros: at, LabelledAtMicros: at, Fraud: true}}
	}
	return l
}

func (l ledger) len() int { return len(l.Charges) / chargeSize }

func (l ledger) charge(i int) charge { return l.Charges[i*chargeSize:][:chargeSize] }

func (l ledger) merchant(c charge) string { return l.Merchants[le.Uint16(c[offsetMerchant:])] }

// find returns the charge with an id, or nil.
func (l ledger) find(id uint64) charge {
	for i := l.len() - 1; i >= 0; i-- {
		if c := l.charge(i); c.id() == id {
			return c
		}
	}
	return nil
}

// countUntil returns the number of charges up to and including a time.
func (l ledger) countUntil(at int64) int {
	return sort.Search(l.len(), func(i int) bool { return l.charge(i).at() > at })
}

func (l ledger) add(tx transaction, features *feature.Vector) charge {
	merchant := slices.Index(l.Merchants, tx.merchant)
	if merchant < 0 {
		merchant, l.Merchants = len(l.Merchants), append(l.Merchants, tx.merchant)
	}
	c := make([]byte, offsetInputs, chargeSize)
	le.PutUint64(c[offsetID:], tx.id)
	le.PutUint64(c[offsetTime:], uint64(tx.at))
	le.PutUint64(c[offsetCents:], uint64(tx.cents))
	c[offsetCurrency] = byte(tx.currency)
	le.PutUint16(c[offsetMerchant:], uint16(merchant))
	c = feature.Pack(c, features[feature.FirstInput:feature.FirstMerchant])
	i := l.countUntil(tx.at)
	l.Charges = slices.Insert(l.Charges, i*chargeSize, c...)
	return l.charge(i)
}

// expire drops old charges and the merchants that only they refer to. An idle account keeps enough for its typical
// amount.
func (l ledger) expire(now int64) {
	n := max(min(l.countUntil(now-retention), l.len()-typicalOf), l.len()-maxCharges)
	if n < expiryBatch {
		return
	}
	l.Charges = slices.Delete(l.Charges, 0, n*chargeSize)
	var kept []string
	renumbered := make([]int, len(l.Merchants)) // the new index + 1
	for i := range l.len() {
		field := l.charge(i)[offsetMerchant:]
		old := le.Uint16(field)
		if renumbered[old] == 0 {
			kept = append(kept, l.Merchants[old])
			renumbered[old] = len(kept)
		}
		le.PutUint16(field, uint16(renumbered[old]-1))
	}
	l.Merchants = kept
}

// dropAttempts forgets the authorization request of a transaction, and those too old for any velocity window.
func (l ledger) dropAttempts(id uint64, now int64) {
	n := 0
	for i, at := range l.AttemptAtMicros {
		if l.AttemptIds[i] != id && now-at < 2*fraud.Hour {
			l.AttemptIds[n], l.AttemptAtMicros[n] = l.AttemptIds[i], at
			n++
		}
	}
	l.AttemptIds, l.AttemptAtMicros = l.AttemptIds[:n], l.AttemptAtMicros[:n]
}
