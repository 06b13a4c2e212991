package driver

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/granary-dev/granary/client"
)

const (
	maxSteps = 100
	maxRate  = 1e9
)

// Profile varies the rate during a run. The zero value is no profile. A *Profile is a flag value.
type Profile struct {
	text   string
	phases []phase
}

// phase is a part of a run in which the rate changes linearly.
type phase struct {
	from, to float64 // events per second
	unpaced  bool    // send as fast as the window allows
	batch    int     // 0 means Options.Batch
	share    float64 // of Options.For
}

// String returns the text that was set.
func (p *Profile) String() string { return p.text }

// HasBatchSize reports whether a phase has a batch size of its own.
func (p *Profile) HasBatchSize() bool {
	return slices.ContainsFunc(p.phases, func(p phase) bool { return p.batch > 0 })
}

// Type names the value in help texts.
func (p *Profile) Type() string { return "profile" }

// Set parses "ramp:FROM,TO", "step:RATE,RATE,..." or "spike:BASE,PEAK". Steps have equal lengths, and a peak takes the
// middle fifth of the run. The rate of a step or spike may be "max", and may end in "xN" for batches of N events.
func (p *Profile) Set(text string) error {
	shape, list, _ := strings.Cut(text, ":")
	levels := strings.Split(list, ",")
	switch {
	case list == "" || shape != "step" && (shape != "ramp" && shape != "spike" || len(levels) != 2):
		return errors.New("want ramp:FROM,TO, step:RATE,RATE,... or spike:BASE,PEAK, for example ramp:1000,20000")
	case len(levels) > maxSteps:
		return fmt.Errorf("want at most %d steps, got %d", maxSteps, len(levels))
	}
	phases, idle := make([]phase, len(levels)), true
	for i, level := range levels {
		var err error
		if phases[i], err = parseLevel(strings.TrimSpace(level)); err != nil {
			return err
		}
		phases[i].share = 1 / float64(len(levels))
		idle = idle && phases[i].from == 0 && !phases[i].unpaced
	}
	if idle {
		return errors.New("want at least one rate above 0")
	}
	switch first, last := phases[0], phases[len(phases)-1]; shape {
	case "ramp":
		if first.unpaced || last.unpaced || first.batch+last.batch > 0 {
			return errors.New("want two plain rates for a ramp, without max or a batch size")
		}
		phases = []phase{{from: first.from, to: last.from, share: 1}}
	case "spike":
		first.share, last.share = 0.4, 0.2
		phases = []phase{first, last, first}
	}
	*p = Profile{text, phases}
	return nil
}

func parseLevel(text string) (p phase, err error) {
	rate := text
	if i := strings.LastIndex(text, "x"); i >= 0 && text != "max" {
		rate = text[:i]
		if p.batch, err = strconv.Atoi(text[i+1:]); err != nil || p.batch < 1 || p.batch > client.MaxBatchEvents {
			return p, fmt.Errorf("%q: want a batch size from 1 to %d after the x", text, client.MaxBatchEvents)
		}
	}
	if p.unpaced = rate == "max"; p.unpaced {
		return p, nil
	}
	if p.from, err = strconv.ParseFloat(rate, 64); err != nil || math.IsNaN(p.from) || p.from < 0 || p.from > maxRate {
		return p, fmt.Errorf("%q: want a number of events per second from 0 to 1e9, or max", text)
	}
	p.to = p.from
	return p, nil
}

// target describes the intended rate.
func (p phase) target() string {
	rate := func(r float64) string { return strconv.FormatFloat(r, 'f', -1, 64) }
	switch {
	case p.unpaced:
		return "max"
	case p.from != p.to:
		return rate(p.from) + " to " + rate(p.to)
	}
	return rate(p.from)
}
