package config

import (
	"math"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

// decimal returns a whole YAML number such as 0x10, 10_000 or 1e+06 in decimal digits, and any other scalar unchanged.
// A leading zero does not mean octal, as in YAML 1.2.
func decimal(n *yaml.Node) string {
	if i, err := strconv.ParseInt(n.Value, 10, 64); err == nil {
		return strconv.FormatInt(i, 10)
	}
	var f float64
	if n.Decode(&f) != nil || f != math.Trunc(f) || math.Abs(f) >= 1<<53 {
		return n.Value
	}
	return strconv.FormatInt(int64(f), 10)
}

// parseBool accepts the booleans of YAML 1.1, which include those of YAML 1.2, in any case.
func parseBool(text string) (value, ok bool) {
	switch strings.ToLower(text) {
	case "true", "yes", "y", "on":
		return true, true
	case "false", "no", "n", "off":
		return false, true
	}
	return false, false
}
