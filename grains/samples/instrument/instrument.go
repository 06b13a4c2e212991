// Package instrument is the kind "instrument": it turns ticks into bars, indicators and trading signals.
//
// It shows tumbling event-time windows, and fan-out to the grains that subscribe.
package instrument

import (
	"cmp"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/samples/internal/check"
	"github.com/granary-dev/granary/grains/window"
	instrumentv1 "github.com/granary-dev/granary/proto/granary/instrument/v1"
)

// Streams of the kind.
const (
	BarStream    = "instrument.bars"
	SignalStream = "instrument.signals"
	LateStream   = "instrument.late"
)

const (
	minPrice  = 1e-12
	maxAmount = 1e15
	idle      = 5 * time.Second
	// maxSubscribers leaves room in grains.MaxEffects for a bar and a signal from every open window.
	maxSubscribers = 500
)

// Kind declares the kind.
var Kind = grains.Kind[*instrumentv1.Instrument]{
	Name:    "instrument",
	Version: 1,
	Doc:     "a traded instrument: price bars, technical indicators and signals",
	Streams: []string{BarStream, SignalStream, LateStream},
	Handlers: grains.Handlers[*instrumentv1.Instrument]{
		grains.On(tick), grains.On(closeIdle).AdminOnly(), grains.On(configure).AdminOnly(),
		grains.On(subscribe).AdminOnly(), grains.Query(quote),
	},
	ValidatesFirst: true,
}

// bars returns the windows of s. Closing a bar may append to signals.
func bars(s *instrumentv1.Instrument, signals *instrumentv1.Signals) window.Set[*instrumentv1.Bar] {
	c := settings(s)
	return window.Set[*instrumentv1.Bar]{
		Shape: window.Tumbling(c.Bar.AsDuration()), Lateness: c.Lateness.AsDuration(),
		Idle: idle, Reminder: &instrumentv1.CloseIdle{}, LateStream: LateStream,
		Open: &s.OpenBars, Clock: &s.Clock, Late: &s.LateCount,
		Close: func(t *grains.Turn, bar *instrumentv1.Bar) { closeBar(t, s, bar, signals) },
	}
}

func tick(t *grains.Turn, s *instrumentv1.Instrument, e *instrumentv1.Tick) error {
	err := cmp.Or(check.Range("price", e.Price, minPrice, maxAmount), check.Range("volume", e.Volume, 0, maxAmount))
	if err != nil {
		return err
	}
	var signals instrumentv1.Signals
	open, err := bars(s, &signals).Add(t, e)
	if err != nil {
		return err
	}
	for _, bar := range open {
		addTick(bar, e, t.EventTime().UnixNano())
		s.Price = s.OpenBars[len(s.OpenBars)-1].Close
	}
	notify(t, s, &signals)
	return nil
}

func addTick(bar *instrumentv1.Bar, e *instrumentv1.Tick, at int64) {
	if bar.Ticks == 0 || at < bar.OpenNanos {
		bar.Open, bar.OpenNanos = e.Price, at
	}
	if bar.Ticks == 0 || at >= bar.CloseNanos {
		bar.Close, bar.CloseNanos = e.Price, at
	}
	bar.High, bar.Low = max(bar.High, e.Price), min(cmp.Or(bar.Low, e.Price), e.Price)
	bar.Volume += e.Volume
	bar.Ticks++
}

func closeIdle(t *grains.Turn, s *instrumentv1.Instrument, _ *instrumentv1.CloseIdle) error {
	var signals instrumentv1.Signals
	bars(s, &signals).CloseIdle(t)
	notify(t, s, &signals)
	return nil
}

func closeBar(t *grains.Turn, s *instrumentv1.Instrument, bar *instrumentv1.Bar, signals *instrumentv1.Signals) {
	if s.Series == nil {
		s.Series = &instrumentv1.Series{}
	}
	bar.OpenNanos, bar.CloseNanos = 0, 0
	bar.Indicators = advance(s.Series, bar.Close, settings(s))
	s.LastBar = bar
	t.Publish(BarStream, bar)
	if side, ok := crossing(s.Series, bar); ok {
		end := timestamppb.New(time.UnixMicro(bar.EndMicros))
		s.LastSignal = &instrumentv1.Signal{Side: side, Price: bar.Close, Time: end}
		t.Publish(SignalStream, s.LastSignal)
		signals.Signals = append(signals.Signals, s.LastSignal)
	}
}

// notify sends each subscriber one event per turn, however many bars closed.
func notify(t *grains.Turn, s *instrumentv1.Instrument, signals *instrumentv1.Signals) {
	if len(signals.Signals) == 0 {
		return
	}
	for _, key := range s.Subscribers {
		t.Send("portfolio/"+key, signals)
	}
}

func subscribe(t *grains.Turn, s *instrumentv1.Instrument, e *instrumentv1.Subscribe) error {
	sender, err := check.Sender(t, "portfolio")
	if err != nil {
		return err
	}
	s.Subscribers = slices.DeleteFunc(s.Subscribers, func(key string) bool { return key == sender.Key })
	active := !e.Cancel && len(s.Subscribers) < maxSubscribers
	if active {
		s.Subscribers = append(s.Subscribers, sender.Key)
	}
	t.Send(sender.String(), &instrumentv1.Subscription{Active: active, Price: s.Price})
	return nil
}

func quote(_ *grains.View, s *instrumentv1.Instrument, _ *instrumentv1.Quote) (*instrumentv1.Quotation, error) {
	return &instrumentv1.Quotation{Price: s.Price, Bar: s.LastBar, Signal: s.LastSignal, LateCount: s.LateCount}, nil
}
