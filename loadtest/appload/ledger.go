package appload

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/compute/rule"
	"github.com/granary-dev/granary/internal/retry"
	"github.com/granary-dev/granary/internal/rpcretry"
	"github.com/granary-dev/granary/loadtest/appload/bruteforce"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

const (
	// ledgerValues bounds the ledger's memory. An event counts as its fields and eventOverhead.
	ledgerValues, eventOverhead = 12_000_000, 8
	// maxSkew is how far the cluster's clock may be from this one.
	maxSkew     = time.Second
	keysPerRead = 100
	maxFindings = 20
	// ttlMargin is how long a key must still live to be verified.
	ttlMargin = time.Minute
)

// entity has all events of the keys that came first, which include the frequent ones.
type entity struct {
	*appv1.EntitySpec
	computedKey bool
	commonKey   bool // it has only booleans and amounts
	keys        []string
	events      map[string][]*Event
	maxKeys     int
	room        int // in values
	// maxEvents keeps one key from displacing all others.
	maxEvents int
	dropped   []string // the keys that exceeded it
}

func newEntity(s *appv1.EntitySpec, maxKeys, room int) *entity {
	return &entity{EntitySpec: s, events: map[string][]*Event{}, maxKeys: maxKeys, room: room, maxEvents: room * 3 / 4}
}

func (n *entity) note(key string, e *Event) {
	events, known := n.events[key]
	inAnotherRole := known && events[len(events)-1] == e
	if key == "" || inAnotherRole || !known && len(n.keys) >= n.maxKeys {
		return
	} else if !known {
		n.keys = append(n.keys, key)
	}
	n.events[key], n.room = append(events, e), n.room-e.size()
	if len(events)*e.size() > n.maxEvents {
		n.dropped = append(n.dropped, key)
		n.drop(slices.Index(n.keys, key))
	}
	for n.room < 0 {
		n.drop(len(n.keys) - 1)
	}
}

// drop also closes the sample, because the key could otherwise return without its earlier events.
func (n *entity) drop(i int) {
	for _, e := range n.events[n.keys[i]] {
		n.room += e.size()
	}
	delete(n.events, n.keys[i])
	n.keys, n.maxKeys = slices.Delete(n.keys, i, i+1), 0
}

func (e *Event) size() int { return len(e.row) + eventOverhead }

// Report is the result of comparing features with what was sent.
type Report struct {
	// Keys and Values count what was compared. Events counts an event once for each of those keys that it has.
	Keys   int `json:"keys"`
	Values int `json:"values"`
	Events int `json:"events"`
	// Approximate is how many of the values the cluster had estimated.
	Approximate int `json:"approximate"`
	// Wrong is how many of the values the events cannot explain.
	Wrong   int     `json:"wrong"`
	Seconds float64 `json:"seconds"`
	// Findings describe the first wrong values.
	Findings []string `json:"findings,omitempty"`
	// Skipped says what could not be verified, and why.
	Skipped []string `json:"skipped,omitempty"`
}

// Verify compares the features of the ledger's keys with their events, after the run. It repeats the comparison for up
// to settle while values are wrong, because entities follow their events. An error means that it could not compare.
func (f *Feed) Verify(ctx context.Context, conn grpc.ClientConnInterface, settle time.Duration,
	progress func(keys, total int),
) (*Report, error) {
	begin := time.Now()
	for backoff := (retry.Backoff{Within: settle}); ; {
		c := check{Feed: f, service: appv1.NewAppServiceClient(conn), progress: progress}
		if err := c.run(ctx); err != nil {
			return nil, err
		}
		if c.Wrong > 0 && backoff.Wait(ctx, 0) {
			continue
		}
		if c.Wrong > 0 && ctx.Err() != nil { // the values might still have settled
			return nil, ctx.Err()
		}
		c.Seconds = time.Since(begin).Seconds()
		return &c.Report, nil
	}
}

// check is one pass of [Feed.Verify].
type check struct {
	*Feed
	Report
	service  appv1.AppServiceClient
	progress func(keys, total int)
}

func call[Request, Response any](ctx context.Context, timeout time.Duration,
	method func(context.Context, Request, ...grpc.CallOption) (Response, error), request Request,
) (response Response, err error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err = rpcretry.Call(ctx, timeout, func() error {
		response, err = method(ctx, request)
		return err
	})
	return response, err
}

func (c *check) run(ctx context.Context) error {
	app, err := call(ctx, c.o.Timeout, c.service.GetApp, &appv1.GetAppRequest{App: c.spec.App})
	if err != nil {
		return err
	}
	total := 0
	for _, n := range c.entities {
		total += len(n.keys)
	}
	for _, n := range c.entities {
		features, err := c.verifiable(n, app.GetApp().GetActive().GetSpec())
		if err != nil {
			return err
		}
		for keys := range slices.Chunk(n.keys, keysPerRead) {
			if len(features) == 0 {
				break
			}
			if err := c.compare(ctx, n, features, keys); err != nil {
				return err
			}
			c.progress(c.Keys, total)
		}
	}
	return nil
}

func (c *check) skip(format string, args ...any) {
	c.Skipped = append(c.Skipped, fmt.Sprintf(format, args...))
}

// feature selects the samples of a feature.
type feature struct {
	*appv1.Feature
	field int // or -1
	where *rule.Expression
}

