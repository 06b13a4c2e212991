// Package learn trains a binary classifier inside a grain's turns, from a bounded sample of examples whose labels
// arrive late. Its messages are those of the fraud trainer: a charge is any example, and a fraud is a positive one.
package learn

import (
	"cmp"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/compute/learn/boost"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
)

// Durations in microseconds.
const (
	second int64 = 1_000_000
	hour         = 3600 * second
	day          = 24 * hour
)

const trainDelay = 3 * time.Second

// maxHeldOutWeight truncates the weights of a holdout with few examples. At its full weight, one genuine look-alike
// would outweigh dozens of frauds. With enough traffic, sampling gives the other examples such weights too.
const maxHeldOutWeight = 2

// Learner is the logic of a trainer kind. Any change of a field needs a new version of that kind.
type Learner struct {
	// MaxExamples and MaxPositives are the sizes of the two samples. They bound the state and the time of a training.
	MaxExamples, MaxPositives int
	// MinPositives and MinNegatives are what the first model needs.
	MinPositives, MinNegatives int
	// AwaitPause puts a timed training off while examples keep arriving, so that an import or an evaluation trains the
	// same models at any speed.
	AwaitPause bool
	// WeighYoung lets an unlabelled example count in part before it is mature. Without it, a training takes the young
	// positives without the examples beside them.
	WeighYoung bool
	// WeighLate extends WeighYoung past the default maturity, if many true labels arrive later than that.
	WeighLate bool
	// DeferDrifting fits the inputs of [Learner.Drifting] last.
	DeferDrifting bool
	// KeepStops keeps a sample of the stopped events, for [RecentStops].
	KeepStops bool
	// Usable, if set, selects the examples to train on.
	Usable func(*fraudv1.Example) bool
	// Trees says how to fit.
	Trees boost.Params
	// Train is called for each training, and fits any number of models.
	Train func(t Turn, s *fraudv1.Trainer, fit Fit)
	// Inputs unpacks the features of an example for the trainer's own copy of the model. Without that copy, no example
	// is retained.
	Inputs func(s *fraudv1.Trainer, features []byte) []float32
	// Postpone, if set, is called instead of a training. Its owner calls [Learner.Retrain] later.
	Postpone func()
}

// Fit trains a model on the current examples. Inputs unpacks the features of one.
type Fit func(inputs func(features []byte) []float32) *fraudv1.Model

// Turn is the part of [grains.Turn] that a learner uses. A backtest learns without a grain.
type Turn interface {
	Now() time.Time
	EventTime() time.Time
	After(time.Duration, proto.Message) uint64
	Send(to string, msg proto.Message)
}

// Offer samples an example that has an importance, and then adds it. It returns the sampler that the callers of
// [Learner.Preselect] should use from now on, or nil if theirs is still good.
func (l *Learner) Offer(t Turn, s *fraudv1.Trainer, offered *fraudv1.Example) (changed *fraudv1.Sampler) {
	if offered.Stopped && offered.Label == fraudv1.Label_LABEL_UNSPECIFIED {
		return l.noteStop(s, offered)
	}
	if offered.Label == fraudv1.Label_LABEL_GENUINE { // a later training should pass such events
		s.Stops = remove(s.Stops, nil, offered)
	}
	e := &fraudv1.Example{
		Id: offered.Id, AtMicros: offered.AtMicros, Features: offered.Features, Label: offered.Label, Weight: offered.Weight,
		Holdout: offered.Holdout,
	}
	now, weight := t.EventTime().UnixMicro(), max(1, float64(e.Weight))
	// A held-out example gets the share of the samples that all the events it stands for would have had.
	represents := max(1, e.Holdout)
	importance := float64(offered.Importance * represents)
	switch {
	case importance == 0:
	case e.Label == fraudv1.Label_LABEL_FRAUD:
		s.FraudSampler = cmp.Or(s.FraudSampler, &fraudv1.Sampler{})
		e.Weight = Sample(s.FraudSampler, l.MaxPositives, e.Id, now, importance, weight)
		if !offered.Stopped { // a reviewer is quicker than the labels of events that took place
			l.setDelay(e, max(0, now-e.AtMicros))
		}
	default:
		s.ChargeSampler = cmp.Or(s.ChargeSampler, &fraudv1.Sampler{})
		e.Weight = Sample(s.ChargeSampler, l.MaxExamples, e.Id, now, importance, weight)
		if l.outdated(s.PublishedSampler, s.ChargeSampler) {
			changed = l.publish(s, s.ChargeSampler)
		}
	}
	e.Weight *= represents
	if e.Weight > 0 || changesSample(s, e) {
		l.Add(t, s, e)
	}
	return changed
}

