// Package portfolio is the kind "portfolio": it trades paper money on the signals of instruments.
//
// It shows a subscription to other grains, and a query that reads them.
package portfolio

import (
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/samples/internal/check"
	instrumentv1 "github.com/granary-dev/granary/proto/granary/instrument/v1"
	portfoliov1 "github.com/granary-dev/granary/proto/granary/portfolio/v1"
)

// TradeStream receives each [portfoliov1.Trade].
const TradeStream = "portfolio.trades"

const (
	minAmount    = 1e-12
	maxAmount    = 1e15
	maxPositions = 500
)

// Kind declares the kind.
var Kind = grains.Kind[*portfoliov1.Portfolio]{
	Name:    "portfolio",
	Version: 1,
	Doc:     "paper positions that follow the signals of instruments",
	Streams: []string{TradeStream},
	Handlers: grains.Handlers[*portfoliov1.Portfolio]{
		grains.On(deposited), grains.On(follow), grains.On(unfollow),
		grains.On(subscription).AdminOnly(), grains.On(signals).AdminOnly(),
		grains.Query(value),
	},
	ValidatesFirst: true,
}

func deposited(_ *grains.Turn, s *portfoliov1.Portfolio, e *portfoliov1.Deposited) error {
	if err := check.Range("amount", e.Amount, minAmount, maxAmount); err != nil {
		return err
	}
	s.Cash += e.Amount
	return nil
}

func follow(t *grains.Turn, s *portfoliov1.Portfolio, e *portfoliov1.Follow) error {
	err := cmp.Or(check.Name("instrument", e.Instrument), check.Range("stake", e.Stake, minAmount, maxAmount))
	if err != nil {
		return err
	}
	p := find(s, e.Instrument)
	if p == nil {
		if len(s.Positions) == maxPositions {
			return grains.Rejectf("the portfolio already follows %d instruments: unfollow one first", maxPositions)
		}
		p = &portfoliov1.Position{Instrument: e.Instrument}
		s.Positions = append(s.Positions, p)
	}
	p.Stake = e.Stake
	t.Send("instrument/"+e.Instrument, &instrumentv1.Subscribe{})
	return nil
}

// unfollow keeps the position until the instrument answers with a price to sell at.
func unfollow(t *grains.Turn, s *portfoliov1.Portfolio, e *portfoliov1.Unfollow) error {
	p := find(s, e.Instrument)
	if p == nil {
		return grains.Rejectf("the portfolio does not follow the instrument %.128q", e.Instrument)
	}
	p.Stake = 0
	t.Send("instrument/"+e.Instrument, &instrumentv1.Subscribe{Cancel: true})
	return nil
}

func subscription(t *grains.Turn, s *portfoliov1.Portfolio, e *instrumentv1.Subscription) error {
	sender, err := check.Sender(t, "instrument")
	p := find(s, sender.Key)
	if err != nil || p == nil {
		return err
	}
	if p.Subscribed = e.Active; e.Active {
		return nil
	}
	now := timestamppb.New(t.EventTime())
	trade(t, s, p, &instrumentv1.Signal{Side: instrumentv1.Side_SIDE_SELL, Price: e.Price, Time: now})
	if p.Stake == 0 {
		s.Positions = slices.DeleteFunc(s.Positions, func(other *portfoliov1.Position) bool { return other == p })
	}
	return nil
}

func signals(t *grains.Turn, s *portfoliov1.Portfolio, e *instrumentv1.Signals) error {
	sender, err := check.Sender(t, "instrument")
	p := find(s, sender.Key)
	if err != nil || p == nil {
		return err
	}
	for _, signal := range e.Signals {
		trade(t, s, p, signal)
	}
	return nil
}

// trade opens or closes the whole position. It never borrows or sells short.
func trade(t *grains.Turn, s *portfoliov1.Portfolio, p *portfoliov1.Position, signal *instrumentv1.Signal) {
	fill := &portfoliov1.Trade{Instrument: p.Instrument, Side: signal.Side, Price: signal.Price, Time: signal.Time}
	switch budget := min(p.Stake, s.Cash); {
	case signal.Side == instrumentv1.Side_SIDE_BUY && p.Quantity == 0 && budget >= minAmount:
		fill.Quantity = budget / signal.Price
		s.Cash -= budget
		p.Quantity, p.Cost = fill.Quantity, budget
	case signal.Side == instrumentv1.Side_SIDE_SELL && p.Quantity > 0:
		proceeds := float64(p.Quantity * signal.Price)
		fill.Quantity, fill.Profit = p.Quantity, proceeds-p.Cost
		s.Cash += proceeds
		s.RealizedProfit += fill.Profit
		p.Quantity, p.Cost = 0, 0
	default:
		return
	}
	t.Publish(TradeStream, fill)
}

func find(s *portfoliov1.Portfolio, instrument string) *portfoliov1.Position {
	for _, p := range s.Positions {
		if p.Instrument == instrument {
			return p
		}
	}
	return nil
}

// value reads the prices when asked, which saves sending every tick to every portfolio.
func value(v *grains.View, s *portfoliov1.Portfolio, _ *portfoliov1.Value) (*portfoliov1.Valuation, error) {
	var keys []string
	for _, p := range s.Positions {
		keys = append(keys, p.Instrument)
	}
	instruments, err := grains.Read[*instrumentv1.Instrument](v, "instrument", keys...)
	if err != nil {
		return nil, err
	}
	reply := &portfoliov1.Valuation{Equity: s.Cash, Cash: s.Cash, RealizedProfit: s.RealizedProfit}
	for i, p := range s.Positions {
		p = proto.CloneOf(p)
		p.MarketValue = float64(p.Quantity * instruments[i].Price)
		reply.Equity += p.MarketValue
		reply.UnrealizedProfit += p.MarketValue - p.Cost
		reply.Positions = append(reply.Positions, p)
	}
	return reply, nil
}
