package gateway

import (
	"context"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/gateway/answer"
	"github.com/granary-dev/granary/internal/auth"
	"github.com/granary-dev/granary/internal/base/clusterversion"
	"github.com/granary-dev/granary/internal/query/sql"
	"github.com/granary-dev/granary/internal/query/view"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

// maxFollows is low because each holds a SQLite instance.
const maxFollows = 32

var (
	readView  = access{action: auth.Read, target: viewTarget}
	adminView = access{action: auth.Admin, target: viewTarget}
)

// viewMethods continues the table of methods. Handlers authorize the tables that a statement reads.
var viewMethods = []method{
	serverStream(sqlv1.ViewService_Follow_FullMethodName, "Follow", (*Gateway).follow).needs(readTables).
		overHTTP1("create a view and pull from its topic"),
	unary(sqlv1.ViewService_CreateView_FullMethodName, "CreateView", (*Gateway).createView).needs(adminView),
	unary(sqlv1.ViewService_ListViews_FullMethodName, "ListViews", (*Gateway).listViews).needs(readTables),
	unary(sqlv1.ViewService_GetView_FullMethodName, "GetView", (*Gateway).getView).needs(readView),
	unary(sqlv1.ViewService_SkipViewRows_FullMethodName, "SkipViewRows", (*Gateway).skipViewRows).needs(adminView),
	unary(sqlv1.ViewService_DeleteView_FullMethodName, "DeleteView", (*Gateway).deleteView).needs(adminView),
}

func (g *Gateway) startViews() {
	g.views = &view.Service{Broker: g.broker, Scanner: g.scanner, Catalog: g.sqlCatalog, Limits: g.sql.limits,
		Upgraded: func() bool {
			return g.opts.Cluster == nil || g.opts.Cluster.View().ClusterVersion >= clusterversion.RowSegments
		}}
	if g.opts.Metrics != nil {
		g.opts.Metrics.MustRegister(g.views.Metrics())
	}
}

// viewTarget is the topic of a view.
func viewTarget(req any) target { return target{stream: req.(interface{ GetView() string }).GetView()} }

func (g *Gateway) follow(req *sqlv1.FollowRequest, srv grpc.ServerStream) error {
	defer g.follows.Add(-1)
	if g.follows.Add(1) > maxFollows {
		return &answer.Refusal{Code: codes.ResourceExhausted, Reason: answer.QueriesOverloaded, RetryAfter: time.Second,
			Message: "the node is at its limit of continuous queries; retry on another node"}
	}
	ctx, cancel := g.untilStopping(srv.Context())
	defer cancel()
	return sqlFailure(ctx, g.views.Follow(ctx, req, g.allowTables(ctx),
		func(res *sqlv1.FollowResponse) error { return g.sendInTime(ctx, srv, res) }))
}

// sendInTime gives up on a client that does not read. The handler must then return, which ends the blocked send.
func (g *Gateway) sendInTime(ctx context.Context, srv grpc.ServerStream, res any) error {
	sent, timeout := make(chan error, 1), g.opts.Limits.SendTimeout
	g.running.Go(func() { sent <- srv.SendMsg(res) })
	select {
	case err := <-sent:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-time.After(timeout):
		return &answer.Refusal{Code: codes.ResourceExhausted, Reason: answer.SlowReader,
			Message: "the client did not read the rows for " + timeout.String() + "; read faster, or create a view"}
	}
}

func (g *Gateway) allowTables(ctx context.Context) view.Allow {
	return func(t *sql.Table) error { return g.mayQuery(ctx, t) }
}

func (g *Gateway) createView(ctx context.Context, req *sqlv1.CreateViewRequest) (*sqlv1.CreateViewResponse, error) {
	ctx, cancel := g.untilStopping(ctx) // the call is safe to repeat
	defer cancel()
	select {
	case g.sql.slots <- struct{}{}: // validation runs the statement
		defer func() { <-g.sql.slots }()
	case <-ctx.Done():
		return nil, sqlFailure(ctx, ctx.Err())
	}
	res, err := g.views.Create(ctx, req, g.allowTables(ctx))
	return res, sqlFailure(ctx, err)
}

func (g *Gateway) listViews(ctx context.Context, _ *sqlv1.ListViewsRequest) (*sqlv1.ListViewsResponse, error) {
	definitions, err := g.broker.Views(ctx)
	res := &sqlv1.ListViewsResponse{}
	for _, d := range definitions {
		if !g.visible(ctx, target{stream: d.Name}) {
			continue
		}
		v, err := g.views.Describe(ctx, d)
		if err != nil {
			return nil, err
		}
		res.Views = append(res.Views, v)
	}
	return res, err
}

func (g *Gateway) getView(ctx context.Context, req *sqlv1.GetViewRequest) (*sqlv1.GetViewResponse, error) {
	d, err := g.broker.View(ctx, req.View)
	if err != nil {
		return nil, err
	}
	v, err := g.views.Describe(ctx, d)
	return &sqlv1.GetViewResponse{View: v}, err
}

func (g *Gateway) skipViewRows(
	ctx context.Context, req *sqlv1.SkipViewRowsRequest,
) (*sqlv1.SkipViewRowsResponse, error) {
	if !g.gate.enter() {
		return nil, answer.Stopping()
	}
	defer g.gate.leave()
	return &sqlv1.SkipViewRowsResponse{}, g.views.Skip(ctx, req)
}

func (g *Gateway) deleteView(ctx context.Context, req *sqlv1.DeleteViewRequest) (*sqlv1.DeleteViewResponse, error) {
	if !g.gate.enter() {
		return nil, answer.Stopping()
	}
	defer g.gate.leave()
	return &sqlv1.DeleteViewResponse{}, g.broker.DeleteView(ctx, req.View)
}
