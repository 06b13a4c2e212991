package topic

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cli"
	messagingv1 "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

var oneSubscription = cli.ExactArgs(1, "one subscription name, for example billing")

func subscriptionCommand(a *cli.App) *cobra.Command {
	t := &cli.Target{}
	return t.Group(&cobra.Command{
		Use:   "subscription",
		Short: "Manage durable subscriptions",
		Example: `  granary subscription create billing --stream orders --from beginning
  granary subscription ls`,
	}, subscriptionCreateCommand(a, t), subscriptionListCommand(a, t), subscriptionShowCommand(a, t), seekCommand(a, t),
		restrictCommand(a, t), resumeSubscriptionCommand(a, t), subscriptionRemoveCommand(a, t))
}

const allowConsumerUsage = "let the principal with this `name` consume, such as key:checkout; repeatable"

func restrictCommand(a *cli.App, t *cli.Target) *cobra.Command {
	req := &messagingv1.RestrictSubscriptionRequest{}
	var anyReader bool
	cmd := &cobra.Command{
		Use:   "restrict NAME",
		Short: "Change who may consume a subscription",
		Long: `Replaces the principals that may pull and acknowledge a subscription's messages, and keeps its position.
They also need the role to read its stream. The unscoped admin role may always consume.

JSON output: name, allowedConsumers.`,
		Example: `  granary subscription restrict verdicts --allow-consumer key:checkout
  granary subscription restrict verdicts --any-reader`,
		Args: oneSubscription,
		RunE: func(cmd *cobra.Command, args []string) error {
			if anyReader == (len(req.AllowedConsumers) > 0) {
				return cli.Usage(cmd, "use either --allow-consumer or --any-reader")
			}
			req.Subscription = args[0]
			_, err := messagingv1.NewSubscriptionServiceClient(t.For(cmd)).RestrictSubscription(cmd.Context(), req)
			if err != nil {
				return err
			}
			return a.Result(map[string]any{"name": args[0], "allowedConsumers": req.AllowedConsumers},
				"subscription "+args[0]+" may be consumed by "+allowedText(req.AllowedConsumers))
		},
	}
	cmd.Flags().StringArrayVar(&req.AllowedConsumers, "allow-consumer", []string{}, allowConsumerUsage)
	cmd.Flags().BoolVar(&anyReader, "any-reader", false, "let every reader of the stream consume")
	return cmd
}

func seekCommand(a *cli.App, t *cli.Target) *cobra.Command {
	var to string
	cmd := &cobra.Command{
		Use:   "seek NAME",
		Short: "Replay or skip a subscription's messages",
		Long: `Moves a subscription and ends its leases. Every retained message from the new position on is
delivered, even if it was acknowledged.

JSON output: name, to.`,
		Example: `  granary subscription seek billing --to beginning
  granary subscription seek billing --to 2h`,
		Args: cli.ExactArgs(1, "one subscription name and --to beginning, now or a time"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if to == "" {
				return cli.Usage(cmd, "--to is required: beginning, now or a time")
			}
			start, err := cli.ParseStart(cmd, to)
			if err != nil {
				return err
			}
			req := &messagingv1.SeekRequest{Subscription: args[0], Start: start}
			r, err := messagingv1.NewSubscriptionServiceClient(t.For(cmd)).Seek(cmd.Context(), req)
			if err != nil {
				return err
			} else if r.Incomplete {
				fmt.Fprintln(a.Err, "warning: retention has removed messages after that position; they are not delivered")
			}
			to = cmp.Or(cli.JSONTime(start.GetTime()), to)
			return a.Result(map[string]string{"name": args[0], "to": to}, "moved subscription "+args[0]+" to "+to)
		},
	}
	cmd.Flags().StringVar(&to, "to", "", "beginning, now, a `time`, or an age such as 2h; required")
	cmd.Flags().StringVar(&to, "from", "", "the same `time` as --to")
	return cmd
}

