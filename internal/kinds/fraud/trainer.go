package fraud

import (
	"cmp"
	"slices"
	"sort"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/kinds/fraud/boost"
	"github.com/granary-dev/granary/internal/kinds/fraud/feature"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
)

const (
	// The samples keep the state below 1 MiB and bound the time of a training turn.
	maxCharges = 10240
	maxFrauds  = 4096

	minFrauds  = 30
	minGenuine = 200
	// minResolved is the share of a period's charges that must be labelled or mature. Frauds are reported first, so
	// a period with fewer would overstate them.
	minResolved = 0.8
	trainDelay  = 3 * time.Second
)

var trainer = grains.Kind[*fraudv1.Trainer]{
	Name:          trainerKind,
	Version:       1,
	Doc:           "helper: trains the fraud model on a sample of recent charges and labels",
	SnapshotEvery: 1024,
	Handlers: grains.Handlers[*fraudv1.Trainer]{
		OnSent(addExample), OnSent(setMaturity), grains.On(trainDue), grains.Query(status),
	},
}

func addExample(t *grains.Turn, s *fraudv1.Trainer, e *fraudv1.Example) error {
	if e.Label == fraudv1.Label_LABEL_UNSPECIFIED {
		s.Charges = insert(s.Charges, e, maxCharges)
	} else {
		relabel(s, e)
	}
	// The clock takes two events to move and restarts after each training, so misdated events do not mature charges.
	at := t.EventTime().UnixMicro()
	if now := min(at, s.LastAtMicros); s.Fresh == 0 || now > s.ClockMicros {
		s.ClockMicros = now
	}
	s.Fresh, s.LastAtMicros = s.Fresh+1, at

	// Training needs a share of new examples, which bounds its cost per event, also in a replay. An import trains
	// without waiting for the reminder, and more often while the model is young.
	switch fresh, size := int(s.Fresh), len(s.Charges)+len(s.Frauds); {
	case fresh >= min(size/8, 100*int(s.ModelVersion+1)):
		train(t, s)
	case !s.Scheduled && len(s.Frauds) >= minFrauds && (fresh >= size/100 || s.ModelVersion == 0):
		s.Scheduled = true
		t.After(trainDelay, &fraudv1.Train{})
	}
	return nil
}

func relabel(s *fraudv1.Trainer, e *fraudv1.Example) {
	if i, ok := find(s.Charges, e); ok {
		s.Charges[i].Label = e.Label
	}
	if i, ok := find(s.Frauds, e); ok {
		s.Frauds = slices.Delete(s.Frauds, i, i+1)
	}
	if e.Weight > 0 {
		s.Frauds = insert(s.Frauds, e, maxFrauds)
	}
}

func find(sample []*fraudv1.Example, e *fraudv1.Example) (int, bool) {
	return slices.BinarySearchFunc(sample, e, func(a, b *fraudv1.Example) int {
		return cmp.Or(cmp.Compare(a.AtMicros, b.AtMicros), cmp.Compare(a.Id, b.Id))
	})
}

// insert adds an example in time order. A full sample loses its oldest.
func insert(sample []*fraudv1.Example, e *fraudv1.Example, limit int) []*fraudv1.Example {
	i, _ := find(sample, e)
	sample = slices.Insert(sample, i, proto.CloneOf(e))
	return sample[max(0, len(sample)-limit):]
}

func maturityDays(s *fraudv1.Trainer) uint32 {
	return *cmp.Or(s.MaturityDays, defaultPolicy.MaturityDays)
}

func setMaturity(t *grains.Turn, s *fraudv1.Trainer, e *fraudv1.MaturityChanged) error {
	if e.Days != maturityDays(s) {
		s.MaturityDays = new(e.Days)
		train(t, s)
	}
	return nil
}

func trainDue(t *grains.Turn, s *fraudv1.Trainer, _ *fraudv1.Train) error {
	if s.Scheduled && s.Fresh > 0 {
		train(t, s)
	}
	s.Scheduled = false
	return nil
}

func train(t *grains.Turn, s *fraudv1.Trainer) {
	s.Fresh = 0
	frauds, genuine := trainingSet(s)
	if len(frauds) < minFrauds || len(genuine) < minGenuine {
		return
	}
	var unit float64
	for _, e := range frauds {
		unit += float64(e.Weight) / float64(len(frauds))
	}
	rows := make([]boost.Row, len(frauds)+len(genuine))
	for i, e := range slices.Concat(frauds, genuine) {
		v := feature.Unpack(e.Features)
		rows[i] = boost.Row{Inputs: v[feature.FirstInput:], Positive: i < len(frauds), Weight: float64(e.Weight) / unit}
	}
	model := boost.Fit(rows)
	s.ModelVersion, s.TrainedAtMicros = s.ModelVersion+1, t.Now().UnixMicro()
	model.Version = s.ModelVersion
	for _, name := range scorers {
		t.Send(name, model)
	}
}

// resolved reports whether a sampled charge is labelled or mature.
func resolved(s *fraudv1.Trainer, e *fraudv1.Example) bool {
	maturity := int64(maturityDays(s)) * Day
	return e.Label != fraudv1.Label_LABEL_UNSPECIFIED || maturity > 0 && s.ClockMicros-e.AtMicros >= maturity
}

// trainingSet returns the examples of the longest period that both samples cover and that is mostly resolved.
func trainingSet(s *fraudv1.Trainer) (frauds, genuine []*fraudv1.Example) {
	if len(s.Charges) == 0 || len(s.Frauds) == 0 {
		return nil, nil
	}
	// Charges before the first fraud may be from a time when nothing was labelled.
	from, to := max(s.Charges[0].AtMicros, s.Frauds[0].AtMicros-sampleSpan/5), int64(-1)
	if len(s.Frauds) == maxFrauds {
		from = max(from, s.Frauds[0].AtMicros)
	}
	var all, known float64
	for _, e := range s.Charges[countBefore(s.Charges, from):] {
		all += float64(e.Weight)
		if resolved(s, e) {
			known += float64(e.Weight)
			if e.Label != fraudv1.Label_LABEL_FRAUD {
				genuine = append(genuine, e)
			}
		}
		if known >= minResolved*all || maturityDays(s) == 0 {
			to = e.AtMicros
		}
	}
	if to < 0 {
		return nil, nil
	}
	return s.Frauds[countBefore(s.Frauds, from):countBefore(s.Frauds, to+1)], genuine[:countBefore(genuine, to+1)]
}

func countBefore(sample []*fraudv1.Example, at int64) int {
	return sort.Search(len(sample), func(i int) bool { return sample[i].AtMicros >= at })
}

func status(_ *grains.View, s *fraudv1.Trainer, _ *fraudv1.GetStatus) (*fraudv1.Status, error) {
	frauds, genuine := trainingSet(s)
	out := &fraudv1.Status{
		ModelVersion: s.ModelVersion, TrainedAtMicros: s.TrainedAtMicros,
		Frauds: uint32(len(frauds)), Genuine: uint32(len(genuine)), MinFrauds: minFrauds, MinGenuine: minGenuine,
		WaitingFrauds: uint32(len(s.Frauds) - len(frauds)),
	}
	for _, e := range s.Charges {
		if !resolved(s, e) {
			out.Waiting++
		}
	}
	return out, nil
}
