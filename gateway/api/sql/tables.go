package sql

import (
	"cmp"
	"context"
	"iter"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/gateway/api"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/system/review"
	"github.com/granary-dev/granary/internal/auth"
	"github.com/granary-dev/granary/internal/paging"
	"github.com/granary-dev/granary/messaging/broker"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
	reviewv1 "github.com/granary-dev/granary/proto/granary/review/v1"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/query/sql"
	"github.com/granary-dev/granary/query/view"
)

const shardTable = "system_shards"

// callerCatalog has only the apps that the caller may read, so that no error shows whether another exists.
func (s *Service) callerCatalog(ctx context.Context, statement string) (*sql.Catalog, error) {
	return s.catalogFor(ctx, statement, s.readableApps(ctx))
}

// fullCatalog is for stored views, which run without a caller.
func (s *Service) fullCatalog(ctx context.Context, statement string) (*sql.Catalog, error) {
	return s.catalogFor(ctx, statement, func(string) bool { return true })
}

func (s *Service) readableApps(ctx context.Context) func(app string) bool {
	return func(app string) bool { return s.Guard.Visible(ctx, api.Target{App: app}) }
}

// catalogFor returns at least the tables that a statement may name, or all if it is empty.
func (s *Service) catalogFor(ctx context.Context, statement string, selects func(app string) bool,
) (*sql.Catalog, error) {
	catalog, err := s.withTopics(ctx)
	if err != nil {
		return nil, err
	}
	return s.withApps(ctx, catalog, statement, selects)
}

// withApps reads only the selected apps that a statement may name, or all if it is empty.
func (s *Service) withApps(ctx context.Context, catalog *sql.Catalog, statement string, selects func(app string) bool,
) (*sql.Catalog, error) {
	listings, err := s.Apps.Registry.LoadIndex(ctx) // a query that uses no app must not need the index's shard
	if err != nil {
		return nil, err
	}
	var all []sql.App
	for _, l := range listings {
		if !selects(l.Name) || statement != "" && !sql.MayName(statement, l.Name) {
			continue
		}
		if a, err := s.Apps.Registry.Read(ctx, l.Name); err != nil {
			return nil, err
		} else if a.App != nil {
			all = append(all, sql.App{App: a, Services: s.Apps, Scanner: s.Scanner})
		}
	}
	catalog = catalog.WithApps(all...)
	if strings.Contains(statement, sql.SyncPrefix) {
		catalog = catalog.WithSyncTables()
	}
	return catalog, nil
}

func (s *Service) withTopics(ctx context.Context) (*sql.Catalog, error) {
	if !s.Broker.Available() {
		return s.tables.WithTopics(), nil
	}
	registry, err := s.Broker.Registry(ctx)
	if err != nil {
		return nil, err
	}
	var tables []sql.Topic
	oldestFirst := func(a, b *pb.Topic) int { return cmp.Compare(a.Id, b.Id) }
	for _, t := range slices.SortedFunc(slices.Values(registry.Topics), oldestFirst) {
		tables = append(tables, sql.Topic{Name: t.Name, Prefix: broker.KeyPrefix(t)})
	}
	return s.tables.WithTopics(tables...), nil
}

// roleForTable returns what the RPCs for the same data need. Most system tables filter their rows instead.
func roleForTable(t *sql.Table) (auth.Action, api.Target) {
	switch {
	case t.App != "":
		return auth.Read, api.Target{App: t.App}
	case t.Scan.Source == scan.Messages:
		return auth.Read, api.Target{Stream: t.Scan.Name}
	case t.Scan.Source != 0:
		return auth.Read, api.Target{Kind: t.Scan.Name}
	case t.Name == shardTable:
		return auth.Monitor, api.Target{}
	}
	return auth.Discover, api.Target{}
}

// allowTables checks that the caller may read a table.
func (s *Service) allowTables(ctx context.Context) view.Allow {
	return func(t *sql.Table) error {
		action, scope := roleForTable(t)
		return s.Guard.Authorize(ctx, action, scope)
	}
}

// listTables is SQLService.ListTables.
func (s *Service) listTables(ctx context.Context, _ *sqlv1.ListTablesRequest) (*sqlv1.ListTablesResponse, error) {
	catalog, err := s.callerCatalog(ctx, "")
	if err != nil {
		return nil, err
	}
	out := &sqlv1.ListTablesResponse{}
	for _, t := range catalog.Tables() {
		if action, scope := roleForTable(t); action == auth.Discover || s.Guard.Visible(ctx, scope) {
			out.Tables = append(out.Tables, t.Describe())
		}
	}
	return out, nil
}

