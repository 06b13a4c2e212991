package broker

import (
	"context"
	"slices"

	"github.com/granary-dev/granary/grains/system/queue"
	"github.com/granary-dev/granary/persistence/retention"
	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
	viewv1 "github.com/granary-dev/granary/proto/granary/view/v1"
)

// withRemovals returns the filter of topics together with those that clean up after removed topics, subscriptions and
// views. Subscriptions and views lose only their history: their empty state fences off late consumers and runners.
// The filters are valid even after an error.
func (b *Broker) withRemovals(ctx context.Context, registry *brokerv1.Registry, e expiry, topics retention.Filter,
) (map[string]retention.Filter, error) {
	views, err := b.Views(ctx)
	topics.Orphaned = func(key string) bool { return e.ruleOf(key).removed }
	return map[string]retention.Filter{
		queue.TopicKind:    topics,
		queue.ProducerKind: {Orphaned: topics.Orphaned},
		queue.SubscriptionKind: {Closed: func(name string) bool {
			return queue.Find(registry.Subscriptions, name) == nil
		}},
		queue.ViewKind: {Closed: func(id string) bool {
			grain := queue.ViewKind + "/" + id
			owns := func(d *viewv1.Definition) bool { return queue.ViewGrain(d) == grain }
			return err == nil && !slices.ContainsFunc(views, owns)
		}},
	}, err
}
