package fraud_test

import (
	"testing"
	"time"
)

// An import dates its labels by a fixed delay, so they may be later than a real chargeback.
func TestRealLabelBeatsAnImportedOne(t *testing.T) {
	type label struct {
		imported, fraud bool
		at              time.Duration
	}
	for _, test := range []struct {
		labels []label
		want   string
	}{
		{[]label{{true, false, -day}, {false, true, -5 * day}}, "1 1 1"},
		{[]label{{false, true, -5 * day}, {true, false, -day}}, "1 1 1"},
		{[]label{{true, true, -day}, {false, false, -5 * day}}, "0 0 0"},
		{[]label{{false, false, -5 * day}, {true, true, -day}}, "0 0 0"},
		{[]label{{true, false, -day}, {true, true, -5 * day}}, "0 0 0"},
		{[]label{{true, true, -5 * day}, {true, false, -day}}, "0 0 0"},
		{[]label{{true, false, -day}, {false, false, -3 * day}, {false, true, -5 * day}}, "0 0 0"},
	} {
		b := newBank(t)
		id := b.charge("a", "m", 500, -8*day)
		for _, l := range test.labels {
			b.imported = l.imported
			b.label("a", id, l.fraud, l.at)
		}
		b.want("frauds of the account, the merchant and the trainer", test.want,
			b.card().FraudCount, b.shop().FraudCount, len(b.trainer().Frauds))
	}
}