func subscriptionRemoveCommand(a *cli.App, t *cli.Target) *cobra.Command {
	return &cobra.Command{
		Use:     "rm NAME",
		Short:   "Delete a subscription",
		Long:    "Deletes a subscription and its position. Its dead-letter topic stays.\n\nJSON output: name.",
		Example: "  granary subscription rm billing",
		Args:    oneSubscription,
		RunE: func(cmd *cobra.Command, args []string) error {
			req := &messagingv1.DeleteSubscriptionRequest{Subscription: args[0]}
			if _, err := messagingv1.NewSubscriptionServiceClient(t.For(cmd)).
				DeleteSubscription(cmd.Context(), req); err != nil {
				return err
			}
			return a.Result(map[string]string{"name": args[0]}, "deleted subscription "+args[0])
		},
	}
}

func subscriptionCreateCommand(a *cli.App, t *cli.Target) *cobra.Command {
	s := &messagingv1.Subscription{Mode: messagingv1.Mode_MODE_KEY_SHARED}
	var from string
	var push pushFlags
	cmd := &cobra.Command{
		Use:   "create NAME",
		Short: "Create a subscription",
		Long: `Subscribes to a topic or to a stream of a kind. In key-shared mode, consumers share the keys and each
key stays in order. In failover mode, one consumer at a time receives everything. Shared mode keeps no order.
With --kind, --app, --webhook or --kafka-topic, the cluster delivers the messages itself.

Consuming takes messages away. With credentials, only the creator, the principals of --allow-consumer and the unscoped
admin role may therefore consume a new subscription. "granary subscription restrict" changes that later.

To feed an app the backlogs of several topics in time order, create each subscription with --paused, and then name them
all in one "granary subscription resume".

JSON output: ` + subscriptionFields + ".",
		Example: `  granary subscription create billing --stream orders --from beginning
  granary subscription create large --stream orders --filter 'data.total > 100' --max-attempts 5
  granary subscription create feed --stream orders --from beginning --app shop --event order
  granary subscription create declined --stream app.decisions/shop --filter 'data.decision.outcome == "decline"'
  granary subscription create pager --stream fraud.alerts --webhook https://hooks.example.com/fraud`,
		Args: oneSubscription,
		RunE: func(cmd *cobra.Command, args []string) error {
			if s.Name = args[0]; s.GetStream() == "" {
				return cli.Usage(cmd, "--stream is required: a topic, or a stream such as fraud.alerts")
			}
			start, err := cli.ParseStart(cmd, from)
			if err != nil {
				return err
			}
			if err := push.apply(cmd, s); err != nil {
				return err
			}
			req := &messagingv1.CreateSubscriptionRequest{Subscription: s, Start: start, Paused: push.paused}
			r, err := messagingv1.NewSubscriptionServiceClient(t.For(cmd)).CreateSubscription(cmd.Context(), req)
			if err != nil {
				return err
			}
			if r.GetExisted() && cmd.Flags().Changed("from") {
				fmt.Fprintf(a.Err, "--from does not move an existing subscription; use: granary subscription seek %s --to %q\n",
					args[0], from)
			}
			if push.app.App != "" && !r.GetExisted() && (start.GetBeginning() || start.GetTime() != nil) {
				noteTimers(a, cmd, t, &push.app)
			}
			text := cli.CreatedText("subscription "+args[0], r.GetExisted())
			switch {
			case push.paused && r.GetExisted():
				fmt.Fprintln(a.Err, "note: --paused does not pause an existing subscription")
			case push.paused:
				text += ", paused until: granary subscription resume " + args[0]
			}
			if r.GetRestricted() {
				text += "; it may be consumed by " + allowedText(r.GetSubscription().GetAllowedConsumers())
			}
			return a.Result(viewOfSubscription(r.GetSubscription()), text)
		},
	}
	f := cmd.Flags()
	f.StringVar(&s.Stream, "stream", "",
		"`name` of the topic or stream, app.decisions/APP, app.labels/APP or app.actors/APP; required")
	f.StringVar(&from, "from", "now", "where to start: beginning, now, a `time`, or an age such as 2h")
	f.Var(cli.EnumFlag(&s.Mode, cli.SubscriptionModes), "mode", "`mode`: failover, shared or key-shared")
	f.StringVar(&s.Filter, "filter", "", "`CEL` condition over key, headers, text, data and message_type")
	f.BoolVar(&s.Features, "features", false, "give each decision of app.decisions/APP its features")
	f.Var(cli.DurationFlag(&s.LeaseDuration), "lease", "time to acknowledge a message (default 30s)")
	f.Var(cli.DurationFlag(&s.MinBackoff), "min-backoff", "delay after the first failed attempt (default 1s)")
	f.Var(cli.DurationFlag(&s.MaxBackoff), "max-backoff", "longest delay between attempts (default 5m)")
	f.Uint32Var(&s.MaxAttempts, "max-attempts", 0,
		"move a message to the dead-letter topic after this `number` of attempts")
	f.StringVar(&s.DeadLetterTopic, "dead-letter-topic", "", "`name` of the dead-letter topic (default NAME.dead)")
	f.StringArrayVar(&s.AllowedConsumers, "allow-consumer", nil, allowConsumerUsage)
	f.StringVar(&push.kind.Kind, "kind", "", "deliver to the grains of this `kind`, exactly once")
	f.StringVar(&push.kind.Type, "type", "", "event `type` for --kind; required for a topic")
	f.StringVar(&push.kind.Key, "key", "", "`CEL` expression for the grain's key (default: the message's key)")
	f.StringVar(&push.app.App, "app", "", "deliver to the app of this `name`, exactly once")
	f.StringVar(&push.app.Type, "event", "", "`name` of the app's event that each message becomes")
	f.StringVar(&push.app.Source, "source", "", "`name` of the app's source that unpacks and routes each message")
	f.Var(cli.DurationFlag(&s.MaxSilence), "max-silence",
		"longest pause of the publishers, for which the app's timers and other feeds wait (default: only timers, 15s)")
	f.BoolVar(&push.paused, "paused", false, "deliver nothing to the app until the subscription is resumed")
	f.StringVar(&push.webhook.Url, "webhook", "", "post the messages to this `URL`")
	f.StringVar(&push.webhook.SecretName, "webhook-secret-name", "",
		"`name` of the nodes' signing secret file (default \"default\")")
	f.StringVar(&push.kafka.Topic, "kafka-topic", "", "write the messages to the Kafka topic of this `name`")
	return cmd
}

