package commands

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

	apps "github.com/granary-dev/granary/internal/cli/demo"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// demoLines is how many messages of one stream are printed per second, so that the output stays readable.
const demoLines = 3

// findApp returns the application that --app names, or nil without the flag.
func (a *app) findApp(cmd *cobra.Command, kind string) (*apps.App, error) {
	if !cmd.Flags().Changed("app") {
		return nil, nil
	}
	found := apps.Find(kind)
	if found == nil {
		return nil, usageFailure(cmd, "%s: unknown --app %q; want one of %s", cmd.CommandPath(), kind,
			strings.Join(apps.Kinds(), ", "))
	}
	return found, a.requireKinds(cmd, found.Kinds...)
}

// appSuggestions returns the commands that show an application's output.
func appSuggestions(application *apps.App, address string) string {
	var b strings.Builder
	for _, stream := range application.Streams {
		fmt.Fprintf(&b, "  granary tail %s --target %s\n", stream, address)
	}
	for _, q := range application.Queries {
		name, example := proto.MessageName(q.Payload), protojson.MarshalOptions{}.Format(q.Payload)
		fmt.Fprintf(&b, "  %s\n", queryExample(q.Grain, string(name), json.RawMessage(example), address))
	}
	return b.String()
}

// appRun is a running `granary demo --app`.
type appRun struct {
	*app
	queries  []apps.Query
	conn     *nodeConn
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
func (a *app) runApp(ctx context.Context, d *demo, gone <-chan string) error {
	conn, err := targetOf(d.fleet.Nodes()[0]).dialCluster()
	if err != nil {
		return err
	}
	defer conn.Close()
	r := &appRun{app: a, queries: d.app.Queries, conn: conn}
	items := make(chan *granaryv1.SubscribeItem)
	// The node must not see the deadline of --for, or it could fail a call just before ctx ends.
	running, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	context.AfterFunc(ctx, stop)
	group, running := errgroup.WithContext(running)
	for _, stream := range d.app.Streams {
		group.Go(func() error { return apps.Follow(running, conn, stream, items) })
	}
	if d.rate > 0 {
		group.Go(func() error { return d.app.Publish(running, conn, d.rate, &r.acked) })
	}
	r.watch(running, items, gone)
	if err := group.Wait(); ctx.Err() == nil {
		return failed("rerun with --keep to keep the node logs", "demo: %w", err)
	}
	r.showQueries(context.WithoutCancel(ctx))
	if a.json() {
		return a.printJSONLine(map[string]any{"acknowledged": r.acked.Load(), "messages": r.messages})
	}
	_, err = fmt.Fprintf(a.Out, "\n%s acknowledged, %s\n", several(r.acked.Load(), "event"),
		several(r.messages, "stream message"))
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
			if recent[stream]++; recent[stream] <= demoLines || r.json() {
				r.show(appLine{Stream: stream, Grain: item.GetGrain(), Payload: object(item.GetMessage().GetPayload())})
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
			r.show(appLine{Query: name, Grain: q.Grain, Payload: object(reply.GetJson())})
		} else if ctx.Err() == nil {
			fmt.Fprintln(r.Err, plain(r.conn.callFailure("query "+q.Grain, err).problem))
		}
	}
}

// show ignores write errors: a closed pipe ends the demo through SIGPIPE.
func (r *appRun) show(l appLine) {
	if r.json() {
		_ = r.printJSONLine(l)
		return
	}
	fmt.Fprintf(r.Out, "%s  %s  %s  %s\n", time.Now().Format(time.TimeOnly), r.screen.out.bold(l.Stream+l.Query),
		plain(l.Grain), l.Payload)
}
