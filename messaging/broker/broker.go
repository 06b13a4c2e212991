// Package broker implements topics, subscriptions and view storage. It reads the journal and moves payloads;
// the grains of package queue decide what is delivered to whom.
//
// Invariant: a Broker holds only caches, so any node can serve any call. It starts no goroutines and waits only
// through its clock and router, so the simulator runs it unchanged. Callers authorize requests.
package broker

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/intake"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/system/queue"
	"github.com/granary-dev/granary/internal/lazyregexp"
	"github.com/granary-dev/granary/internal/problem"
	"github.com/granary-dev/granary/messaging/ordered"
	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
)

// Error reasons, in addition to those of packages queue and answer. They are part of the public API.
const (
	InvalidTopic     = "INVALID_TOPIC"
	InvalidMessage   = "INVALID_MESSAGE"
	InvalidFilter    = "INVALID_FILTER"
	MessageTooLarge  = "MESSAGE_TOO_LARGE"
	PushSubscription = "PUSH_SUBSCRIPTION"
)

const (
	// MaxBatch limits the messages of one request or response.
	MaxBatch = 10_000

	registryGrain = queue.RegistryKind + "/" + queue.RegistryKey
)

// Broker is safe for concurrent use.
type Broker struct {
	// Admit, if set before the first use, waits until a producer may publish. Call done after the commit.
	Admit func(ctx context.Context, producer string, messages, bytes int) (done func(), err error)
	// Apps and AppSources must be set before the first use, unless no subscription delivers to an app.
	Apps       Apps
	AppSources AppSources
	// Timers, if set before the first use, returns the timers that count in the decisions on an app's feeds.
	Timers func(ctx context.Context, app string, feeds []ordered.Feed) ([]ordered.Timer, error)
	// AwaitSends waits until the sends of all stored events have arrived. It must be set together with AppSources.
	AwaitSends func(context.Context) error
	// Problems is the board for the workers that use this broker. It may be nil.
	Problems *problem.Board
	// Now may be replaced by the cluster's clock before the first use. Ages are measured with it.
	Now func() time.Time

	catalog *grains.Catalog
	router  shardcall.Caller
	grains  shardcall.Grains
	clock   shardcall.Clock
	intake  func() *intake.Intake
	tasks   shardcall.Tasks // may be nil

	delivered   sync.Map // subscription to deliveryLog
	reports     sync.Map // worker to report
	feedSamples sync.Map // app to feedSample

	registry  atomic.Pointer[cachedRegistry]
	limits    atomic.Pointer[cachedLimits]
	confirmed atomic.Int64 // the confirmed time as last read

	mu      sync.Mutex
	readers map[uint64]*reader // by subscription id
}

// New returns a broker. Its calls fail unless the catalog has [queue.Kinds].
func New(catalog *grains.Catalog, router routing.Router, clock shardcall.Clock) *Broker {
	caller := shardcall.Caller{Router: router, Clock: clock}
	return &Broker{
		catalog: catalog, router: caller, grains: shardcall.Grains{Caller: caller, Catalog: catalog}, clock: clock,
		readers: map[uint64]*reader{},
		Now:     func() time.Time { return clock.Now() },
		intake:  sync.OnceValue(func() *intake.Intake { return intake.New(catalog, router.Table) }),
	}
}

// errorOf returns the error in a grain's reply, or nil.
func errorOf(r *brokerv1.Result) error {
	code := codes.FailedPrecondition
	switch r.Reason {
	case "":
		return nil
	case queue.UnknownTopic, queue.UnknownSubscription, queue.UnknownView:
		code = codes.NotFound
	case queue.NameTaken:
		code = codes.AlreadyExists
	case queue.StaleCheckpoint:
		code = codes.Aborted
	}
	return &answer.Refusal{Code: code, Reason: r.Reason, Message: r.Message}
}

var validName = lazyregexp.MustCompile(`^[a-z][a-z0-9._-]{0,127}$`)

func checkName(reason, field, name string) error {
	if validName.MatchString(name) {
		return nil
	}
	return answer.Invalid(reason, field, "%q must be 1 to 128 of a-z, 0-9, '.', '-' and '_', starting with a letter",
		answer.Text(name, 64))
}

func checkText(reason, field, text string, limit int) error {
	if intake.Plain(text, limit) {
		return nil
	}
	return answer.Invalid(reason, field, "must be at most %d bytes of UTF-8 without control characters", limit)
}

// checkDuration accepts nil.
func checkDuration(reason, field string, d *durationpb.Duration, low, high time.Duration) error {
	if d == nil || d.IsValid() && d.AsDuration() >= low && d.AsDuration() <= high {
		return nil
	}
	return answer.Invalid(reason, field, "must be from %v to %v", low, high)
}
