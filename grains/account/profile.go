package account

import (
	"math/big"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/window"
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
)

// profile tells what the account usually does, up to the moment of the question.
func profile(v *grains.View, s *accountv1.Account, q *accountv1.Profile) (*accountv1.ProfileReply, error) {
	if q.Merchant != "" {
		if err := grains.CheckKey(q.Merchant); err != nil {
			return nil, grains.Rejectf("merchant: %v", err)
		}
	}
	now := proto.CloneOf(s)
	moveOn(now, max(0, v.Now.UnixMicro()))
	out := &accountv1.ProfileReply{
		Count: s.Count, LastAtMicros: s.LastAtMicros, FraudCount: s.FraudCount, Currencies: s.Currencies,
		Day:           windowOf(now.DayCount, now.DayCents, foreignCharges(s, v, window.Day)),
		Week:          windowOf(now.WeekCount, now.WeekCents, foreignCharges(s, v, window.Week)),
		Month:         windowOf(now.MonthCount, now.MonthCents, foreignCharges(s, v, window.Month)),
		MerchantKnown: q.Merchant != "" && slices.Contains(s.MerchantHashes, hash32(q.Merchant)),
	}
	if totals := totalsOf(s); len(totals) > 0 && totals[0].Count > 0 {
		out.MeanCents, out.DeviationCents = s.Cents/int64(totals[0].Count), deviation(s, totals[0].Count)
	}
	return out, nil
}

// foreignCharges counts the charges of a window that its sum leaves out.
func foreignCharges(s *accountv1.Account, v *grains.View, hours uint32) (count uint64) {
	l, newest := ledgerOf(s), window.Hour(max(s.LastAtMicros, v.Now.UnixMicro()))
	for i := l.countUntil(s.LastAtMicros) - 1; i >= 0 && newest-window.Hour(l.charge(i).at()) < hours; i-- {
		if l.charge(i).currency() != 0 {
			count++
		}
	}
	return count
}

func windowOf(count uint64, cents int64, foreign uint64) *accountv1.Window {
	w := &accountv1.Window{Count: count, Cents: cents}
	if count > foreign {
		w.MeanCents = cents / int64(count-foreign)
	}
	return w
}

// deviation is the standard deviation of all amounts, rounded down: the root of (n·Σx² − (Σx)²) / n².
func deviation(s *accountv1.Account, count uint64) int64 {
	n, sum := new(big.Int).SetUint64(count), big.NewInt(s.Cents)
	squares := new(big.Int).SetUint64(s.SquaresHigh)
	squares.Lsh(squares, 64).Add(squares, new(big.Int).SetUint64(s.SquaresLow))
	v := squares.Mul(squares, n)
	v.Sub(v, sum.Mul(sum, sum))
	v.Div(v, new(big.Int).Mul(n, n))
	return v.Sqrt(v).Int64()
}

// moveOn moves the windows of a copy on to a time, if that is ahead. What is kept of the account's own clock stays.
func moveOn(s *accountv1.Account, at int64) {
	seen := window.Hour(s.LastAtMicros)
	w := charges(s)
	w.Advance(seen, max(seen, window.Hour(at)))
}
