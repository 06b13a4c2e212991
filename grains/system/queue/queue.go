// Package queue holds the kinds behind topics, durable subscriptions and views. They make every delivery decision.
//
// Invariant: a message of a subscription is either after its key's cursor, or in the window, or acknowledged. The
// window holds journal positions, never payloads, and its size does not depend on the backlog.
//
// Journals are replayed through this code, so a change to its results or limits needs a new kind version.
package queue

import (
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
)

// Names of the kinds, and the key of the only grain of each registry.
const (
	RegistryKind     = "granary.broker"
	TopicKind        = "granary.topic"
	ProducerKind     = "granary.producer"
	SubscriptionKind = "granary.subscription"
	ViewRegistryKind = "granary.views"
	ViewKind         = "granary.view"

	RegistryKey = "registry"
)

// Error reasons in a Result. They are part of the public API.
const (
	UnknownTopic        = "UNKNOWN_TOPIC"
	UnknownSubscription = "UNKNOWN_SUBSCRIPTION"
	UnknownView         = "UNKNOWN_VIEW"
	StaleCheckpoint     = "STALE_CHECKPOINT"
	NameTaken           = "NAME_TAKEN"
	TopicInUse          = "TOPIC_IN_USE"
	RegistryFull        = "REGISTRY_FULL"
	LeaseExpired        = "LEASE_EXPIRED"
	NotLeased           = "NOT_LEASED"
)

// Kinds returns the kinds that messaging needs in a catalog.
func Kinds() []*grains.Definition {
	return []*grains.Definition{
		registryKind.MustDefine(), topicKind.MustDefine(), producerKind.MustDefine(), subscriptionKind.MustDefine(),
		viewRegistryKind.MustDefine(), viewKind.MustDefine(),
	}
}

// IsKind reports whether name is one of [Kinds].
func IsKind(name string) bool {
	return name == RegistryKind || name == TopicKind || name == ProducerKind || name == SubscriptionKind ||
		name == ViewRegistryKind || name == ViewKind
}

// replying makes a handler that replies with the result of f, unless that is nil. Errors are replies, not rejections,
// because they have a reason and the turn may also have expired leases.
func replying[S, E proto.Message](f func(*grains.Turn, S, E) *brokerv1.Result) grains.Handler[S] {
	return grains.On(func(t *grains.Turn, s S, e E) error {
		if result := f(t, s, e); result != nil {
			t.Reply(result)
		}
		return nil
	})
}

func failure(reason, format string, args ...any) *brokerv1.Result {
	return &brokerv1.Result{Reason: reason, Message: fmt.Sprintf(format, args...)}
}

// NoTopic is the error for a topic that does not exist.
func NoTopic(name string) *brokerv1.Result {
	return failure(UnknownTopic, "unknown topic %.128q", name)
}

// NoSubscription is the error for a subscription that does not exist.
func NoSubscription(name string) *brokerv1.Result {
	return failure(UnknownSubscription, "unknown subscription %.128q", name)
}
