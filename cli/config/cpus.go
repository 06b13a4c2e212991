package config

import (
	"errors"
	"strconv"
	"strings"
)

// cpus is a number of CPUs, which may be written in thousandths as in Kubernetes. Zero is "auto".
type cpus struct{ to *float64 }

func (v cpus) Type() string { return "number" }

func (v cpus) String() string {
	if *v.to == 0 {
		return "auto"
	}
	return strconv.FormatFloat(*v.to, 'f', -1, 64)
}

func (v cpus) Set(text string) error {
	if strings.EqualFold(text, "auto") {
		*v.to = 0
		return nil
	}
	digits, milli := strings.CutSuffix(text, "m")
	n, err := strconv.ParseFloat(digits, 64)
	if milli {
		n /= 1000
	}
	if valid := n == 0 || n >= 0.001 && n <= 1<<16; err != nil || !valid {
		return errors.New("want a number of CPUs such as 2, 0.5 or 500m, or auto")
	}
	*v.to = n
	return nil
}
