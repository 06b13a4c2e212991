package backtest

import (
	"fmt"
	"math"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/apps/analyze/training"
	"github.com/granary-dev/granary/grains/app/eval"
	"github.com/granary-dev/granary/grains/app/kinds/trainerkind"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/rollout"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
)

// trainer plays the trainer and the model grain of one label, with event time as its clock.
type trainer struct {
	app   string
	plan  *plan.App
	label *plan.Label
	state *pb.Trainer
	held  *pb.Models
	// pending has the labels that are not known yet.
	pending   *labelQueue
	byArrival bool

	now, remindAt int64
	reminder      *fraudv1.Train
}

func newTrainer(q *Query, label *plan.Label) *trainer {
	v := q.App.Active
	state := &pb.Trainer{Offline: true, WeighsYoung: true, WeighsLate: true, AllowsForStops: true}
	t := &trainer{app: v.Spec.App, label: label, state: state,
		held: &pb.Models{}, pending: newLabelQueue(q), plan: q.App}
	trainerkind.Configure(t, t.app, t.state, plan.Training(v.Spec, label.LabelSpec))
	return t
}

// Now implements learn.Turn, as do EventTime, After and Send.
func (t *trainer) Now() time.Time       { return time.UnixMicro(t.now) }
func (t *trainer) EventTime() time.Time { return t.Now() }

func (t *trainer) After(d time.Duration, msg proto.Message) uint64 {
	t.remindAt, t.reminder = t.now+d.Microseconds(), msg.(*fraudv1.Train)
	return 0
}

func (t *trainer) Send(_ string, msg proto.Message) {
	switch msg := msg.(type) {
	case *pb.Assess:
		trainerkind.AssessOffline(t, t.plan, t.label.Id, t.state, t.held)
	case *pb.SetModels:
		t.held.Models = msg.Models
	case *fraudv1.Sampler:
		t.held.Sampler = msg
	}
}

// arrivalOf returns the journal time by which a label must have arrived for a row to learn from it.
func arrivalOf(row *training.Row) int64 {
	if row.IsLive(row.Time) {
		return row.Arrived
	}
	return math.MaxInt64
}

// advance delivers the labels up to an event time and a journal time. A live trainer also trains in the pauses between
// examples, and may hold a training back.
func (t *trainer) advance(until, arrived int64, live bool) {
	if live {
		rollout.Start(t.state)
	}
	for {
		label, ok := t.pending.pop(until, arrived)
		if !ok {
			break
		}
		t.now = max(t.now, label.due)
		trainerkind.Offer(t, t.app, t.state, label.offer)
	}
	for live && t.reminder != nil && t.remindAt <= until {
		reminder := t.reminder
		t.now, t.reminder = max(t.now, t.remindAt), nil
		trainerkind.Learner(t.app, t.state).Remind(t, t.state.Sample, reminder)
	}
	t.now = max(t.now, until)
}

// add offers a decided event, and schedules its labels. The decision is the one that was obeyed, or nil.
func (t *trainer) add(event *plan.Event, row *training.Row, obeyed *appv1.Decision, probability float32) {
	e := eval.Evidence{Key: plan.CaseKey(t.app, event.Name, row.ID), Time: row.Time, Decision: obeyed}
	if row.ID == "" {
		e.Key += fmt.Sprint(row.Owner, " ", row.Seq)
	}
	weight := e.Preselect(t.held.Sampler, probability)
	values := func() []byte { return event.EncodeValues(row.Values, row.Precisions) }
	var due int64
	for _, offer := range e.Offers(t.label, probability, weight, row.Changes, values) {
		if offer.Cause == nil {
			trainerkind.Offer(t, t.app, t.state, offer.Effect)
		} else {
			due = t.schedule(row, offer.Cause, offer.Effect, due)
		}
	}
}

// schedule queues the offer that a label causes. It takes and returns when the row's latest offer is due.
func (t *trainer) schedule(row *training.Row, cause *pb.Label, offer *pb.Offer, due int64) int64 {
	due = max(due, cause.Time)
	if !row.History { // a chargeback may arrive long after the date that it has
		due = max(due, row.Time+plan.KnownAt(cause)-row.Arrived)
	}
	next := dueLabel{due: due, offer: offer}
	if t.byArrival && row.IsLive(row.Time) { // a row with a later time could otherwise reveal it to earlier ones
		next.arrived = plan.KnownAt(cause)
	}
	t.pending.push(next)
	return due
}

// clone returns a trainer that goes on independently.
func (t *trainer) clone() *trainer {
	c := *t
	c.state, c.held, c.pending = proto.CloneOf(t.state), proto.CloneOf(t.held), t.pending.clone()
	return &c
}
