package load

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/loadtest/queue"
	messagingv1 "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

const loadQueue = "load run queue"

func loadQueueCommand(a *cli.App) *cobra.Command {
	t, o := &cli.Target{}, queue.Options{Mode: messagingv1.Mode_MODE_KEY_SHARED}
	cmd := &cobra.Command{
		Use:   "queue",
		Short: "Publish, consume and acknowledge messages",
		Long: `Runs producers and consumers on a temporary topic. A ledger checks that no message is lost, altered,
stored twice, redelivered after a confirmed acknowledgement or out of key order, and the command exits 1 if one
is. The rate covers the time until the last acknowledgement. Ctrl-C stops publishing; a second one exits.

JSON output: topic, published, acked, redelivered, restarts, seconds, publish_seconds, messages_per_second, p50_ms,
p99_ms, found, violations.`,
		Example: `  granary load run queue --for 10s
  granary load run queue --messages 1000000 --backlog
  granary load run queue --rate 5000 --batch 50 --churn 0.1`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if o.Messages > 0 && !cmd.Flags().Changed("for") {
				o.For = 0
			}
			if err := o.Check(); err != nil {
				return cli.Usage(cmd, "%s: %v", loadQueue, err)
			}
			return runQueue(cmd.Context(), a, t, o)
		},
	}
	t.AddTo(cmd)
	f := cmd.Flags()
	f.DurationVar(&o.For, "for", 10*time.Second, "how long to publish")
	f.IntVar(&o.Messages, "messages", 0, "publish this `number` of messages instead")
	f.IntVar(&o.Rate, "rate", 0, "maximum `number` of messages per second")
	f.IntVar(&o.Producers, "producers", 4, "`number` of producers")
	f.IntVar(&o.Consumers, "consumers", 4, "`number` of consumers")
	f.IntVar(&o.Keys, "keys", 10_000, "`number` of keys")
	f.IntVar(&o.Batch, "batch", 1000, "`number` of messages per call")
	f.IntVar(&o.Size, "size", 128, "`number` of bytes per payload")
	f.Var(cli.EnumFlag(&o.Mode, cli.SubscriptionModes), "mode", "`mode`: failover, shared or key-shared")
	f.BoolVar(&o.Backlog, "backlog", false, "publish everything before consuming")
	f.Float64Var(&o.Churn, "churn", 0, "`fraction` of batches in which a consumer nacks or disconnects")
	return cmd
}

func runQueue(ctx context.Context, a *cli.App, t *cli.Target, o queue.Options) error {
	conns, err := t.DialSeveral(ctx, loadQueue, max(o.Producers, o.Consumers), (*cli.Target).DialCluster)
	if err != nil {
		return err
	}
	defer cli.CloseAll(conns)
	for _, c := range conns {
		o.Conns = append(o.Conns, c)
	}
	live := a.NewLiveLine()
	o.Progress = func(published, acked int) {
		live.Show(cli.Count(published) + " published, " + cli.Count(acked) + " acked")
	}
	o.Timeout = max(t.Timeout, time.Minute)
	r, err := queue.Run(ctx, o)
	live.Clear()
	if err != nil {
		return conns[0].Failure(loadQueue, err)
	}
	if err := showQueue(a, r); err != nil || r.Found == 0 {
		return err
	}
	return cli.Fail("granary subscription ls --stream "+r.Topic,
		loadQueue+": the ledger found %s", cli.Plural(r.Found, "violation"))
}

func showQueue(a *cli.App, r *queue.Report) error {
	if a.JSON() {
		return a.PrintJSON(r)
	}
	figures := []cli.Figure{
		{"published", fmt.Sprintf("%s in %.1f s", cli.Count(r.Published), r.PublishSeconds)},
		{"acknowledged", fmt.Sprintf("%s in %.1f s", cli.Count(r.Acked), r.Seconds)},
		{"rate", cli.Count(int(r.Rate)) + " messages/s"},
		{"latency", cli.Millis(r.P50) + " p50, " + cli.Millis(r.P99) + " p99, from publish to acknowledgement"},
		{"redelivered", cli.Count(r.Redelivered) + ", with " + cli.Plural(r.Restarts, "consumer restart")},
		{"violations", cli.Count(r.Found)},
	}
	for _, v := range r.Violations {
		figures = append(figures, cli.Figure{" ", cli.Plain(v)})
	}
	return a.PrintFigures(figures...)
}