func changesSample(s *fraudv1.Trainer, label *fraudv1.Example) bool {
	return label.Label != fraudv1.Label_LABEL_UNSPECIFIED && isSampled(s, label)
}

func isSampled(s *fraudv1.Trainer, e *fraudv1.Example) bool { return Stored(s, e) != nil }

// Stored returns the copies of an example that the samples have.
func Stored(s *fraudv1.Trainer, e *fraudv1.Example) (copies []*fraudv1.Example) {
	for _, sample := range [...][]*fraudv1.Example{s.Charges, s.Frauds, s.Retained, s.Stops} {
		if i, found := find(sample, e); found {
			copies = append(copies, sample[i])
		}
	}
	return copies
}

// Add stores a sampled example, or the label of one, and trains when enough are new.
func (l *Learner) Add(t Turn, s *fraudv1.Trainer, e *fraudv1.Example) {
	l.store(s, e)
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
		l.Retrain(t, s)
	case l.needsReminder(s):
		l.schedule(t, s)
	}
}

func (l *Learner) needsReminder(s *fraudv1.Trainer) bool {
	size := len(s.Charges) + len(s.Frauds)
	return !s.Scheduled && len(s.Frauds) >= l.MinPositives && (int(s.Fresh) >= size/100 || s.ModelVersion == 0)
}

func (l *Learner) schedule(t Turn, s *fraudv1.Trainer) {
	reminder := &fraudv1.Train{}
	if l.AwaitPause {
		reminder.Fresh = s.Fresh
	}
	s.Scheduled = true
	t.After(trainDelay, reminder)
}

func (l *Learner) store(s *fraudv1.Trainer, e *fraudv1.Example) {
	relabelled := false
	if e.Label != fraudv1.Label_LABEL_UNSPECIFIED {
		if i, ok := find(s.Charges, e); ok {
			s.Charges[i].Label, relabelled = e.Label, true
		}
		if i, ok := find(s.Frauds, e); ok {
			s.Frauds = slices.Delete(s.Frauds, i, i+1)
		}
		forgetRefuted(s, e)
	}
	if e.Weight != 0 && (isPositive(e) || !relabelled) {
		l.admit(s, e)
	}
}

func find(sample []*fraudv1.Example, e *fraudv1.Example) (int, bool) {
	return slices.BinarySearchFunc(sample, e, func(a, b *fraudv1.Example) int {
		return cmp.Or(cmp.Compare(a.AtMicros, b.AtMicros), cmp.Compare(a.Id, b.Id))
	})
}

// insert adds a copy of an example in time order.
func insert(sample []*fraudv1.Example, e *fraudv1.Example) []*fraudv1.Example {
	i, _ := find(sample, e)
	return slices.Insert(sample, i, proto.CloneOf(e))
}

// SetMaturity is the handler of a new maturity period.
func (l *Learner) SetMaturity(t *grains.Turn, s *fraudv1.Trainer, e *fraudv1.MaturityChanged) error {
	if e.Days != maturityDays(s) {
		s.MaturityDays = new(e.Days)
		l.Retrain(t, s)
	}
	return nil
}

// TrainDue is the handler of the reminder that [Learner.Add] sets.
func (l *Learner) TrainDue(t *grains.Turn, s *fraudv1.Trainer, e *fraudv1.Train) error {
	l.Remind(t, s, e)
	return nil
}

