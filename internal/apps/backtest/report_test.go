package backtest

import (
	"math"
	"testing"
)

func TestAveragePrecisionTreatsTiesAsOneThreshold(t *testing.T) {
	r := ranking{{0.5, true}, {0.9, true}, {0.5, false}, {0.5, true}, {0.1, true}, {0.2, false}, {0.95, false}}
	if got, want := *r.averagePrecision(), (1.0/2+3.0/5+3.0/5+4.0/7)/4; math.Abs(got-want) > 1e-12 {
		t.Errorf("got %v, want %v", got, want)
	}
	if (ranking{{0.5, true}}).averagePrecision() != nil {
		t.Error("positives alone have an average precision")
	}
}
