package sql

import (
	"context"

	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
	"github.com/granary-dev/granary/query/sql"
)

// describeSync is SyncService.DescribeSync.
func (s *Service) describeSync(ctx context.Context, req *sqlv1.DescribeSyncRequest,
) (*sqlv1.DescribeSyncResponse, error) {
	synced, err := s.synced(ctx, req.Table)
	if err != nil {
		return nil, err
	}
	return synced.Describe(ctx)
}

// findRemovedRows is SyncService.FindRemovedRows.
func (s *Service) findRemovedRows(ctx context.Context, req *sqlv1.FindRemovedRowsRequest,
) (*sqlv1.FindRemovedRowsResponse, error) {
	synced, err := s.synced(ctx, req.Table)
	if err != nil {
		return nil, err
	}
	return synced.FindRemoved(ctx, req)
}

func (s *Service) synced(ctx context.Context, table string) (*sql.Synced, error) {
	catalog, err := s.callerCatalog(ctx, table)
	if err != nil {
		return nil, err
	}
	synced, err := catalog.Synced(table)
	if err != nil {
		return nil, err
	}
	return synced, s.allowTables(ctx)(synced.Table())
}
