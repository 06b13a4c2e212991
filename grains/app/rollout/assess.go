package rollout

import (
	"cmp"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/compute/learn"
	"github.com/granary-dev/granary/grains/compute/learn/trees"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const (
	// baselineAge is reached in journal time or in the time of the sampled events. Labels move neither.
	baselineAge = 24 * time.Hour
	// While all trainings are younger than setupTime, imported history belongs to an app's initial load.
	setupTime = time.Hour
	// For switchTime after a change of the app, some nodes may still decide with the version before it.
	switchTime = time.Minute
	// A history keeps its newest trainings, and the first one of each of its latest days.
	keptNewest, keptDays = 10, 7
)

// Input is what [Assess] reads. It modifies none of it.
type Input struct {
	Trainer *pb.Trainer
	// Learner is needed for the average precision, and may be nil.
	Learner *learn.Learner
	// Served is the state of the label's model grain.
	Served   *pb.Models
	Policies map[string]Policy
	// Accepted may be nil.
	Accepted *pb.Assess
	// Revised is when the app last changed.
	Now, Revised time.Time
}

type assessor struct {
	Input
	sample *sample
	models []*pb.KeptModel
}

// Assess adds the candidates to their histories, and chooses each model's live training.
func Assess(in Input) *pb.Assessment {
	r, out := in.Trainer.Rollout, &pb.Assessment{}
	a := assessor{Input: in, sample: newSample(in.Trainer, in.Learner), models: slices.Concat(r.Kept, r.Candidates)}
	for _, name := range spec.Names(in.Trainer.Training.GetModels()) {
		h := &appv1.ModelHistory{Name: name}
		if known := spec.Find(r.Histories, name); known != nil {
			h = proto.CloneOf(known)
		} else if adopted := a.adopt(h); adopted != nil {
			out.Adopted = append(out.Adopted, adopted)
		}
		a.advanceBaseline(h)
		if candidate := spec.Find(r.Candidates, name); candidate != nil {
			h.Trainings = append(h.Trainings, a.measure(candidate))
		}
		if len(h.Trainings) == 0 {
			continue
		}
		a.choose(h)
		fallback := a.fallback(h)
		if fallback != 0 {
			out.Fallbacks = append(out.Fallbacks, &pb.KeptModel{Name: name, Training: fallback})
		}
		prune(h, in.Policies[name].PendingPin, fallback)
		out.Histories = append(out.Histories, h)
	}
	return out
}

// adopt starts a history with the model that was live before the upgrade, if any.
func (a *assessor) adopt(h *appv1.ModelHistory) *pb.KeptModel {
	served := spec.Find(a.Served.GetModels(), h.Name)
	if served.GetTraining() == 0 {
		return nil
	}
	m := &pb.KeptModel{Name: h.Name, Training: uint32(served.Training), Columns: slices.Clone(served.Columns),
		Trees: trees.ToBoost(served.Trees)}
	a.models = append(a.models, m)
	h.Trainings = append(h.Trainings, a.measure(m))
	h.Live, h.Baseline = m.Training, m.Training
	return m
}

func (a *assessor) advanceBaseline(h *appv1.ModelHistory) {
	if h.Baseline == 0 && a.Trainer.Rollout.Paused {
		h.Baseline = h.Live
	}
	for _, t := range h.Trainings {
		age := a.Now.Sub(t.TrainTime.AsTime())
		if !a.Trainer.Rollout.Importing { // one file of history spans many days
			age = max(age, a.sample.time.Sub(t.SampleTime.AsTime()))
		}
		if !t.Held && age >= baselineAge {
			h.Baseline = max(h.Baseline, t.Number)
		}
	}
}

func (a *assessor) choose(h *appv1.ModelHistory) {
	newest := Newest(h)
	h.Pin = a.Policies[h.Name].Pin
	switch {
	case Training(h, h.Pin) != nil:
		h.HoldReason = ""
		revert(h, h.Pin)
		return
	case h.Pin != 0 && h.Live != 0: // it was pruned during the apply
		revert(h, h.Live)
		return
	case a.Accepted.GetModel() == h.Name:
		revert(h, a.Accepted.Training)
	case a.unfounded(h), h.Live == 0 && newest.Held:
		h.HoldReason = "its labels were retracted, and too few remain to retrain it"
		revert(h, 0)
		return
	case h.Baseline != 0 && !a.serves(h, h.Baseline) && a.serves(h, newest.Number):
		h.Baseline = cmp.Or(a.lastServing(h, h.Baseline), newest.Number)
	case a.losesInput(h, h.Live):
		h.Baseline = cmp.Or(h.Baseline, h.Live)
	case a.outgrown(h):
		h.Baseline = newest.Number
	}
	h.HoldReason = a.holdReason(h)
	if h.HoldReason != "" {
		revert(h, h.Baseline)
		return
	}
	h.Live, newest.Held = newest.Number, false
	if a.losesInput(h, h.Baseline) { // new examples will lack that input
		h.Baseline = newest.Number
	}
}

// losesInput reports whether a training, which may be 0 for none, has an input that the newest one lacks.
func (a *assessor) losesInput(h *appv1.ModelHistory, number uint32) bool {
	m := Model(a.models, h.Name, number)
	return m != nil && LacksInput(m, Model(a.models, h.Name, Newest(h).Number).Columns)
}

// serves reports whether the active version has the inputs of a training.
func (a *assessor) serves(h *appv1.ModelHistory, number uint32) bool {
	serves := a.Policies[h.Name].Serves
	return serves == nil || serves(Model(a.models, h.Name, number).GetColumns())
}

// lastServing returns the latest training before another that the active version can use, or 0.
func (a *assessor) lastServing(h *appv1.ModelHistory, before uint32) uint32 {
	for _, t := range slices.Backward(h.Trainings) {
		if t.Number < before && !t.Held && a.serves(h, t.Number) {
			return t.Number
		}
	}
	return 0
}

// fallback returns the training for the decisions that lack an input of the live one, or 0.
func (a *assessor) fallback(h *appv1.ModelHistory) uint32 {
	switch {
	case h.Live == 0 || !a.Trainer.WeighsYoung: // it has had no training turn since version 2 of its kind
		return 0
	case !a.serves(h, h.Live):
		return a.lastServing(h, h.Live)
	case a.Now.Sub(a.Revised) < switchTime:
		return spec.Find(a.Trainer.Rollout.Fallbacks, h.Name).GetTraining()
	}
	return 0
}

// revert makes a training live and the baseline. The later ones may have learnt from some of the same wrong labels.
func revert(h *appv1.ModelHistory, number uint32) {
	h.Live, h.Baseline = number, number
	for _, t := range h.Trainings {
		if t.Number >= number {
			t.Held = t.Number > number
		}
	}
}

// holding reports whether a training after the live one is held.
func holding(h *appv1.ModelHistory) bool {
	return slices.ContainsFunc(h.Trainings, func(t *appv1.ModelTraining) bool { return t.Held && t.Number > h.Live })
}

// unfounded reports whether the live training rests on retracted labels and cannot be replaced.
func (a *assessor) unfounded(h *appv1.ModelHistory) bool {
	labelsWereHeld := h.Live != 0 && holding(h) && Training(h, h.Live).PositiveRate < Newest(h).PositiveRate
	return a.Trainer.Rollout.Unfounded && (!labelsWereHeld || len(a.Trainer.Sample.GetFrauds()) < FewLabels)
}

// outgrown reports whether the baseline has seen too few of the app's events.
func (a *assessor) outgrown(h *appv1.ModelHistory) bool {
	baseline, importing := Training(h, h.Baseline), a.Trainer.Rollout.Importing
	before, after := Model(a.models, h.Name, h.Baseline), Model(a.models, h.Name, Newest(h).Number)
	switch {
	case holding(h):
		return false
	case baseline == nil:
		return importing
	case importing && a.Now.Sub(h.Trainings[0].TrainTime.AsTime()) < setupTime:
		return true
	}
	surges := func(threshold float64) bool { return a.sample.surges(before, after, threshold) }
	return Newest(h).Examples >= 2*baseline.Examples && !slices.ContainsFunc(a.Policies[h.Name].Thresholds, surges)
}

// LacksInput reports whether a training needs an input that is not among some columns.
func LacksInput(m *pb.KeptModel, columns []uint32) bool {
	return slices.ContainsFunc(m.Columns, func(id uint32) bool { return !slices.Contains(columns, id) })
}

func (a *assessor) holdReason(h *appv1.ModelHistory) string {
	newest, thresholds := Newest(h).Number, a.Policies[h.Name].Thresholds
	if h.Baseline == 0 || h.Baseline == newest {
		return ""
	}
	if len(thresholds) == 0 && h.HoldReason != "" { // switching the rules off for a while accepts nothing
		thresholds = []float64{Training(h, h.Baseline).Threshold}
	}
	for _, threshold := range thresholds {
		reason := a.sample.compare(Model(a.models, h.Name, h.Baseline), Model(a.models, h.Name, newest), threshold)
		if reason != "" {
			return reason
		}
	}
	return ""
}

// prune keeps a training of each day, so that one reaches baselineAge however frequent they are.
func prune(h *appv1.ModelHistory, needed ...uint32) {
	var daily []uint32
	var previous [2]int64
	for _, t := range h.Trainings {
		const day = int64(baselineAge / time.Second)
		days := [2]int64{t.TrainTime.Seconds / day, t.SampleTime.Seconds / day}
		if !t.Held && days != previous {
			daily, previous = append(daily, t.Number), days
		}
	}
	keep := slices.Concat(daily[max(0, len(daily)-keptDays):], []uint32{h.Live, h.Baseline}, needed)
	recent := h.Trainings[max(0, len(h.Trainings)-keptNewest)].Number
	h.Trainings = slices.DeleteFunc(h.Trainings, func(t *appv1.ModelTraining) bool {
		return t.Number < recent && !slices.Contains(keep, t.Number)
	})
}
