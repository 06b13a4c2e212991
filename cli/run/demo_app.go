package run

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/cli"
	apps "github.com/granary-dev/granary/cli/demo"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// demoLines is how many messages of one stream are printed per second, so that the output stays readable.
const demoLines = 3

// findApp returns the application that --app names, or nil without the flag.
func findApp(a *cli.App, cmd *cobra.Command, kind string) (*apps.App, error) {
	if !cmd.Flags().Changed("app") {
		return nil, nil
	}
	found := apps.Find(kind)
	if found == nil {
		return nil, cli.Usage(cmd, "%s: unknown --app %q; want one of %s", cmd.CommandPath(), kind,
			strings.Join(apps.Kinds(), ", "))
	}
	return found, a.RequireKinds(cmd, found.Kinds...)
}

// appSuggestions returns the commands that show an application's output.
func appSuggestions(application *apps.App, address string) string {
	var b strings.Builder
	for _, stream := range application.Streams {
		fmt.Fprintf(&b, "  granary tail %s --target %s\n", stream, address)
	}
	for _, q := range application.Queries {
		name, example := proto.MessageName(q.Payload), protojson.MarshalOptions{}.Format(q.Payload)
		fmt.Fprintf(&b, "  %s\n", cli.QueryExample(q.Grain, string(name), json.RawMessage(example), address))
	}
	return b.String()
}

// appRun is a running `granary demo --app`.
type appRun struct {
	*cli.App
	queries  []apps.Query
	conn     *cli.Conn
	acked    atomic.Int64
	messages int
}

// appLine is a stream message or a query reply.
type appLine struct {
	Stream  string          `json:"stream,omitempty"`
	Query   string          `json:"query,omitempty"`
	Grain   string          `json:"grain"`
	Payload json.RawMessage `json:"payload"`
}

// runApp publishes an application's traffic and prints its output until ctx ends.
func runApp(ctx context.Context, a *cli.App, d *demo, gone <-chan string) error {
	conn, err := targetOf(d.fleet.Nodes()[0]).DialCluster()
	if err != nil {
		return err
	}
	defer conn.Close()
	r := &appRun{App: a, queries: d.app.Queries, conn: conn}
	items := make(chan *granaryv1.SubscribeItem)
	group, running := errgroup.WithContext(ctx)
	for _, stream := range d.app.Streams {
		group.Go(func() error { return apps.Follow(running, conn, stream, items) })
	}
	if d.rate > 0 {
		group.Go(func() error { return d.app.Publish(running, conn, d.rate, &r.acked) })
	}
	r.watch(running, items, gone)
	if err := group.Wait(); ctx.Err() == nil {
		return cli.Fail("rerun with --keep to keep the node logs", "demo: %w", err)
	}
	r.showQueries(context.WithoutCancel(ctx))
	if a.JSON() {
		return a.PrintJSONLine(map[string]any{"acknowledged": r.acked.Load(), "messages": r.messages})
	}
	_, err = fmt.Fprintf(a.Out, "\n%s acknowledged, %s\n", cli.Plural(r.acked.Load(), "event"),
		cli.Plural(r.messages, "stream message"))
	return err
}

func (r *appRun) watch(ctx context.Context, items <-chan *granaryv1.SubscribeItem, gone <-chan string) {
	seconds, queries := time.Tick(time.Second), time.After(2*time.Second)
	recent := map[string]int{}
	for {
		select {
		case <-ctx.Done():
			return
		case line := <-gone:
			fmt.Fprintln(r.Err, line)
		case <-seconds:
			clear(recent)
		case <-queries:
			r.showQueries(ctx)
			queries = time.After(5 * time.Second)
		case item := <-items:
			r.messages++
			stream := item.GetMessage().GetStream()
			if recent[stream]++; recent[stream] <= demoLines || r.JSON() {
				r.show(appLine{Stream: stream, Grain: item.GetGrain(), Payload: cli.Object(item.GetMessage().GetPayload())})
			}
		}
	}
}

// showQueries continues after a failed query, because the user may have killed a node on purpose.
func (r *appRun) showQueries(ctx context.Context) {
	for _, q := range r.queries {
		name := string(proto.MessageName(q.Payload).Name())
		call, cancel := context.WithTimeout(ctx, 5*time.Second)
		reply, err := q.Run(call, r.conn)
		cancel()
		if err == nil {
			r.show(appLine{Query: name, Grain: q.Grain, Payload: cli.Object(reply.GetJson())})
		} else if ctx.Err() == nil {
			fmt.Fprintln(r.Err, cli.Plain(r.conn.Failure("query "+q.Grain, err).Problem))
		}
	}
}

// show ignores write errors: a closed pipe ends the demo through [onClosedOutput].
func (r *appRun) show(l appLine) {
	if r.JSON() {
		_ = r.PrintJSONLine(l)
		return
	}
	fmt.Fprintf(r.Out, "%s  %s  %s  %s\n", time.Now().Format(time.TimeOnly), r.Screen.Out.Bold(l.Stream+l.Query),
		cli.Plain(l.Grain), l.Payload)
}
