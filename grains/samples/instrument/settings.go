package instrument

import (
	"cmp"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/samples/internal/check"
	instrumentv1 "github.com/granary-dev/granary/proto/granary/instrument/v1"
)

const (
	maxLateBars = 100
	maxPeriod   = 1000
	maxBar      = 366 * 24 * time.Hour
)

var defaults = withDefaults(&instrumentv1.Configure{})

func settings(s *instrumentv1.Instrument) *instrumentv1.Configure {
	return cmp.Or(s.Settings, defaults)
}

func withDefaults(e *instrumentv1.Configure) *instrumentv1.Configure {
	duration := func(given *durationpb.Duration, d time.Duration) *durationpb.Duration {
		if given != nil {
			d = given.AsDuration()
		}
		return durationpb.New(d)
	}
	return &instrumentv1.Configure{
		Bar:              duration(e.Bar, time.Minute),
		Lateness:         duration(e.Lateness, 5*time.Second),
		SmaPeriod:        cmp.Or(e.SmaPeriod, 14),
		EmaPeriod:        cmp.Or(e.EmaPeriod, 14),
		RsiPeriod:        cmp.Or(e.RsiPeriod, 14),
		MacdFastPeriod:   cmp.Or(e.MacdFastPeriod, 12),
		MacdSlowPeriod:   cmp.Or(e.MacdSlowPeriod, 26),
		MacdSignalPeriod: cmp.Or(e.MacdSignalPeriod, 9),
		BollingerPeriod:  cmp.Or(e.BollingerPeriod, 20),
	}
}

func configure(t *grains.Turn, s *instrumentv1.Instrument, e *instrumentv1.Configure) error {
	c := withDefaults(e)
	longest := max(c.SmaPeriod, c.EmaPeriod, c.RsiPeriod, c.MacdSlowPeriod, c.MacdSignalPeriod, c.BollingerPeriod)
	if err := cmp.Or(
		check.Range("bar", c.Bar.AsDuration(), time.Second, maxBar),
		check.Range("lateness", c.Lateness.AsDuration(), 0, maxLateBars*c.Bar.AsDuration()),
		check.Range("the longest period", longest, 1, maxPeriod),
		check.Range("macd_fast_period", c.MacdFastPeriod, 1, c.MacdSlowPeriod-1),
	); err != nil {
		return err
	}
	if proto.Equal(c, settings(s)) {
		return nil
	}
	var signals instrumentv1.Signals
	bars(s, &signals).Flush(t)
	notify(t, s, &signals)
	s.Settings, s.Series = c, nil
	return nil
}
