package account

import (
	"bytes"
	"encoding/binary"
	"math"
	"slices"
	"sort"

	"github.com/granary-dev/granary/grains/account/fraud"
	"github.com/granary-dev/granary/grains/account/fraud/feature"
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
)

const (
	// retention covers a chargeback at any time of the 120th day.
	retention   = 121 * fraud.Day
	maxCharges  = 2048
	maxDisputes = 1024
	maxRefunds  = 1024
	maxAttempts = 1024
	// expiryBatch is the fewest charges that expire together, because expiry rewrites the ledger.
	expiryBatch = 32
)

// A charge is a record of the ledger. Every transaction scans hundreds of them, so they are packed bytes.
type charge []byte

// Offsets of a charge's little-endian fields. This is a stored format.
const (
	offsetTime     = 0 // Unix microseconds
	offsetCents    = 7
	offsetCurrency = 12 // index in Account.Currencies
	offsetMerchant = 13 // position in Ledger.Merchants
	offsetCleared  = 16 // 1 + the seconds until its genuine label; 0 without one
	offsetInputs   = 20 // the account's model inputs
	chargeSizeV3   = 41
)

// importedBit is the top bit of the time, which no time reaches. It is set if the genuine label was imported.
const importedBit = 1 << 55

var extraBytes = feature.Account.Size() - feature.AccountV1.Size()

var le = binary.LittleEndian

func (c charge) get(from, to int) int64 { return int64(le.Uint64(c[from:]) & (1<<(8*(to-from)) - 1)) }

func (c charge) set(from, to int, value int64) {
	copy(c[from:to], le.AppendUint64(make([]byte, 0, 8), uint64(value)))
}

func (c charge) at() int64     { return c.get(offsetTime, offsetCents) &^ importedBit }
func (c charge) cents() int64  { return c.get(offsetCents, offsetCurrency) }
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

func (c charge) clearedByImport() bool { return c.get(offsetTime, offsetCents)&importedBit != 0 }

func (c charge) setCleared(label *dispute) {
	at := c.at()
	le.PutUint32(c[offsetCleared:], uint32(min(1+(label.LabelledAtMicros-at)/1e6, math.MaxUint32)))
	if label.Imported {
		at |= importedBit
	}
	c.set(offsetTime, offsetCents, at)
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
		if k := slices.Index(s.LabelHashes, tx.id); k >= 0 && s.LabelFrauds[k] {
			l.setDispute(&dispute{Id: tx.id, Merchant: tx.merchant, AtMicros: tx.at, LabelledAtMicros: tx.at, Fraud: true})
		}
	}
	if at := s.LastFraudAtMicros; s.FraudCount > 0 && len(l.Disputes) == 0 { // its id was not kept
		l.setDispute(&dispute{AtMicros: at, LabelledAtMicros: at, Fraud: true})
	}
	return l
}

func (l ledger) len() int { return len(l.Ids) / 8 }

func (l ledger) chargeSize() int { return chargeSizeV3 + int(l.ExtraBytes) }

func (l ledger) charge(i int) charge { return l.Charges[i*l.chargeSize():][:l.chargeSize()] }

// widen makes room in every charge for the inputs of version 4.
func (l ledger) widen() {
	if l.ExtraBytes == 0 {
		l.Charges, l.ExtraBytes = feature.Widen(l.Charges, chargeSizeV3, extraBytes), uint32(extraBytes)
	}
}

func (l ledger) id(i int) uint64 { return le.Uint64(l.Ids[8*i:]) }

func (l ledger) merchant(c charge) string {
	key, _, _ := bytes.Cut(l.Merchants[c.get(offsetMerchant, offsetCleared):], []byte{0})
	return string(key)
}

// setMerchant stores each key once. A key that ends another one shares its bytes.
func (l ledger) setMerchant(c charge, key string) {
	position := bytes.Index(l.Merchants, []byte(key+"\x00"))
	if position < 0 {
		position, l.Merchants = len(l.Merchants), append(l.Merchants, key+"\x00"...)
	}
	c.set(offsetMerchant, offsetCleared, int64(position))
}

// paid reports whether a charge is from a merchant.
func (l ledger) paid(merchant string) bool {
	position := int64(bytes.Index(l.Merchants, []byte(merchant+"\x00"))) // as in setMerchant
	for i := 0; position >= 0 && i < l.len(); i++ {
		if l.charge(i).get(offsetMerchant, offsetCleared) == position {
			return true
		}
	}
	return false
}

// find returns the charge with an id, or nil.
func (l ledger) find(id uint64) charge {
	for i := range l.len() {
		if l.id(i) == id {
			return l.charge(i)
		}
	}
	return nil
}

// countUntil returns the number of charges up to and including a time.
func (l ledger) countUntil(at int64) int {
	if n := l.len(); n == 0 || l.charge(n-1).at() <= at {
		return n
	}
	return sort.Search(l.len(), func(i int) bool { return l.charge(i).at() > at })
}

func (l ledger) add(tx transaction, features *feature.Vector) charge {
	c := charge(features.Pack(make([]byte, offsetInputs, chargeSizeV3+extraBytes), feature.Account))[:l.chargeSize()]
	c.set(offsetTime, offsetCents, tx.at)
	c.set(offsetCents, offsetCurrency, tx.cents)
	c[offsetCurrency] = byte(tx.currency)
	l.setMerchant(c, tx.merchant)
	i := l.countUntil(tx.at)
	l.Ids = slices.Insert(l.Ids, 8*i, le.AppendUint64(make([]byte, 0, 8), tx.id)...)
	l.Charges = slices.Insert(l.Charges, i*l.chargeSize(), c...)
	return l.charge(i)
}

// expiring returns the number of old charges, and whether it is time to drop them. An idle account keeps enough for its
// typical amount.
func (l ledger) expiring(now int64) (n int, due bool) {
	full := l.len() >= maxCharges+maxCharges/8
	if !full && (l.len() < typicalOf+expiryBatch || l.charge(max(expiryBatch, l.len()/8)).at() > now-retention) {
		return 0, false
	}
	return max(min(l.countUntil(now-retention), l.len()-typicalOf), l.len()-maxCharges), true
}

// drop removes the n oldest charges, and the merchants that only they refer to.
func (l ledger) drop(n int) {
	l.Ids, l.Charges = slices.Delete(l.Ids, 0, 8*n), slices.Delete(l.Charges, 0, n*l.chargeSize())
	old := ledger{&accountv1.Ledger{Merchants: l.Merchants}}
	l.Merchants = nil
	for i := range l.len() {
		l.setMerchant(l.charge(i), old.merchant(l.charge(i)))
	}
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
