package gateway

import (
	"cmp"
	"context"
	"iter"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/internal/auth"
	"github.com/granary-dev/granary/internal/broker"
	"github.com/granary-dev/granary/internal/query/scan"
	"github.com/granary-dev/granary/internal/query/sql"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
)

const shardTable = "system_shards"

// sqlCatalog returns all tables, including those of the current topics.
func (g *Gateway) sqlCatalog(ctx context.Context) (*sql.Catalog, error) {
	if !g.broker.Available() {
		return g.sql.catalog, nil
	}
	registry, err := g.broker.Registry(ctx)
	if err != nil {
		return nil, err
	}
	var tables []sql.Topic
	oldestFirst := func(a, b *pb.Topic) int { return cmp.Compare(a.Id, b.Id) }
	for _, t := range slices.SortedFunc(slices.Values(registry.Topics), oldestFirst) {
		tables = append(tables, sql.Topic{Name: t.Name, Prefix: broker.KeyPrefix(t)})
	}
	return g.sql.catalog.WithTopics(tables...), nil
}

// roleForTable returns what the RPCs for the same data need. Most system tables filter their rows instead.
func roleForTable(t *sql.Table) (auth.Action, target) {
	switch {
	case t.Scan.Source == scan.Messages:
		return auth.Read, target{stream: t.Scan.Name}
	case t.Scan.Source != 0:
		return auth.Read, target{kind: t.Scan.Name}
	case t.Name == shardTable:
		return auth.Monitor, target{}
	}
	return auth.Discover, target{}
}

// mayQuery checks that the caller may read a table.
func (g *Gateway) mayQuery(ctx context.Context, t *sql.Table) error {
	action, scope := roleForTable(t)
	return g.authorize(ctx, action, scope)
}

// listTables is SQLService.ListTables.
func (g *Gateway) listTables(ctx context.Context, _ *sqlv1.ListTablesRequest) (*sqlv1.ListTablesResponse, error) {
	catalog, err := g.sqlCatalog(ctx)
	if err != nil {
		return nil, err
	}
	out := &sqlv1.ListTablesResponse{}
	for _, t := range catalog.Tables() {
		if action, scope := roleForTable(t); action == auth.Discover || g.visible(ctx, scope) {
			out.Tables = append(out.Tables, t.Describe())
		}
	}
	return out, nil
}

func (g *Gateway) systemTables() []*sql.Table {
	tables := []*sql.Table{
		sql.SystemTable("system_reminders", "Pending reminders", &v1.Reminder{}, g.reminderRows),
		sql.SystemTable("system_dead_letters", "Open dead letters", &v1.DeadLetter{}, paged(g.deadLetterPage)),
		sql.SystemTable("system_subscriptions", "Durable subscriptions and their lag", &pb.SubscriptionStatus{},
			paged(g.subscriptionPage), "subscription"),
	}
	if g.opts.Cluster == nil {
		return tables
	}
	return append(tables,
		sql.SystemTable("system_nodes", "Nodes of the cluster", &v1.Node{}, paged(g.nodePage)),
		sql.SystemTable(shardTable, "Shards, their leaders and replicas", &v1.Shard{}, paged(g.shardPage)))
}

// paged lists all pages of a listing.
func paged[M proto.Message](page func(ctx context.Context, token string) ([]M, string, error)) sql.Lister {
	return func(ctx context.Context) iter.Seq2[proto.Message, error] {
		return func(yield func(proto.Message, error) bool) {
			for token := ""; ; {
				rows, next, err := page(ctx, token)
				if err != nil {
					yield(nil, err)
					return
				}
				for _, row := range rows {
					if !yield(row, nil) {
						return
					}
				}
				if token = next; token == "" {
					return
				}
			}
		}
	}
}

func (g *Gateway) nodePage(ctx context.Context, _ string) ([]*v1.Node, string, error) {
	list, err := g.listNodes(ctx, &v1.ListNodesRequest{})
	return list.GetNodes(), "", err
}

func (g *Gateway) shardPage(ctx context.Context, token string) ([]*v1.Shard, string, error) {
	list, err := g.listShards(ctx, &v1.ListShardsRequest{PageSize: maxPage, PageToken: token})
	return list.GetShards(), list.GetNextPageToken(), err
}

func (g *Gateway) subscriptionPage(ctx context.Context, _ string) ([]*pb.SubscriptionStatus, string, error) {
	if !g.broker.Available() {
		return nil, "", nil
	}
	list, err := g.listSubscriptions(ctx, &pb.ListSubscriptionsRequest{})
	return list.GetSubscriptions(), "", err
}

func (g *Gateway) deadLetterPage(ctx context.Context, token string) ([]*v1.DeadLetter, string, error) {
	list, err := g.listDeadLetters(ctx, &v1.DeadLetterServiceListRequest{PageSize: maxPage, PageToken: token})
	return slices.DeleteFunc(list.GetDeadLetters(), func(l *v1.DeadLetter) bool {
		kind, _, _ := strings.Cut(l.Grain, "/")
		return !g.visible(ctx, target{kind: kind})
	}), list.GetNextPageToken(), err
}

func (g *Gateway) reminderRows(ctx context.Context) iter.Seq2[proto.Message, error] {
	return func(yield func(proto.Message, error) bool) {
		for _, kind := range g.opts.Catalog.Kinds() {
			if _, active := g.opts.Catalog.Active(kind); !active || !g.visible(ctx, target{kind: kind.Name}) {
				continue
			}
			page := func(ctx context.Context, token string) ([]*v1.Reminder, string, error) {
				list, err := g.listReminders(ctx, &v1.ListRemindersRequest{Kind: kind.Name, PageSize: maxPage, PageToken: token})
				return list.GetReminders(), list.GetNextPageToken(), err
			}
			for row, err := range paged(page)(ctx) {
				if !yield(row, err) {
					return
				}
			}
		}
	}
}