func (s *Service) systemTables() []*sql.Table {
	tables := []*sql.Table{
		sql.SystemTable("system_reminders", "Pending reminders", &v1.Reminder{}, s.reminderRows),
		sql.SystemTable("system_dead_letters", "Open dead letters", &v1.DeadLetter{}, paged(s.deadLetterPage)),
		sql.SystemTable("system_subscriptions", "Durable subscriptions and their lag", &pb.SubscriptionStatus{},
			paged(s.subscriptionPage), "subscription"),
		sql.SystemTable("system_cases", "Cases of the review queue", &reviewv1.Case{}, paged(s.casePage)),
	}
	if s.Admin.Cluster == nil {
		return tables
	}
	return append(tables,
		sql.SystemTable("system_nodes", "Nodes of the cluster", &v1.Node{}, paged(s.nodePage)),
		sql.SystemTable(shardTable, "Shards, their leaders and replicas", &v1.Shard{}, paged(s.shardPage)))
}

// paged lists all pages of a listing.
func paged[M proto.Message](page func(ctx context.Context, token string) ([]M, string, error)) sql.Lister {
	return func(ctx context.Context) iter.Seq2[proto.Message, error] {
		return func(yield func(proto.Message, error) bool) {
			for row, err := range paging.All(func(token string) ([]M, string, error) { return page(ctx, token) }) {
				if !yield(row, err) {
					return
				}
			}
		}
	}
}

func (s *Service) nodePage(ctx context.Context, _ string) ([]*v1.Node, string, error) {
	list, err := s.Admin.ListNodes(ctx, &v1.ListNodesRequest{})
	return list.GetNodes(), "", err
}

func (s *Service) shardPage(ctx context.Context, token string) ([]*v1.Shard, string, error) {
	list, err := s.Admin.ListShards(ctx, &v1.ListShardsRequest{PageSize: api.MaxPage, PageToken: token})
	return list.GetShards(), list.GetNextPageToken(), err
}

func (s *Service) subscriptionPage(ctx context.Context, _ string) ([]*pb.SubscriptionStatus, string, error) {
	if !s.Broker.Available() {
		return nil, "", nil
	}
	list, err := s.Messaging.ListSubscriptions(ctx, &pb.ListSubscriptionsRequest{})
	return list.GetSubscriptions(), "", err
}

func (s *Service) casePage(ctx context.Context, token string) ([]*reviewv1.Case, string, error) {
	if _, ok := s.Apps.Registry.Grains.Catalog.Kind(review.KindName); !ok {
		return nil, "", nil
	}
	list, err := s.Reviews.ListCases(ctx, &reviewv1.ListCasesRequest{PageSize: api.MaxPage, PageToken: token})
	return list.GetCases(), list.GetNextPageToken(), err
}

func (s *Service) deadLetterPage(ctx context.Context, token string) ([]*v1.DeadLetter, string, error) {
	list, err := s.Grains.ListDeadLetters(ctx, &v1.DeadLetterServiceListRequest{PageSize: api.MaxPage, PageToken: token})
	return slices.DeleteFunc(list.GetDeadLetters(), func(l *v1.DeadLetter) bool {
		kind, key, _ := strings.Cut(l.Grain, "/")
		return !s.Guard.Visible(ctx, api.Target{Kind: kind, Prefix: key})
	}), list.GetNextPageToken(), err
}

func (s *Service) reminderRows(ctx context.Context) iter.Seq2[proto.Message, error] {
	return func(yield func(proto.Message, error) bool) {
		targets, err := s.readableGrains(ctx)
		if err != nil {
			yield(nil, err)
			return
		}
		for _, t := range targets {
			page := func(ctx context.Context, token string) ([]*v1.Reminder, string, error) {
				req := &v1.ListRemindersRequest{Kind: t.Kind, Prefix: t.Prefix, PageSize: api.MaxPage, PageToken: token}
				list, err := s.Grains.ListReminders(ctx, req)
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

// readableGrains returns the active kinds that the caller may read, and of the others the parts that its apps own.
func (s *Service) readableGrains(ctx context.Context) (targets []api.Target, _ error) {
	for _, kind := range s.Catalog.Kinds() {
		_, active := s.Catalog.Active(kind)
		switch whole := (api.Target{Kind: kind.Name}); {
		case !active:
		case s.Guard.Visible(ctx, whole):
			targets = append(targets, whole)
		case app.HoldsUserData(kind.Name):
			listings, err := s.Apps.Registry.LoadIndex(ctx)
			if err != nil {
				return nil, err
			}
			for _, l := range listings {
				if part := (api.Target{Kind: kind.Name, Prefix: l.Name + "/"}); s.Guard.Visible(ctx, part) {
					targets = append(targets, part)
				}
			}
		}
	}
	return targets, nil
}
