package config

import (
	"testing"

	"github.com/spf13/pflag"
)

func TestTracingValues(t *testing.T) {
	for _, c := range []struct {
		value pflag.Value
		cases map[string]bool
	}{
		{word(new(string), "URL", collectorURL), map[string]bool{
			"": true, "http://c:4318": true, "https://[::1]/otlp/v1/traces": true,
			"c:4318": false, "http://:4318": false, "grpc://c": false, "http://u:p@c": false, "http://c?key=1": false,
		}},
		{fraction(new(float64)), map[string]bool{
			"0": true, "1": true, "1e-05": true, "-0.1": false, "2": false, "NaN": false, "5%": false,
		}},
	} {
		for text, valid := range c.cases {
			if err := c.value.Set(text); (err == nil) != valid {
				t.Errorf("%s %q: error %v, want valid = %v", c.value.Type(), text, err, valid)
			}
		}
	}
}
