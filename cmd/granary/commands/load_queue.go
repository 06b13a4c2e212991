package commands

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/loadtest/queue"
	messagingv1 "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

const loadQueue = "load run queue"

func (a *app) loadQueueCommand() *cobra.Command {
	t, o := &target{}, queue.Options{Mode: messagingv1.Mode_MODE_KEY_SHARED}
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
		Args: noArguments,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if o.Messages > 0 && !cmd.Flags().Changed("for") {
				o.For = 0
			}
			if err := o.Check(); err != nil {
				return usageFailure(cmd, "%s: %v", loadQueue, err)
			}
			return a.loadQueue(cmd.Context(), t, o)
		},
	}
	t.addTo(cmd)
	f := cmd.Flags()
	f.DurationVar(&o.For, "for", 10*time.Second, "how long to publish")
	f.IntVar(&o.Messages, "messages", 0, "publish this `number` of messages instead")
	f.IntVar(&o.Rate, "rate", 0, "maximum `number` of messages per second")
	f.IntVar(&o.Producers, "producers", 4, "`number` of producers")
	f.IntVar(&o.Consumers, "consumers", 4, "`number` of consumers")
	f.IntVar(&o.Keys, "keys", 10_000, "`number` of keys")
	f.IntVar(&o.Batch, "batch", 1000, "`number` of messages per call")
	f.IntVar(&o.Size, "size", 128, "`number` of bytes per payload")
	f.Var(newEnumFlag(&o.Mode, subscriptionModes), "mode", "`mode`: failover, shared or key-shared")
	f.BoolVar(&o.Backlog, "backlog", false, "publish everything before consuming")
	f.Float64Var(&o.Churn, "churn", 0, "`fraction` of batches in which a consumer nacks or disconnects")
	return cmd
}

func (a *app) loadQueue(ctx context.Context, t *target, o queue.Options) error {
	conns, err := t.dialSeveral(ctx, loadQueue, max(o.Producers, o.Consumers), (*target).dialCluster)
	if err != nil {
		return err
	}
	defer closeAll(conns)
	for _, c := range conns {
		o.Conns = append(o.Conns, c)
	}
	live := a.newLiveLine()
	o.Progress = func(published, acked int) { live.show(count(published) + " published, " + count(acked) + " acked") }
	o.Timeout = max(t.timeout, time.Minute)
	r, err := queue.Run(ctx, o)
	live.clear()
	if err != nil {
		return conns[0].callFailure(loadQueue, err)
	}
	if err := a.showQueue(r); err != nil || r.Found == 0 {
		return err
	}
	return failed("granary subscription ls --stream "+r.Topic,
		loadQueue+": the ledger found %s", several(r.Found, "violation"))
}

func (a *app) showQueue(r *queue.Report) error {
	if a.json() {
		return a.printJSON(r)
	}
	figures := []figure{
		{"published", fmt.Sprintf("%s in %.1f s", count(r.Published), r.PublishSeconds)},
		{"acknowledged", fmt.Sprintf("%s in %.1f s", count(r.Acked), r.Seconds)},
		{"rate", count(int(r.Rate)) + " messages/s"},
		{"latency", millis(r.P50) + " p50, " + millis(r.P99) + " p99, from publish to acknowledgement"},
		{"redelivered", count(r.Redelivered) + ", with " + several(r.Restarts, "consumer restart")},
		{"violations", count(r.Found)},
	}
	for _, v := range r.Violations {
		figures = append(figures, figure{" ", plain(v)})
	}
	return a.figures(figures...)
}