// pushFlags select where the cluster delivers a subscription's messages.
type pushFlags struct {
	kind, app messagingv1.KindSink
	webhook   messagingv1.Webhook
	kafka     messagingv1.KafkaSink
	paused    bool
}

func (p *pushFlags) apply(cmd *cobra.Command, s *messagingv1.Subscription) error {
	given := cmd.Flags().Changed
	destinations := slices.DeleteFunc([]string{"kind", "app", "webhook", "kafka-topic"},
		func(flag string) bool { return !given(flag) })
	switch kind, app, webhook, kafka := given("kind"), given("app"), given("webhook"), given("kafka-topic"); {
	case len(destinations) > 1:
		return cli.Usage(cmd, "use only one of --kind, --app, --webhook and --kafka-topic")
	case given("event") && given("source"):
		return cli.Usage(cmd, "use only one of --event and --source")
	case (app || given("event") || given("source")) && (p.app.App == "" || p.app.Type+p.app.Source == ""):
		return cli.Usage(cmd, "delivery to an app needs both --app and --event, or --app and --source")
	case p.paused && !app:
		return cli.Usage(cmd, "--paused needs --app")
	case given("max-silence") && !app:
		return cli.Usage(cmd, "--max-silence needs --app")
	case !kind && (given("type") || given("key")):
		return cli.Usage(cmd, "--type and --key need --kind; to select messages, use --filter")
	case !webhook && given("webhook-secret-name"):
		return cli.Usage(cmd, "--webhook-secret-name needs --webhook")
	case kind:
		s.Push = &messagingv1.Subscription_Kind{Kind: &p.kind}
	case app:
		s.Push = &messagingv1.Subscription_Kind{Kind: &p.app}
	case webhook:
		s.Push = &messagingv1.Subscription_Webhook{Webhook: &p.webhook}
	case kafka:
		s.Push = &messagingv1.Subscription_Kafka{Kafka: &p.kafka}
	}
	return nil
}
