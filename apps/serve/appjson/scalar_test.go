package appjson

import (
	"encoding/json"
	"math"
	"testing"
)

func FuzzScalarsMatchEncodingJSON(f *testing.F) {
	numbers := []float64{0, math.Copysign(0, -1), 1e-6, 9.9e-7, -0.1, 1<<53 - 1, 1234.5}
	for c := range 256 {
		f.Add(string([]byte{'a', byte(c)}), numbers[c%len(numbers)])
	}
	f.Add("é\u2028", 1.0)
	f.Fuzz(func(t *testing.T, text string, number float64) {
		values := []any{text, nil}
		if math.Abs(number) < 1<<53 {
			values = append(values, number)
		}
		want, err := json.Marshal(values)
		if got := appendValue(nil, values); err != nil || string(got) != string(want) {
			t.Errorf("got %s, want %s (%v)", got, want, err)
		}
	})
}
