package eval

import (
	"cmp"
	"slices"
)

// Quality measures one model's decisions on the tested cases.
type Quality struct {
	// Frauds counts the positive cases.
	Frauds     int `json:"frauds"`
	Unlabelled int `json:"unlabelled"`
	// Untrained counts the decisions made before there was a model.
	Untrained int `json:"untrained"`
	// Degraded counts the decisions for which a grain could not be read in time.
	Degraded int `json:"degraded"`
	// ModelVersion is that of the last decision.
	ModelVersion uint64 `json:"modelVersion"`
	// Comparison is in average precision.
	Comparison Comparison `json:"comparison"`
	// Rankings has Granary first, then the baselines.
	Rankings    []Ranking   `json:"rankings"`
	Detections  []Detection `json:"detections"`
	Thresholds  []Threshold `json:"thresholds"`
	Calibration Calibration `json:"calibration"`

	set *scoredSet
	// declines is the effect of the policy with its lists and rules.
	declines       Effect
	positiveGroups int
}

// measure needs a baseline, and both positive and negative cases.
func (s *scoredSet) measure() Quality {
	q, positiveGroups := Quality{set: s}, map[string]bool{}
	for _, c := range s.cases {
		if c.positive {
			q.Frauds++
			positiveGroups[c.entities[0]] = true
		}
		q.Unlabelled += indicator(!c.labelled)
		q.Untrained += indicator(c.model == 0)
		q.Degraded += indicator(c.degraded)
		q.ModelVersion = c.model
	}
	q.positiveGroups = len(positiveGroups)

	if s.models == nil {
		s.models = []ranker{{"granary", column(s.cases, func(c scoredCase) float64 { return c.probability })}}
	}
	models, baselines := column(s.models, s.rank), column(s.baselines, s.rank)
	best := slices.MaxFunc(baselines, func(a, b Ranking) int {
		return cmp.Compare(a.AveragePrecision, b.AveragePrecision)
	})
	q.Rankings = append(models, baselines...)
	q.Comparison = compare(models[0].averagePrecision, best.Method, best.averagePrecision)
	q.Detections, q.Thresholds = s.detect()
	q.declines = s.effects([][]bool{s.declined()})[0]
	q.Calibration = s.calibrate()
	return q
}

func (s *scoredSet) declined() []bool {
	return column(s.cases, func(c scoredCase) bool { return c.outcome == s.declining })
}