// Remind is [Learner.TrainDue] for any turn.
func (l *Learner) Remind(t Turn, s *fraudv1.Trainer, e *fraudv1.Train) {
	if s.Scheduled && s.Fresh > 0 {
		if l.AwaitPause && e.Fresh != s.Fresh {
			l.schedule(t, s)
			return
		}
		l.Retrain(t, s)
	}
	s.Scheduled = false
}

// Retrain trains at once, if there are enough examples.
func (l *Learner) Retrain(t Turn, s *fraudv1.Trainer) {
	if l.Postpone != nil {
		l.Postpone()
		return
	}
	s.Fresh = 0
	examples, rows := l.Rows(s)
	if rows == nil {
		return
	}
	s.ModelVersion, s.TrainedAtMicros = s.ModelVersion+1, t.Now().UnixMicro()
	l.Train(t, s, func(inputs func([]byte) []float32) *fraudv1.Model {
		for i, e := range examples {
			rows[i].Inputs = inputs(e.Features)
		}
		params := l.Trees
		params.Drifting = l.Drifting(s, inputs)
		model := boost.Fit(rows, params)
		model.Version = s.ModelVersion
		return model
	})
}

// Rows returns the examples of a training, positives first, and their rows without inputs. It returns nil if they are
// too few.
func (l *Learner) Rows(s *fraudv1.Trainer) ([]*fraudv1.Example, []boost.Row) {
	frauds, genuine := l.trainingSet(s)
	if len(frauds) < l.MinPositives || len(genuine) < l.MinNegatives {
		return nil, nil
	}
	ordinary, heldOut := scales(frauds)
	examples, reports := slices.Concat(frauds, genuine), l.reporting(s)
	if reports != nil {
		examples = append(examples, l.OnlyUsable(l.young(s, reports))...)
	}
	rows := make([]boost.Row, len(examples))
	for i, e := range examples {
		scale := ordinary
		if e.Holdout > 0 {
			scale = heldOut
		}
		rows[i] = boost.Row{Positive: i < len(frauds), Weight: float64(e.Weight) / scale}
		if reports != nil {
			reports.weigh(&rows[i], e)
		}
	}
	return examples, rows
}

// scales returns what the weights of the ordinary and of the held-out examples are divided by. An ordinary positive
// then has a mean weight of 1, and a held-out one of at most maxHeldOutWeight. Both classes get the same scale.
func scales(frauds []*fraudv1.Example) (ordinary, heldOut float64) {
	var groups [2][]*fraudv1.Example
	for _, e := range frauds {
		if e.Holdout == 0 {
			groups[0] = append(groups[0], e)
		} else {
			groups[1] = append(groups[1], e)
		}
	}
	heldOut = meanWeight(groups[1])
	ordinary = cmp.Or(meanWeight(groups[0]), heldOut)
	return ordinary, max(ordinary, heldOut/maxHeldOutWeight)
}

func meanWeight(examples []*fraudv1.Example) (mean float64) {
	for _, e := range examples {
		mean += float64(e.Weight) / float64(len(examples))
	}
	return mean
}

// Status is the handler of the trainer's query.
func (l *Learner) Status(_ *grains.View, s *fraudv1.Trainer, _ *fraudv1.GetStatus) (*fraudv1.Status, error) {
	frauds, genuine := l.trainingSet(s)
	recent, _ := l.period(s)
	mature := Maturity(s)
	out := &fraudv1.Status{
		ModelVersion: s.ModelVersion, TrainedAtMicros: s.TrainedAtMicros,
		Frauds: uint32(len(frauds)), Genuine: uint32(len(genuine)),
		MinFrauds: uint32(l.MinPositives), MinGenuine: uint32(l.MinNegatives),
		WaitingFrauds: uint32(len(s.Frauds) - len(recent)), MaturityHours: uint32(mature / hour),
	}
	for _, e := range s.Charges {
		if !resolved(s, e, mature) {
			out.Waiting++
		}
	}
	return out, nil
}