// verifiable returns the features of an entity whose values follow from the run's events alone.
func (c *check) verifiable(n *entity, now *appv1.Spec) (features []feature, _ error) {
	current := spec.Find(now.GetEntities(), n.Name)
	switch {
	case n.commonKey:
		c.skip("%s: a key of booleans or amounts cannot be unique to the run", n.Name)
		return nil, nil
	case n.computedKey:
		c.skip("%s: a computed key may not be unique to the run", n.Name)
		return nil, nil
	case !slices.EqualFunc(n.Key, current.GetKey(), func(a, b *appv1.Field) bool { return proto.Equal(a, b) }):
		c.skip("%s: changed during the run", n.Name)
		return nil, nil
	}
	for _, ttl := range []int64{n.TtlMicros, current.TtlMicros} {
		if ttl > 0 && ttl < (time.Since(c.started)+ttlMargin).Microseconds() {
			c.skip("%s: its TTL may have deleted keys", n.Name)
			return nil, nil
		}
	}
	for _, key := range n.dropped {
		c.skip("%s %s: too many events to keep in memory", n.Name, key)
	}
	for _, f := range n.Features {
		event := spec.Find(c.spec.Events, f.Event)
		if !proto.Equal(f, spec.Find(current.Features, f.Name)) || !proto.Equal(event, spec.Find(now.Events, f.Event)) {
			c.skip("%s.%s: changed during the run", n.Name, f.Name)
			continue
		}
		if reason := c.unverifiable(f); reason != "" {
			c.skip("%s.%s: %s", n.Name, f.Name, reason)
			continue
		}
		selected := feature{Feature: f, field: spec.Index(event.Fields, f.Field.GetName())}
		if f.Where != "" {
			var fault *rule.Fault
			if selected.where, fault = rule.NewExpression(f.Where, spec.FieldVariables(event)); fault != nil {
				return nil, fmt.Errorf("the condition of %s.%s: %w", n.Name, f.Name, fault)
			}
		}
		features = append(features, selected)
	}
	return features, nil
}

// unverifiable says why the ledger does not determine a feature, or returns "".
func (c *check) unverifiable(f *appv1.Feature) string {
	request := spec.Find(c.types, spec.Find(c.spec.Events, f.Event).GetShownBy())
	switch {
	case spec.Find(c.spec.Events, f.Event).GetParent() != "":
		return "counts timers or lines, which the cluster makes"
	case f.SessionMicros > 0 || f.Since != "":
		return "has a window that starts at a gap or at another event"
	case spec.OfDecisions(f):
		return "depends on decisions"
	case f.Label != "" || spec.IsAdjusted(f):
		return "depends on labels"
	case f.Aggregate == appv1.Aggregate_AGGREGATE_TOGETHER:
		return "depends on the events of other keys"
	case f.Whole && spec.ReturnsList(f):
		return "returns a whole list"
	case request != nil && request.ranker.unanswered > 0:
		return "a request without a response may have shown any item"
	case request != nil && request.ranker.foreign:
		return "the lists have items from outside the run"
	}
	return ""
}

func (c *check) compare(ctx context.Context, n *entity, features []feature, keys []string) error {
	at := max(c.clock, time.Now().Add(2*maxSkew).UnixMicro())
	request := &appv1.GetFeaturesRequest{App: c.spec.App, Entity: n.Name, Keys: keys, Features: spec.Names(features),
		At: timestamppb.New(time.UnixMicro(at))}
	response, err := call(ctx, c.o.Timeout, c.service.GetFeatures, request)
	if err != nil {
		return err
	}
	for i, key := range keys {
		events, row := n.events[key], response.Rows[i]
		c.Keys, c.Events, c.Values = c.Keys+1, c.Events+len(events), c.Values+len(features)
		c.Approximate += len(row.Approximate)
		for j, f := range features {
			samples, got := f.samples(key, events), plan.FromProto(row.Values[j])
			if f.Aggregate == appv1.Aggregate_AGGREGATE_SUM { // it starts at 0, also if every sample is optional
				samples = append(samples, bruteforce.Sample{Earliest: at, Latest: at, Value: int64(0)})
				if got == nil && c.spec.Edition < 2 {
					got = int64(0)
				}
			}
			if err := bruteforce.Check(f.Feature, samples, at, got); err != nil {
				if c.Wrong++; c.Wrong <= maxFindings {
					c.Findings = append(c.Findings, fmt.Sprintf("%s %s: %s: %v", n.Name, key, f.Name, err))
				}
			}
		}
	}
	return nil
}

// samples treats a refused event as optional, because an earlier attempt or a part of its request may be stored.
func (f feature) samples(key string, events []*Event) (samples []bruteforce.Sample) {
	for _, e := range events {
		if e.kind.Name != f.Event || f.where != nil && f.where.Evaluate(e.row) != true {
			continue
		}
		inRole := func(t target) bool { return t.role == f.Role && t.keyOf(e) == key }
		if f.Role != "" && !slices.ContainsFunc(e.kind.targets, inRole) {
			continue
		}
		s := bruteforce.Sample{Earliest: e.sent - maxSkew.Microseconds(), Latest: e.acknowledged + maxSkew.Microseconds()}
		if s.Optional = e.acknowledged == 0; s.Optional {
			s.Latest = math.MaxInt64
		}
		if e.kind.time >= 0 {
			s.Earliest = e.row[e.kind.time].(time.Time).UnixMicro()
			s.Latest = s.Earliest
		}
		for _, value := range f.values(e) {
			s.Value = value
			samples = append(samples, s)
		}
	}
	return samples
}

// values returns one value for each sample of an event.
func (f feature) values(e *Event) (values []any) {
	switch {
	case f.field < 0:
		return []any{nil}
	case f.Delisting:
		return []any{false} // a run delists nothing
	}
	elements, isList := e.row[f.field].([]any)
	if !isList {
		elements = []any{e.row[f.field]}
	}
	for _, value := range elements {
		if object, ok := value.(map[string]any); ok {
			value = object[f.Member]
		}
		if value != nil || f.Whole {
			values = append(values, value)
		}
	}
	return values
}
