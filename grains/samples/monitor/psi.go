package monitor

import (
	"cmp"
	"math"
	"slices"

	"github.com/granary-dev/granary/grains/portable"
	monitorv1 "github.com/granary-dev/granary/proto/granary/monitor/v1"
)

const (
	quantiles = 10
	minPeriod = 100
	maxPeriod = 10_000
	smoothing = 0.5 // keeps the logarithm of an empty bin finite
)

// psi compares each period's histogram with the reference period's. The period after a drift is the new reference.
func psi(p *monitorv1.Psi, x float64, c *monitorv1.Configure) result {
	period := cmp.Or(c.GetPsiPeriod(), defaultPSIPeriod)
	if len(p.Edges) == 0 {
		if p.Sample = append(p.Sample, x); len(p.Sample) == int(period) {
			setReference(p)
		}
		return result{}
	}
	p.Current[bin(p, x)]++
	if p.Count++; p.Count < period {
		return result{}
	}
	p.Last, p.Count = 0, 0
	for i := range p.Current {
		actual, expected := float64(p.Current[i])+smoothing, float64(p.Reference[i])+smoothing
		p.Last += (actual - expected) * portable.Log(actual/expected) / float64(period)
	}
	clear(p.Current)
	r := result{p.Last, cmp.Or(c.GetPsiThreshold(), defaultPSIThreshold)}
	if r.drifted() {
		p.Edges = nil
	}
	return r
}

// setReference bins the sample at its deciles. A repeated decile gets its own bin, which suits discrete values.
func setReference(p *monitorv1.Psi) {
	slices.SortStableFunc(p.Sample, cmp.Compare) // stable, because 0 and -0 are equal but encode differently
	for q := 1; q < quantiles; q++ {
		i := q*len(p.Sample)/quantiles - 1
		edge := p.Sample[i]
		if slices.Contains(p.Edges, edge) {
			continue
		}
		if edge == p.Sample[i-1] {
			p.Edges = append(p.Edges, math.Nextafter(edge, math.Inf(-1)))
		}
		p.Edges = append(p.Edges, edge)
	}
	p.Reference, p.Current = make([]uint32, len(p.Edges)+1), make([]uint32, len(p.Edges)+1)
	for _, x := range p.Sample {
		p.Reference[bin(p, x)]++
	}
	p.Sample = nil
}

func bin(p *monitorv1.Psi, x float64) int {
	i, _ := slices.BinarySearch(p.Edges, x)
	return i
}
