package instrument

import (
	"math"

	"github.com/granary-dev/granary/grains/window"
	instrumentv1 "github.com/granary-dev/granary/proto/granary/instrument/v1"
)

// advance adds a closing price and returns the indicators that have enough history.
func advance(s *instrumentv1.Series, price float64, c *instrumentv1.Configure) *instrumentv1.Indicators {
	out := &instrumentv1.Indicators{}
	if s.Count > 0 {
		out.Rsi = rsi(s, price-s.Closes[len(s.Closes)-1], c.RsiPeriod)
	}
	s.Count++
	s.Closes = window.Put(s.Closes, len(s.Closes), price, int(max(c.SmaPeriod, c.BollingerPeriod)))

	if from := len(s.Closes) - int(c.SmaPeriod); from >= 0 {
		out.Sma = new(mean(s.Closes[from:]))
	}
	if from := len(s.Closes) - int(c.BollingerPeriod); from >= 0 {
		middle, width := bollinger(s.Closes[from:])
		out.BollingerMiddle, out.BollingerUpper, out.BollingerLower = new(middle), new(middle+width), new(middle-width)
	}
	if ema(&s.Ema, price, s.Count, c.EmaPeriod) {
		out.Ema = new(s.Ema)
	}
	ema(&s.Fast, price, s.Count, c.MacdFastPeriod)
	if ema(&s.Slow, price, s.Count, c.MacdSlowPeriod) {
		out.Macd = new(s.Fast - s.Slow)
		if ema(&s.Signal, *out.Macd, s.Count-int64(c.MacdSlowPeriod)+1, c.MacdSignalPeriod) {
			out.MacdSignal = new(s.Signal)
		}
	}
	return out
}

// ema adds the nth value to an average, which is a simple one until its first period is complete.
func ema(average *float64, x float64, n int64, period uint32) (ready bool) {
	weight := 2 / float64(period+1)
	if n <= int64(period) {
		weight = 1 / float64(n)
	}
	*average += float64(weight * (x - *average))
	return n >= int64(period)
}

func rsi(s *instrumentv1.Series, change float64, period uint32) *float64 {
	n := float64(min(s.Count, int64(period)))
	s.Gain += (max(change, 0) - s.Gain) / n
	s.Loss += (max(-change, 0) - s.Loss) / n
	switch {
	case s.Count < int64(period):
		return nil
	case s.Gain+s.Loss == 0:
		return new(50.0)
	}
	return new(100 * (s.Gain / (s.Gain + s.Loss)))
}

func mean(prices []float64) float64 {
	var sum float64
	for _, p := range prices {
		sum += p
	}
	return sum / float64(len(prices))
}

func bollinger(prices []float64) (middle, width float64) {
	middle = mean(prices)
	var squares float64
	for _, p := range prices {
		squares += float64((p - middle) * (p - middle))
	}
	return middle, float64(2 * math.Sqrt(squares/float64(len(prices))))
}

// crossing reports whether MACD changed to the other side of its signal line, by more than a rounding error.
func crossing(s *instrumentv1.Series, bar *instrumentv1.Bar) (side instrumentv1.Side, crossed bool) {
	gap := bar.Indicators.GetMacd() - bar.Indicators.GetMacdSignal()
	if bar.Indicators.MacdSignal == nil || math.Abs(gap) < 1e-12*bar.Close {
		return s.Trend, false
	}
	before := s.Trend
	s.Trend = instrumentv1.Side_SIDE_BUY
	if gap < 0 {
		s.Trend = instrumentv1.Side_SIDE_SELL
	}
	return s.Trend, before != s.Trend && before != instrumentv1.Side_SIDE_UNSPECIFIED
}
