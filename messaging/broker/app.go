package broker

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/intake"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app/actorjson"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/system/queue"
	"github.com/granary-dev/granary/internal/pbjson"
	"github.com/granary-dev/granary/messaging/ordered"
	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

const (
	// appBatch spreads the cost of a pull and an ack over several commits of events.
	appBatch = 4 * intake.MaxEvents
	// minAppLease leaves time to commit a batch.
	minAppLease = 10 * time.Second
	// idsLast is how long the shards certainly remember the id of a stored event, even from before an upgrade.
	idsLast = grains.DefaultIDWindow / 2
)

// Apps knows the event types of apps.
type Apps interface {
	CheckApp(ctx context.Context, app string) error
	CheckEvent(ctx context.Context, app, event string) error
	// EventAt returns a type of event as a version declares it, or nil if the app does not exist.
	EventAt(ctx context.Context, app, event string, version uint32) (*plan.Event, error)
	// Redact returns what a dead letter may keep of an event, and whether the app restricts that.
	Redact(ctx context.Context, app, event, json string) (kept string, restricted bool, _ error)
}

// AppSources takes the messages of subscriptions that deliver to an app or one of its sources. Their data is JSON.
type AppSources interface {
	CheckSource(ctx context.Context, app, source string) error
	// Times returns the event time of each message, 0 if its events have none, or -1 if it has no events.
	Times(ctx context.Context, app string, messages []ordered.Message) ([]int64, error)
	// DeliverInOrder returns the results of each message's events, which may be none.
	DeliverInOrder(ctx context.Context, app string, messages []ordered.Message) ([][]actors.Result, error)
	// Redact is as in [Apps].
	Redact(ctx context.Context, app, source string, m *pb.Message) (kept string, restricted bool, _ error)
}

// AppOf returns the app that a subscription delivers to, or "". An app is named in a [pb.KindSink] without a kind,
// because releases without apps refuse that, whereas they would ignore a new type of destination.
func AppOf(s *pb.Subscription) string {
	if s.GetKind().GetKind() != "" {
		return ""
	}
	return s.GetKind().GetApp()
}

func (b *Broker) checkAppSink(ctx context.Context, s *pb.Subscription) error {
	const invalid = answer.InvalidSubscription
	switch sink := s.GetKind(); {
	case sink.Kind != "" || sink.Key != "":
		return answer.Invalid(invalid, "kind.app", "cannot be combined with a kind or a key")
	case sink.Type == "" && sink.Source == "":
		return answer.Invalid(invalid, "kind.type", "is required; name an event of the app, or set kind.source")
	case sink.Type != "" && sink.Source != "":
		return answer.Invalid(invalid, "kind.source", "cannot be combined with a type")
	case sink.Source != "":
		return cmp.Or(checkDuration(invalid, "lease_duration", s.LeaseDuration, minAppLease, maxHold),
			b.AppSources.CheckSource(ctx, sink.App, sink.Source))
	default:
		return cmp.Or(checkDuration(invalid, "lease_duration", s.LeaseDuration, minAppLease, maxHold),
			b.Apps.CheckEvent(ctx, sink.App, sink.Type))
	}
}

// settlement is what became of the messages of a lease.
type settlement struct {
	stored []uint64
	ends   []*brokerv1.Point // of the stored events, by shard
	dead   []forward
	failed []uint64
	reason string // of the last failure
}

func withJSON(m *pb.Message, text string) *pb.Message {
	return &pb.Message{Id: m.Id, Headers: m.Headers, Data: []byte(text)}
}

// isStored includes a dead letter, which the grain has and can retry.
func isStored(r actors.Result) bool {
	return r.Outcome == actors.Folded || r.Outcome == actors.DeadLettered
}

func isRefused(r actors.Result) bool {
	return r.Outcome == actors.Rejected || r.Outcome == actors.Conflict
}

