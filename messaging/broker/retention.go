package broker

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/system/queue"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence/retention"
	"github.com/granary-dev/granary/persistence/segment"
	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

const tombstoneAge = 24 * time.Hour

// Retention prepares the subscriptions for a shard's expiry at a retention time. It returns the given policies together
// with the rules that remove messages and bookkeeping. They stay valid as time passes. After an error they are valid
// too, but lack the limits that depend on what could not be read.
func (b *Broker) Retention(
	ctx context.Context, shard uint64, policies retention.Policies, now int64,
) (retention.Policies, map[string]retention.Filter, error) {
	if !b.Available() {
		return policies, nil, nil
	}
	registry, err := b.Registry(ctx)
	if err != nil {
		err = fmt.Errorf("cannot list the topics and subscriptions: %w", err)
		return withoutAges(policies, now, func(string) bool { return true }), nil, err
	}
	if registry.LastId == 0 {
		return policies, nil, nil
	}
	uncounted, failed := b.skipExpired(ctx, registry, shard, policies, now)
	e := expiry{now: now, lastID: registry.LastId, rules: map[uint64]topicRule{}}
	for _, topic := range registry.Topics {
		r := topicRule{compacted: compacted(topic)}
		if topic.MaxAge != nil && !uncounted[topic.Name] {
			r.before = e.now - topic.MaxAge.AsDuration().Microseconds()
		}
		if topic.Retention == pb.Retention_RETENTION_UNTIL_ACKED {
			r.through, err = b.acknowledged(ctx, registry, topic, shard)
			if err != nil {
				failed = cmp.Or(failed, fmt.Errorf("cannot read the acknowledgements of topic %q: %w", topic.Name, err))
			}
		}
		e.rules[topic.Id] = r
	}
	age := durationpb.New(retention.BookkeepingAge)
	bookkeeping := retention.Policies{
		{Kind: queue.SubscriptionKind, MaxAge: age}, {Kind: queue.ProducerKind, MaxAge: age},
		{Kind: queue.ViewKind, MaxAge: age},
	}
	policies = withoutAges(policies, now, func(stream string) bool { return uncounted[stream] })
	filter := retention.Filter{Applies: e.applies, Drop: e.drops, Tombstone: isTombstone}
	filters, err := b.withRemovals(ctx, registry, e, filter)
	return append(bookkeeping, policies...), filters, cmp.Or(failed, err)
}

// withoutAges leaves out the policies by which some streams expire by age.
func withoutAges(policies retention.Policies, now int64, selects func(stream string) bool) retention.Policies {
	return slices.DeleteFunc(slices.Clone(policies), func(p *retention.Policy) bool {
		ofApp := p.App != "" && slices.ContainsFunc(app.Streams, selects)
		return (ofApp || p.Stream != "" && selects(p.Stream)) && retention.ExpiredBefore(p, now) > 0
	})
}

// TopicsOf returns the topics whose messages some grains hold, or none if the registry cannot be read.
func (b *Broker) TopicsOf(ctx context.Context, grains []string) (names []string) {
	prefixes := map[string]bool{}
	for _, grain := range grains {
		if key, ok := strings.CutPrefix(grain, queue.TopicKind+"/"); ok {
			prefixes[key[:strings.IndexByte(key, '/')+1]] = true
		}
	}
	if len(prefixes) == 0 {
		return nil
	}
	registry, _ := b.Registry(ctx)
	for _, topic := range registry.GetTopics() {
		if prefixes[KeyPrefix(topic)] {
			names = append(names, topic.Name)
		}
	}
	return names
}

// topicRule says which records of a topic expire. The zero value keeps all.
type topicRule struct {
	before    int64  // journal time
	through   uint64 // index
	compacted bool
	removed   bool // the topic
}

type expiry struct {
	now    int64
	lastID uint64
	rules  map[uint64]topicRule // by topic id
}

func (e expiry) ruleOf(grainKey string) topicRule {
	prefix, _, _ := strings.Cut(grainKey, "/")
	id, err := strconv.ParseUint(prefix, 10, 64)
	r, exists := e.rules[id]
	if r.removed = err == nil && !exists && id <= e.lastID; r.removed {
		r.through = math.MaxUint64
	}
	return r
}

// applies waits until a whole segment is old, so that it is not rewritten in every pass.
func (e expiry) applies(grainKey string, s segment.Info) bool {
	r := e.ruleOf(grainKey)
	return r.compacted || s.First <= r.through || s.MaxTime < r.before
}

func (e expiry) drops(index uint64, record *entry.Record, latest bool) bool {
	r := e.ruleOf(string(record.Key))
	if index <= r.through || record.Time < r.before || r.compacted && !latest {
		return true
	}
	return r.compacted && record.Time < e.now-tombstoneAge.Microseconds() && isTombstone(record)
}

func isTombstone(record *entry.Record) bool {
	var body brokerv1.Append
	return body.UnmarshalVTUnsafe(record.Payload) == nil && body.Tombstone
}
