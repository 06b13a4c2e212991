package broker

import (
	"cmp"
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/persistence/retention"
	entityv1 "github.com/granary-dev/granary/proto/granary/entity/v1"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
	retentionv1 "github.com/granary-dev/granary/proto/granary/retention/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// Limits holds the retention rules of kinds, streams, topics and apps, and the clock that they share.
type Limits struct {
	Policies retention.Policies
	topics   []*pb.Topic
	apps     []*entityv1.Listing
	clock    retention.Clock
	// aging names what has a limit by age. It is empty if the catalog cannot store the confirmed time.
	aging []string
	// changed is the journal time of the last record of any registry.
	changed int64
}

func limitsAge(t *pb.Topic) bool { return t.MaxAge != nil || compacted(t) }

// Limits reads the current limits.
func (b *Broker) Limits(ctx context.Context) (*Limits, error) {
	l, registry := &Limits{}, &retentionv1.Registry{}
	if _, err := b.grains.Kind(retention.Kind.Name); err == nil {
		get, err := b.grains.StartGet(ctx, retention.Grain)()
		if err != nil {
			return nil, err
		}
		if err := registry.UnmarshalVT(get.State); err != nil {
			return nil, err
		}
		l.Policies, l.changed = registry.Policies, get.Time
		b.confirmed.Store(registry.Confirmed)
		if err := b.addTopics(ctx, l); err != nil {
			return nil, err
		}
		if err := b.addApps(ctx, l); err != nil {
			return nil, err
		}
	}
	l.clock = retention.Clock{Confirmed: registry.Confirmed, Now: b.Now().UnixMicro()}
	for _, p := range l.Policies {
		switch {
		case !retention.LimitsAge(p):
		case p.App != "":
			l.aging = append(l.aging, "app "+p.App)
		case p.Stream != "":
			l.aging = append(l.aging, "stream "+p.Stream)
		default:
			l.aging = append(l.aging, "kind "+p.Kind)
		}
	}
	for _, t := range l.topics {
		if limitsAge(t) {
			l.aging = append(l.aging, "topic "+t.Name)
		}
	}
	for _, a := range l.apps {
		if a.Ttl != 0 && !slices.Contains(l.aging, "app "+a.Name) {
			l.aging = append(l.aging, "app "+a.Name)
		}
	}
	return l, nil
}

func (b *Broker) addApps(ctx context.Context, l *Limits) error {
	if _, err := b.grains.Kind(app.IndexKind); err != nil {
		return nil
	}
	get, err := b.grains.StartGet(ctx, app.IndexGrain)()
	if err != nil {
		return err
	}
	index := &entityv1.Index{}
	err = index.UnmarshalVT(get.State)
	l.apps, l.changed = index.Apps, max(l.changed, get.Time)
	return err
}

// RetentionTime returns [Limits.Time] of the current limits. If some cannot be read, it goes by the last confirmed time
// that this broker has seen, which can only make it pause sooner.
func (b *Broker) RetentionTime(ctx context.Context) (int64, error) {
	l, err := b.Limits(ctx)
	if err == nil {
		return l.Time(), nil
	}
	if clock := b.lastClock(); clock.Confirmed != 0 {
		return clock.Time(), nil
	}
	return 0, err
}

func (b *Broker) lastClock() retention.Clock {
	return retention.Clock{Confirmed: b.confirmed.Load(), Now: b.Now().UnixMicro()}
}

func (b *Broker) addTopics(ctx context.Context, l *Limits) error {
	if !b.Available() {
		return nil
	}
	get, err := b.grains.StartGet(ctx, registryGrain)()
	registry, err := b.decodeRegistry(get, err)
	if err == nil {
		l.topics, l.changed = registry.Topics, max(l.changed, get.Time)
	}
	return err
}

// Time returns the retention time. It is valid for these limits and for later ones, but not for earlier ones: an
// operator may have raised a limit before resuming.
func (l *Limits) Time() int64 {
	if len(l.aging) == 0 {
		return l.clock.Now
	}
	return l.clock.Time()
}

// Pause returns nil unless retention is paused.
func (l *Limits) Pause() *granaryv1.RetentionPause {
	if len(l.aging) == 0 || !l.clock.Paused() {
		return nil
	}
	return &granaryv1.RetentionPause{Since: timestamppb.New(time.UnixMicro(l.clock.Confirmed)),
		Now: timestamppb.New(time.UnixMicro(l.clock.Now)), Affected: l.aging}
}

// hasClock reports whether the node has the kind that stores the confirmed time.
func (b *Broker) hasClock() bool {
	_, ok := b.catalog.Kind(retention.Kind.Name)
	return ok
}

// confirm has no effect if the confirmed time has changed since l was read.
func (b *Broker) confirm(ctx context.Context, l *Limits, to int64) error {
	if !b.hasClock() {
		return nil
	}
	defer b.ForgetLimits()
	_, err := b.call(ctx, retention.Grain, &retentionv1.Confirm{From: l.clock.Confirmed, To: to})
	return err
}

// StartClock must be called before a limit by age is stored. Without such limits the time is not confirmed, so that an
// idle cluster writes nothing.
func (b *Broker) StartClock(ctx context.Context) error {
	if !b.hasClock() {
		return nil
	}
	l, err := b.Limits(ctx)
	if err != nil || len(l.aging) > 0 {
		return err
	}
	return b.confirm(ctx, l, l.clock.Now)
}

// ResumeRetention confirms the present time, and returns the pause that this ends, or nil.
func (b *Broker) ResumeRetention(ctx context.Context) (ended *granaryv1.RetentionPause, _ error) {
	for first := true; ; first = false {
		l, err := b.Limits(ctx)
		if err != nil || len(l.aging) == 0 || !first && (l.Pause() == nil || !b.hasClock()) {
			return ended, err
		}
		ended = cmp.Or(ended, l.Pause())
		if err := b.confirm(ctx, l, l.clock.Now); err != nil {
			return nil, err
		}
	}
}
