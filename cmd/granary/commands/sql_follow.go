package commands

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/status"

	messagingv1 "github.com/granary-dev/granary/proto/granary/messaging/v1"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

const windowHelp = `With --window, the statement runs once over each closed event-time window, and may use :window_start
and :window_end. Otherwise it runs over each batch of new messages. Other tables are read as they are at that moment.`

// continuousFlags turn a statement into a continuous query.
type continuousFlags struct {
	query sqlv1.ContinuousQuery
	from  string
}

func (c *continuousFlags) addTo(cmd *cobra.Command) {
	f, q := cmd.Flags(), &c.query
	f.StringVar(&c.from, "from", "now", "where to start following: beginning, now, a `time`, or an age such as 2h")
	f.StringVar(&q.Source, "source", "", "the `table` to follow, if the statement reads several streams")
	f.Var(newDurationFlag(&q.Window), "window", "length of the event-time windows")
	f.Var(newDurationFlag(&q.Lateness), "lateness", "keep a window open until event time is this far past its end")
	f.Var(newDurationFlag(&q.Settle), "settle", "then keep it open until it gets no message for this long (default 5s)")
	f.Var(newDurationFlag(&q.Idle), "idle", "close past windows when the source is silent for this long (default 1m)")
}

func (a *app) readContinuous(cmd *cobra.Command, c *continuousFlags, in *sqlInput, args []string,
) (*sqlv1.ContinuousQuery, *messagingv1.Start, error) {
	start, err := parseStart(cmd, c.from)
	if err != nil {
		return nil, nil, err
	}
	request, err := a.readStatement(cmd, in, args)
	c.query.Sql, c.query.Parameters = request.GetSql(), request.GetParameters()
	return &c.query, start, err
}

// followFlags are those of "granary sql --follow".
type followFlags struct {
	continuousFlags
	enabled bool
	max     uint64
}

func (f *followFlags) addTo(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&f.enabled, "follow", false, "keep running over the new rows of a stream, topic or event table")
	cmd.Flags().Uint64Var(&f.max, "max", 0, "stop following after this `number` of rows")
	f.continuousFlags.addTo(cmd)
}

func (f *followFlags) check(cmd *cobra.Command) error {
	if f.enabled && cmd.Flags().Changed("at") {
		return usageFailure(cmd, "--at does not work with --follow; use --from to start in the past")
	}
	for _, name := range []string{"from", "source", "window", "lateness", "settle", "idle", "max"} {
		if !f.enabled && cmd.Flags().Changed(name) {
			return usageFailure(cmd, "--%s needs --follow", name)
		}
	}
	return nil
}

// follow prints rows until it is interrupted. The timeout covers only the start.
func (c *sqlClient) follow(cmd *cobra.Command, f *followFlags, in *sqlInput, args []string) error {
	query, start, err := c.readContinuous(cmd, &f.continuousFlags, in, args)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(cmd.Context())
	defer cancel(nil)
	timer := time.AfterFunc(c.conn.timeout, func() { cancel(context.DeadlineExceeded) })
	defer timer.Stop()
	stream, err := sqlv1.NewViewServiceClient(c.conn).Follow(ctx, &sqlv1.FollowRequest{Query: query, Start: start})
	p := &followPrinter{sqlClient: c, line: c.newLiveLine(), max: f.max}
	defer p.line.clear()
	for err == nil {
		var r *sqlv1.FollowResponse
		if r, err = stream.Recv(); err == nil {
			timer.Stop()
			if done, err := p.print(r); done || err != nil {
				return err
			}
		}
	}
	if cmd.Context().Err() != nil {
		return nil
	} else if cause := context.Cause(ctx); cause != nil {
		err = status.FromContextError(cause).Err()
	}
	return c.conn.callFailure("follow", err)
}

type followPrinter struct {
	*sqlClient
	line      *liveLine
	writer    rowWriter
	rows, max uint64
	skipped   string
	warned    time.Time
}

func (p *followPrinter) print(r *sqlv1.FollowResponse) (done bool, _ error) {
	if p.writer == nil {
		p.writer = p.newRowWriter(r.Columns)
	}
	p.line.clear()
	for _, row := range r.Rows {
		if err := p.writer.row(row.Values); err != nil {
			return false, err
		}
		if p.rows++; p.rows == p.max {
			done = true
			break
		}
	}
	if p.rows > 0 { // a table's first rows set its widths
		if err := p.writer.flush(); err != nil {
			return false, err
		}
	}
	if r.Progress == nil {
		return done, nil
	}
	if text := skippedText(r.Progress); text != p.skipped && (done || time.Since(p.warned) > 10*time.Second) {
		p.skipped, p.warned = text, time.Now()
		fmt.Fprintln(p.Err, "warning: skipped so far:", text)
	}
	if p.screen.errTerminal {
		p.line.show(fmt.Sprintf("following: %s read, %s in open windows",
			several(r.Progress.Messages, "message"), count(r.Progress.Pending)))
	}
	return done, nil
}
