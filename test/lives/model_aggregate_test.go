package lives

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// sample is what one event adds to a feature.
type sample struct {
	at    time.Duration
	value any
}

// aggregate takes the samples of a window in order of arrival.
func aggregate(name string, samples []sample, end time.Duration) any {
	slices.SortStableFunc(samples, func(a, b sample) int { return cmp.Compare(a.at, b.at) })
	var numbers []float64
	var sum float64
	texts := map[string]int{}
	for _, s := range samples {
		switch value := s.value.(type) {
		case float64:
			numbers = append(numbers, value)
			sum += value
		case string:
			texts[value]++
		case Unspecified:
			return value
		}
	}
	switch name {
	case "count":
		return float64(len(samples))
	case "sum":
		return sum
	case "distinct":
		return float64(len(texts))
	}
	if len(samples) == 0 {
		return nil
	}
	first, last := samples[0], samples[len(samples)-1]
	switch name {
	case "avg", "rate":
		return sum / float64(len(samples))
	case "min":
		return slices.Min(numbers)
	case "max":
		return slices.Max(numbers)
	case "first":
		return first.value
	case "last":
		return last.value
	case "top":
		return slices.MaxFunc(slices.Sorted(maps.Keys(texts)), func(a, b string) int { return texts[a] - texts[b] })
	case "since_first":
		return max(0, end-first.at).Seconds()
	case "since_last":
		return max(0, end-last.at).Seconds()
	}
	panic("the model lacks the aggregate " + name)
}
