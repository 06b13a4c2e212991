package commands

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/status"

	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

// sqlClient runs queries on a node.
type sqlClient struct {
	*app
	conn *nodeConn
	// limited applies the timeout to a whole query. The default is too short for that, so it covers only the start.
	limited bool
}

func (a *app) dialSQL(cmd *cobra.Command, t *target) (*sqlClient, error) {
	conn, err := t.dial()
	return &sqlClient{a, conn, cmd.Flags().Changed("timeout")}, err
}

// stream passes each response to receive. It returns nil only after a complete result, which starts with its columns.
func (c *sqlClient) stream(ctx context.Context, request *sqlv1.StreamQueryRequest,
	receive func(*sqlv1.StreamQueryResponse) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	timer := time.AfterFunc(c.conn.timeout, func() { cancel(context.DeadlineExceeded) })
	defer timer.Stop()
	fail := func(err error) error {
		if cause := context.Cause(ctx); cause != nil {
			err = status.FromContextError(cause).Err()
		}
		return c.conn.callFailure("query", err)
	}
	stream, err := sqlv1.NewSQLServiceClient(c.conn).StreamQuery(ctx, request)
	if err != nil {
		return fail(err)
	}
	for started := false; ; started = true {
		r, err := stream.Recv()
		if started && errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return fail(err)
		}
		if !c.limited {
			timer.Stop()
		}
		if err := receive(r); err != nil {
			return err
		}
	}
}

func (c *sqlClient) listTables(ctx context.Context) ([]*sqlv1.Table, error) {
	ctx, cancel := c.conn.call(ctx)
	defer cancel()
	list, err := sqlv1.NewSQLServiceClient(c.conn).ListTables(ctx, &sqlv1.ListTablesRequest{})
	if err != nil {
		return nil, c.conn.callFailure("list tables", err)
	}
	return list.Tables, nil
}

func queryProgress(rows int64, stats *sqlv1.Stats) string {
	return fmt.Sprintf("%s (%s scanned in %.2f s)",
		several(rows, "row"), count(stats.GetRowsScanned()), stats.GetElapsed().AsDuration().Seconds())
}