// worstOf returns the result that stands for all events of a message. One that is worth a retry precedes a refusal.
func worstOf(results []actors.Result) actors.Result {
	worst := actors.Result{Outcome: actors.Folded}
	for _, r := range results {
		switch {
		case isStored(r):
		case !isRefused(r):
			return r
		case !isRefused(worst):
			worst = r
		}
	}
	return worst
}

// redact returns a message for the dead-letter topic, without what the subscription's app, if any, must not store.
func (b *Broker) redact(ctx context.Context, s *pb.Subscription, m *pb.Message) (*pb.Message, error) {
	if AppOf(s) == "" {
		return m, nil
	}
	event, _ := appEvent(m) // an unreadable payload has no declared members
	var kept string
	var restricted bool
	var err error
	if sink := s.GetKind(); sink.Source != "" {
		kept, restricted, err = b.AppSources.Redact(ctx, sink.App, sink.Source, withJSON(m, event))
	} else {
		kept, restricted, err = b.Apps.Redact(ctx, sink.App, sink.Type, event)
	}
	if !restricted {
		return m, err
	}
	m = proto.CloneOf(m)
	m.Type, m.Data = "", []byte(kept)
	return m, nil
}

// add takes the results of a message's events.
func (s *settlement) add(leased *batch, d delivery, results ...actors.Result) {
	for _, r := range results {
		s.noteEnd(r)
	}
	switch r := worstOf(results); r.Outcome {
	case actors.Folded:
		s.stored = append(s.stored, d.AckId)
	case actors.Conflict:
		if d.Redacted { // the app has its event as it was published
			s.stored = append(s.stored, d.AckId)
			return
		}
		leased.conflicts.Add(1)
		fallthrough
	case actors.Rejected:
		s.dead = append(s.dead, leased.deadLetter(d, d.Attempt, answer.Text(r.Reason, maxReasonBytes)))
	default: // only this key waits, as for a suspended grain
		s.failed, s.reason = append(s.failed, d.AckId), r.Reason
	}
}

// noteEnd takes the result of an event, which has a position if it is stored.
func (s *settlement) noteEnd(r actors.Result) {
	p := r.Position
	if p.Lineage == 0 || !isStored(r) {
		return
	}
	for uint64(len(s.ends)) < p.Lineage {
		s.ends = append(s.ends, &brokerv1.Point{})
	}
	s.ends[p.Lineage-1].Index = max(s.ends[p.Lineage-1].Index, p.Index)
}

// settle nacks last, because a nack also returns the later messages of its key.
func (b *Broker) settle(ctx context.Context, leased *batch, s *settlement) error {
	name := leased.config.Settings.Name
	if len(s.stored) > 0 { // first, because each dead letter is a turn over the whole window
		slices.Sort(s.stored)
		ack := &brokerv1.Ack{Lease: leased.lease, Ranges: queue.NewRanges(s.stored), Stored: s.ends}
		if err := b.update(ctx, name, ack); err != nil {
			return err
		}
	}
	if err := b.forward(ctx, leased, s.dead); err != nil || len(s.failed) == 0 {
		return err
	}
	_, err := b.Nack(ctx, &pb.NackRequest{Subscription: name, Lease: leased.lease, AckIds: s.failed, Reason: s.reason})
	return err
}

// appEvent returns a message's payload as JSON.
func appEvent(m *pb.Message) (string, error) {
	if m.Type == "" && m.Tombstone {
		return "", errors.New("a tombstone is not an event")
	} else if m.Type == "" {
		return string(m.Data), nil
	}
	payload, err := typedPayload(m)
	if err != nil {
		return "", err
	}
	// To an app, an absent number is not 0.
	text, err := pbjson.MarshalWith(protojson.MarshalOptions{EmitDefaultValues: true}, actorjson.Readable(payload))
	if err != nil {
		return "", err
	}
	// protojson's spacing varies between builds, which would make a repeated event a conflict.
	var compact bytes.Buffer
	err = json.Compact(&compact, text)
	return compact.String(), err
}
