package sql

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/status"

	"github.com/granary-dev/granary/cli"
	messagingv1 "github.com/granary-dev/granary/proto/granary/messaging/v1"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

const windowHelp = `With --window, the statement runs once over each closed event-time window, and may use :window_start
and :window_end. Otherwise it takes each new row alone, so it cannot aggregate. It can look up states, as they are at
that moment, but cannot join another stream.`

// continuousFlags turn a statement into a continuous query.
type continuousFlags struct {
	query sqlv1.ContinuousQuery
	from  string
}

func (c *continuousFlags) addTo(cmd *cobra.Command) {
	f, q := cmd.Flags(), &c.query
	f.StringVar(&c.from, "from", "now", "where to start following: beginning, now, a `time`, or an age such as 2h")
	f.StringVar(&q.Source, "source", "", "the `table` to follow, if the statement reads several streams")
	f.Var(cli.DurationFlag(&q.Window), "window", "length of the event-time windows")
	f.Var(cli.DurationFlag(&q.Lateness), "lateness", "keep a window open until event time is this far past its end")
	f.Var(cli.DurationFlag(&q.Settle), "settle", "then keep it open until it gets no message for this long (default 5s)")
	f.Var(cli.DurationFlag(&q.Idle), "idle", "close past windows when the source is silent for this long (default 1m)")
}

func readContinuous(a *cli.App, cmd *cobra.Command, c *continuousFlags, in *sqlInput, args []string,
) (*sqlv1.ContinuousQuery, *messagingv1.Start, error) {
	start, err := cli.ParseStart(cmd, c.from)
	if err != nil {
		return nil, nil, err
	}
	request, err := readStatement(a, cmd, in, args)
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
		return cli.Usage(cmd, "--at does not work with --follow; use --from to start in the past")
	}
	for _, name := range []string{"from", "source", "window", "lateness", "settle", "idle", "max"} {
		if !f.enabled && cmd.Flags().Changed(name) {
			return cli.Usage(cmd, "--%s needs --follow", name)
		}
	}
	return nil
}

// follow prints rows until it is interrupted. The timeout covers only the start.
func (c *sqlClient) follow(cmd *cobra.Command, f *followFlags, in *sqlInput, args []string) error {
	query, start, err := readContinuous(c.App, cmd, &f.continuousFlags, in, args)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(cmd.Context())
	defer cancel(nil)
	timer := time.AfterFunc(c.conn.Timeout, func() { cancel(context.DeadlineExceeded) })
	defer timer.Stop()
	stream, err := sqlv1.NewViewServiceClient(c.conn).Follow(ctx, &sqlv1.FollowRequest{Query: query, Start: start})
	p := &followPrinter{sqlClient: c, line: c.NewLiveLine(), max: f.max}
	defer p.line.Clear()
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
	return c.conn.Failure("follow", err)
}

type followPrinter struct {
	*sqlClient
	line      *cli.LiveLine
	writer    rowWriter
	rows, max uint64
	skipped   string
	warned    time.Time
}

func (p *followPrinter) print(r *sqlv1.FollowResponse) (done bool, _ error) {
	if p.writer == nil {
		p.writer = p.newRowWriter(r.Columns)
	}
	p.line.Clear()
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
	if p.Screen.ErrTerminal {
		p.line.Show(fmt.Sprintf("following: %s read, %s in open windows",
			cli.Plural(r.Progress.Messages, "message"), cli.Count(r.Progress.Pending)))
	}
	return done, nil
}
