// Package account is the kind "account": one payment card, with its totals, recent transactions and labels. It computes
// the card's fraud features, decides on authorizations and passes each charge to its merchant.
// See docs/reference/fraud.md.
//
// The totals and windows equal a recount of the accepted transactions in any order of arrival. The state is bounded.
package account

import (
	"math/bits"
	"slices"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/account/fraud"
	"github.com/granary-dev/granary/grains/account/fraud/feature"
	"github.com/granary-dev/granary/grains/system/review"
	"github.com/granary-dev/granary/grains/window"
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
)

// What bounds the state. All but the limit of an id are part of what [accountv1.Account] promises.
const (
	maxIDBytes   = 128
	maxRecent    = 16
	maxMerchants = 64
	maxLabels    = 32
)

// Kind is the declaration of the kind.
var Kind = grains.Kind[*accountv1.Account]{
	Name:    "account",
	Version: 8,
	Doc:     "a card account: spending profile, fraud decisions and alerts",
	Handlers: handlers{
		grains.On(charged), grains.On(labelledOrLate), grains.On(refunded),
		grains.OnRead(fraud.AuthorizeLookups, assess, authorize),
		fraud.OnSent(suspected), grains.Query(profile),
	},
	Streams:        []string{alertStream, decisionStream},
	Earlier:        earlier,
	Requires:       []*grains.Definition{review.Kind.MustDefine()},
	ValidatesFirst: true,
}

type handlers = grains.Handlers[*accountv1.Account]

const (
	alertStream    = "fraud.alerts"
	decisionStream = "fraud.decisions"
)

// logic is the feature version with which a charge or label is handled. Version 3 of the kind has 0.
type logic uint32

const current logic = feature.Version

// publishAlert publishes for a merchant, because subscribers identify the account by the grain of the message.
func publishAlert(t *grains.Turn, _ *accountv1.Account, e *accountv1.Suspected) error {
	t.Publish(alertStream, e.Alert)
	return nil
}

// checkTransaction checks what a transaction and its label have in common.
func checkTransaction(id, merchant string, atMicros int64) error {
	switch {
	case id == "":
		return grains.Reject("transaction_id is empty")
	case len(id) > maxIDBytes:
		return grains.Rejectf("transaction_id has %d bytes; at most %d are allowed", len(id), maxIDBytes)
	case merchant == "":
		return grains.Reject("merchant is empty")
	case atMicros < 0:
		return grains.Reject("the transaction time is before 1970")
	}
	if err := grains.CheckKey(id); err != nil {
		return grains.Rejectf("transaction_id: %v", err)
	}
	if err := grains.CheckKey(merchant); err != nil {
		return grains.Rejectf("merchant: %v", err)
	}
	return nil
}

// charges is the account's row of hours, and the windows over it.
func charges(s *accountv1.Account) window.Series {
	return window.Series{
		Hours: &s.Hours, Counts: &s.HourCounts, Cents: &s.HourCents,
		Spans: [window.MaxSpans]window.Span{
			{Length: window.Day, Count: &s.DayCount, Cents: &s.DayCents},
			{Length: window.Week, Count: &s.WeekCount, Cents: &s.WeekCents},
			{Length: window.Month, Count: &s.MonthCount, Cents: &s.MonthCents},
		},
	}
}

// total folds a transaction into what is kept for ever.
func total(s *accountv1.Account, cents, at int64) {
	if s.Count == 0 {
		s.MinCents, s.MaxCents, s.FirstAtMicros = cents, cents, at
	}
	s.Count++
	s.Cents += cents
	s.MinCents, s.MaxCents = min(s.MinCents, cents), max(s.MaxCents, cents)
	s.FirstAtMicros, s.LastAtMicros = min(s.FirstAtMicros, at), max(s.LastAtMicros, at)
	addSquare(s, cents)
}

func addSquare(s *accountv1.Account, cents int64) {
	// Cannot overflow: each amount is at most 10^12 and their sum below 2^63, so the squares' is below 2^103.
	high, low := bits.Mul64(uint64(cents), uint64(cents))
	var carry uint64
	s.SquaresLow, carry = bits.Add64(s.SquaresLow, low, 0)
	s.SquaresHigh, _ = bits.Add64(s.SquaresHigh, high, carry)
}

func addRecent(s *accountv1.Account, e *accountv1.Charged, at int64) {
	if i, ok := window.Place(s.RecentAtMicros, at, maxRecent); ok {
		s.RecentIds = window.Put(s.RecentIds, i, e.TransactionId, maxRecent)
		s.RecentAtMicros = window.Put(s.RecentAtMicros, i, at, maxRecent)
		s.RecentMerchants = window.Put(s.RecentMerchants, i, e.Merchant, maxRecent)
		s.RecentCents = window.Put(s.RecentCents, i, e.AmountCents, maxRecent)
	}
	s.MerchantHashes = remember(s.MerchantHashes, hash32(e.Merchant))
}

// remember moves h to the front of the list, which forgets its last when it is full.
func remember(list []uint32, h uint32) []uint32 {
	i := slices.Index(list, h)
	if i < 0 {
		if len(list) < maxMerchants {
			list = append(list, 0)
		}
		i = len(list) - 1
	}
	copy(list[1:i+1], list[:i])
	list[0] = h
	return list
}

// hash32 is FNV-1a. Its values are in stored states: it may not change.
func hash32(s string) uint32 {
	h := uint32(2166136261)
	for i := range len(s) {
		h = (h ^ uint32(s[i])) * 16777619
	}
	return h
}

// hash64 is FNV-1a. Its values are in stored states: it may not change.
func hash64(s string) uint64 {
	h := uint64(14695981039346656037)
	for i := range len(s) {
		h = (h ^ uint64(s[i])) * 1099511628211
	}
	return h
}
