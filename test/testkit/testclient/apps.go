package testclient

import (
	"fmt"

	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/apps"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	"github.com/granary-dev/granary/test/testkit"
)

// Services returns the services of apps, with empty caches.
func (c Client) Services() *apps.Services {
	return apps.New(c.Catalog, c.Router, shardcall.SystemClock{})
}

// Apps returns the service of apps.
func (c Client) Apps() appv1.AppServiceClient { return appv1.NewAppServiceClient(c.Conn) }

// ApplySource applies an app file, and waits until the index of apps has it.
func (c Client) ApplySource(name, source string) {
	c.T.Helper()
	testkit.SucceedsSoon(c.T, func() error {
		return ErrorOf(c.Apps().ApplyApp(c.T.Context(), &appv1.ApplyAppRequest{Source: source, Confirm: true}))
	})
	testkit.Eventually(c.T, "the index has the version", func() bool {
		s := c.Services()
		a, err := s.Registry.Read(c.T.Context(), name)
		index, _ := s.Registry.Index(c.T.Context())
		return err == nil && spec.Find(index, name).GetRevision() == a.State.Revision
	})
}

// SendPayments sends payments to an app, and waits until every feature counts them.
func (c Client) SendPayments(name string, events ...string) (res *appv1.SendEventsResponse) {
	c.T.Helper()
	c.Retry(codes.OK, func() (err error) {
		res, err = c.Apps().SendEvents(c.T.Context(),
			&appv1.SendEventsRequest{App: name, Event: "payment", Events: events, WaitAll: true})
		return err
	})
	return res
}

// Frauds labels payments of the app "pay".
func Frauds(waitAll bool, ids ...string) *appv1.SendEventsRequest {
	req := &appv1.SendEventsRequest{App: "pay", Event: "fraud_label", WaitAll: waitAll}
	for _, id := range ids {
		req.Events = append(req.Events, fmt.Sprintf(`{"id":%q}`, id))
	}
	return req
}

// Label sends [Frauds], and waits until every feature counts them.
func (c Client) Label(ids ...string) {
	c.T.Helper()
	c.Retry(codes.OK, func() error { return ErrorOf(c.Apps().SendEvents(c.T.Context(), Frauds(true, ids...))) })
}

// SendToStore sends an event to the app "store", and waits until every feature counts it.
func (c Client) SendToStore(event, format string, args ...any) {
	c.T.Helper()
	req := &appv1.SendEventsRequest{App: "store", Event: event, WaitAll: true,
		Events: []string{fmt.Sprintf(format, args...)}}
	c.Retry(codes.OK, func() error { return ErrorOf(c.Apps().SendEvents(c.T.Context(), req)) })
}
