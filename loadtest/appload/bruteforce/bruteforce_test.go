package bruteforce

import (
	"testing"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

func TestCheck(t *testing.T) {
	const second = 1_000_000
	series := func(values ...int64) (samples []Sample) {
		for i, v := range values {
			samples = append(samples, Sample{Earliest: int64(i+1) * second, Latest: int64(i+1) * second, Value: v})
		}
		return samples
	}
	few := series(100, 2, 8, 2, 4) // a window of 4 s excludes the first
	doubtful := series(100, 2, 8, 2, 4)
	doubtful[4].Optional = true
	rising := make([]int64, 4000)
	for i := range rising {
		rising[i] = int64(i + 1)
	}
	many := series(rising...)
	type values = []any
	for _, c := range []struct {
		aggregate    string
		samples      []Sample
		seconds      int64
		n            uint32
		right, wrong values
	}{
		{"COUNT", few, 4, 0, values{4.0}, values{3.0, 5.0, nil}},
		{"COUNT", nil, 4, 0, values{0.0}, values{1.0, nil}},
		{"SUM", few, 4, 0, values{16.0}, values{15.0, 116.0, nil}},
		{"SUM", nil, 4, 0, values{0.0}, values{nil, 1.0}},
		{"AVG", few, 0, 0, values{23.2}, values{23.0}},
		{"MIN", few, 4, 0, values{2.0}, values{4.0, 1.0}},
		{"MAX", few, 4, 0, values{8.0}, values{100.0, 4.0}},
		{"STDDEV", few, 4, 0, values{2.8284271247}, values{2.449, nil}},
		{"STDDEV", few, 1, 0, values{nil}, values{0.0}},
		{"DISTINCT", few, 4, 0, values{3.0}, values{2.0, 4.0}},
		{"QUANTILE", few, 4, 0, values{3.0}, values{2.0, 3.01}},
		{"SINCE_FIRST", few, 4, 0, values{3.0}, values{4.0, 0.0}},
		{"SINCE_LAST", few, 4, 0, values{0.0}, values{1.0}},
		{"TOP", few, 4, 0, values{int64(2)}, values{int64(8), values{int64(2)}}},
		{"TOP", few, 4, 2, values{values{int64(2), int64(4)}}, values{values{int64(2)}, values{int64(2), int64(2)}}},
		{"LAST", few, 4, 2, values{values{int64(4), int64(2)}}, values{values{int64(4)}, values{int64(2), int64(4)}}},

		{"COUNT", doubtful, 4, 0, values{3.0, 4.0}, values{2.0, 5.0}},
		{"AVG", doubtful, 2, 0, values{2.0, 3.0}, values{4.0, nil}},
		{"LAST", doubtful, 4, 0, values{int64(2), int64(4)}, values{int64(8)}},

		{"COUNT", many, 1024, 0, values{1024.0}, values{1023.0, 1025.0}},
		{"COUNT", many, 3200, 0, values{3100.0, 3300.0}, values{3099.0, 3301.0}},
		{"COUNT", many, 0, 0, values{4000.0}, values{3999.0, 4001.0}},
		{"DISTINCT", many, 0, 0, values{3700.0, 4300.0}, values{3000.0, 5000.0}},
		{"QUANTILE", many, 0, 0, values{1981.0, 2020.0}, values{1979.0, 2022.0}},
	} {
		f := &appv1.Feature{Aggregate: appv1.Aggregate(appv1.Aggregate_value["AGGREGATE_"+c.aggregate]),
			WindowMicros: c.seconds * second, N: c.n, Q: 0.5, Type: appv1.Type_TYPE_INT}
		at := int64(len(c.samples)) * second
		for _, got := range c.right {
			if err := Check(f, c.samples, at, got); err != nil {
				t.Errorf("%s of %d samples over %d s: %v", c.aggregate, len(c.samples), c.seconds, err)
			}
		}
		for _, got := range c.wrong {
			if Check(f, c.samples, at, got) == nil {
				t.Errorf("%s of %d samples over %d s: %v passed", c.aggregate, len(c.samples), c.seconds, got)
			}
		}
	}
}
