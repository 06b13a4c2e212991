// Package showcase loads the card-fraud and store examples into a demo cluster, and keeps them busy.
//
// Invariant: every request has an id, so a retry during a failover counts once.
package showcase

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/granary-dev/granary/cli"
	examples "github.com/granary-dev/granary/examples/apps"
	"github.com/granary-dev/granary/internal/retry"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

const (
	loadTimeout = 5 * time.Minute
	stepTimeout = 10 * time.Second
	pollEvery   = 100 * time.Millisecond
	// The shortest interval between an app's requests keeps the review queue readable.
	minInterval, maxInterval = 200 * time.Millisecond, time.Hour
)

// Showcase is the traffic of both apps.
type Showcase struct {
	cards *cards
	store *store

	decisions, lists, unanswered atomic.Int64
}

// New sends nothing yet.
func New(conn grpc.ClientConnInterface) *Showcase {
	service := appv1.NewAppServiceClient(conn)
	return &Showcase{cards: newCards(app{service, "cards"}), store: newStore(app{service, "store"})}
}

// Load returns once both models are trained, some payments are declined and the experiment has lists.
func (s *Showcase) Load(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, loadTimeout)
	defer cancel()
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return s.cards.load(ctx) })
	group.Go(func() error { return s.store.load(ctx) })
	return group.Wait()
}

// Run sends each app at most rate requests per second until ctx ends. It continues after errors, because the user may
// kill a node or edit an app.
func (s *Showcase) Run(ctx context.Context, rate float64) {
	interval := max(minInterval, time.Duration(min(float64(time.Second)/rate, float64(maxInterval))))
	repeat := func(step func(context.Context, int) error, done *atomic.Int64) {
		for retry.Sleep(ctx, interval) {
			call, cancel := context.WithTimeout(ctx, stepTimeout)
			err := step(call, 1)
			cancel()
			if err == nil {
				done.Add(1)
			} else if ctx.Err() == nil {
				s.unanswered.Add(1)
			}
		}
	}
	var running sync.WaitGroup
	running.Go(func() { repeat(s.cards.pay, &s.decisions) })
	running.Go(func() { repeat(s.store.visit, &s.lists) })
	running.Wait()
}

// Progress counts the requests of [Showcase.Run].
func (s *Showcase) Progress() string {
	text := cli.Plural(s.decisions.Load(), "decision") + ", " + cli.Plural(s.lists.Load(), "list")
	if n := s.unanswered.Load(); n > 0 {
		text += ", " + cli.Plural(n, "failed request")
	}
	return text
}

// Guide says where to see the apps on the node with an address.
func Guide(address string) string {
	return fmt.Sprintf(`
The app cards declines fraud with a trained model. Review its open cases:
  http://%[1]s/ui/review
  granary app show cards --target %[1]s
The app store tests a learnt ranking against a fixed one:
  http://%[1]s/ui/app?name=store
  granary app rank store home '{"visitor":"v1"}' --target %[1]s
The traffic is generated and sped up, so the models may report drifting inputs.
Start your own app from either:
  granary app init --template card-fraud --dir cards
`, address)
}

// event is a JSON object.
type event map[string]any

func (e event) String() string {
	text, _ := json.Marshal(e) // its values are plain
	return string(text)
}

// app calls one app.
type app struct {
	service appv1.AppServiceClient
	name    string
}

// call retries all but an invalid request: a new cluster enables its features, and learns of an app, node by node.
func call[Req, Res any](ctx context.Context, rpc func(context.Context, Req, ...grpc.CallOption) (Res, error), req Req,
) (Res, error) {
	var previous error // says more than a timeout
	for {
		res, err := rpc(ctx, req)
		if err == nil || status.Code(err) == codes.InvalidArgument {
			return res, err
		}
		retry.Sleep(ctx, pollEvery)
		if ctx.Err() != nil {
			return res, cmp.Or(previous, err)
		}
		previous = err
	}
}

func (a app) apply(ctx context.Context, template string) error {
	_, err := call(ctx, a.service.ApplyApp, &appv1.ApplyAppRequest{Source: examples.Source(template),
		Author: "granary demo", Message: "Start from the template " + template})
	return err
}

// batch is some events of one type.
type batch struct {
	name    string
	events  []event
	history bool
}

// send waits for each batch to reach its entities, and returns the decisions on live events.
func (a app) send(ctx context.Context, batches ...batch) (decisions []*appv1.Decision, _ error) {
	for _, b := range batches {
		if len(b.events) == 0 {
			continue
		}
		req := &appv1.SendEventsRequest{App: a.name, Event: b.name, BatchId: rand.Text(), WaitAll: true,
			History: b.history, OmitDecisions: b.history}
		for _, e := range b.events {
			req.Events = append(req.Events, e.String())
		}
		res, err := call(ctx, a.service.SendEvents, req)
		if err != nil {
			return nil, fmt.Errorf("send %s events to %s: %w", b.name, a.name, err)
		}
		decisions = append(decisions, res.Decisions...)
	}
	return decisions, nil
}

// awaitModel returns once the app's only model is served.
func (a app) awaitModel(ctx context.Context) error {
	for {
		stats, err := call(ctx, a.service.GetAppStats, &appv1.GetAppStatsRequest{App: a.name})
		if err != nil {
			return fmt.Errorf("wait for the model of %s: %w", a.name, err)
		}
		if len(stats.Models) > 0 && stats.Models[0].History != nil {
			return nil
		}
		retry.Sleep(ctx, pollEvery)
	}
}
