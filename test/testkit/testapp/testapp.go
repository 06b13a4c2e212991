// Package testapp drives an app through the public API in tests.
package testapp

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app/kinds"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/system/queue"
	"github.com/granary-dev/granary/node"
	"github.com/granary-dev/granary/persistence/retention"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/testnode"
)

// Catalog returns the kinds of apps, messaging and retention, and any others.
func Catalog(others ...*grains.Definition) *grains.Catalog {
	c, err := grains.NewCatalog(slices.Concat(kinds.All(), queue.Kinds(), others,
		[]*grains.Definition{retention.Kind.MustDefine()})...)
	if err != nil {
		panic(err)
	}
	return c
}

// Client fails its test on any error.
type Client struct {
	appv1.AppServiceClient
	Actors appv1.ActorServiceClient
	T      testing.TB
	// App is the name in the file that was applied last.
	App string
}

// Serve starts a node that runs apps.
func Serve(t testing.TB) (*testnode.Server, *Client) {
	t.Helper()
	s := testnode.Serve(t, node.ProcessOptions{Options: node.Options{Catalog: Catalog(), Shards: 4}})
	return s, New(t, s.Conn)
}

// New returns a client on a connection.
func New(t testing.TB, conn grpc.ClientConnInterface) *Client {
	return &Client{AppServiceClient: appv1.NewAppServiceClient(conn), Actors: appv1.NewActorServiceClient(conn), T: t}
}

func (c *Client) check(err error) {
	c.T.Helper()
	if err != nil {
		c.T.Fatal(err)
	}
}

// Apply applies and confirms a file, without waiting for its backfill.
func (c *Client) Apply(source string) *appv1.ApplyAppResponse {
	c.T.Helper()
	res, err := c.ApplyApp(c.T.Context(), &appv1.ApplyAppRequest{Source: source, Confirm: true})
	c.check(err)
	c.App = res.App
	return res
}

// AwaitBackfill returns the app once it has no pending version.
func (c *Client) AwaitBackfill() (status *appv1.App) {
	c.T.Helper()
	testkit.Eventually(c.T, "the end of the backfill", func() bool {
		res, err := c.GetApp(c.T.Context(), &appv1.GetAppRequest{App: c.App})
		status = res.GetApp()
		return err == nil && status.Pending == nil
	})
	return status
}

// Send returns once every entity has the events.
func (c *Client) Send(event string, events ...string) *appv1.SendEventsResponse {
	c.T.Helper()
	req := &appv1.SendEventsRequest{App: c.App, Event: event, Events: events, WaitAll: true}
	res, err := c.SendEvents(c.T.Context(), req)
	c.check(err)
	return res
}

// Decide sends one event, and returns its decision once every entity has the event.
func (c *Client) Decide(event, json string) *appv1.Decision {
	c.T.Helper()
	return c.Send(event, json).Decisions[0]
}

// FeaturesOf returns the features of a decision by name.
func FeaturesOf(d *appv1.Decision) map[string]any {
	values := map[string]any{}
	for i, name := range d.Features {
		values[name] = plan.FromProto(d.Row.Values[i])
	}
	return values
}

// Features returns a key's features by name. The zero time means now.
func (c *Client) Features(entity, key string, at time.Time) map[string]any {
	c.T.Helper()
	req := &appv1.GetFeaturesRequest{App: c.App, Entity: entity, Keys: []string{key}}
	if !at.IsZero() {
		req.At = timestamppb.New(at)
	}
	res, err := c.GetFeatures(c.T.Context(), req)
	c.check(err)
	values := map[string]any{}
	for i, name := range res.Features {
		values[name] = plan.FromProto(res.Rows[0].Values[i])
	}
	return values
}

// AwaitFeatures waits until a key's features print as want does. Use it for events that were sent without wait=all:
// on a slow machine, even their owner may count them late.
func (c *Client) AwaitFeatures(entity, key string, want map[string]any) {
	c.T.Helper()
	testkit.SucceedsSoon(c.T, func() error {
		if got := c.Features(entity, key, time.Time{}); fmt.Sprint(got) != fmt.Sprint(want) {
			return fmt.Errorf("%s %s has %v, want %v", entity, key, got, want)
		}
		return nil
	})
}
