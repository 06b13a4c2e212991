package templated

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"text/template"
	"time"

	"github.com/granary-dev/granary/client/cloudevents"
)

// generators holds the state of the template functions.
type generators struct {
	run    string
	seq    uint64
	random *rand.Rand
}

func newGenerators(run string, seed uint64) generators {
	return generators{run: run, random: rand.New(rand.NewPCG(seed, 0x7e3a))}
}

func (g *generators) funcs() template.FuncMap {
	return template.FuncMap{
		"seq":    func() uint64 { return g.seq },
		"run":    func() string { return g.run },
		"now":    func() string { return time.Now().UTC().Format(time.RFC3339Nano) },
		"normal": func(mean, deviation float64) float64 { return mean + deviation*g.random.NormFloat64() },
		"int":    g.integer,
		"float":  g.float,
		"zipf":   g.zipf,
		"chance": g.chance,
		"pick":   g.pick,
		"text":   g.text,
		"uuid":   g.uuid,
	}
}

func (g *generators) names() string { return strings.Join(slices.Sorted(maps.Keys(g.funcs())), ", ") }

var errBounds = errors.New("want MIN and MAX in ascending order")

func (g *generators) integer(low, high int64) (int64, error) {
	width := uint64(high) - uint64(low)
	switch {
	case high < low:
		return 0, errBounds
	case width == math.MaxUint64:
		return int64(g.random.Uint64()), nil
	}
	return low + int64(g.random.Uint64N(width+1)), nil
}

func (g *generators) float(low, high float64) (float64, error) {
	if high < low {
		return 0, errBounds
	}
	return low + (high-low)*g.random.Float64(), nil
}

func (g *generators) zipf(n int64, skew float64) (uint64, error) {
	if n < 1 || !(skew > 1 && skew <= 100) {
		return 0, errors.New("want a positive count and a skew above 1 and at most 100, as in zipf 10000 1.1")
	}
	return 1 + rand.NewZipf(g.random, skew, 1, uint64(n-1)).Uint64(), nil
}

func (g *generators) chance(p float64) (bool, error) {
	if p < 0 || p > 1 {
		return false, errors.New("want a probability from 0 to 1")
	}
	return g.random.Float64() < p, nil
}

// pick escapes a string, so that it stays text between the template's quotes.
func (g *generators) pick(first any, others ...any) (any, error) {
	choice := first
	if i := g.random.IntN(len(others) + 1); i > 0 {
		choice = others[i-1]
	}
	if _, isText := choice.(string); !isText {
		return choice, nil
	}
	quoted, err := json.Marshal(choice)
	if err != nil {
		return nil, err
	}
	return string(quoted[1 : len(quoted)-1]), nil
}

func (g *generators) text(length int64) (string, error) {
	const alphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789"
	if length < 0 || length > cloudevents.MaxLine {
		return "", fmt.Errorf("want a length from 0 to %d", cloudevents.MaxLine)
	}
	text := make([]byte, length)
	for i := range text {
		text[i] = alphabet[g.random.IntN(len(alphabet))]
	}
	return string(text), nil
}

// uuid returns a version 4 UUID.
func (g *generators) uuid() string {
	a, b := g.random.Uint64(), g.random.Uint64()
	return fmt.Sprintf("%08x-%04x-4%03x-%04x-%012x", a>>32, a>>16&0xffff, a&0xfff, 0x8000|b>>50, b&(1<<48-1))
}
