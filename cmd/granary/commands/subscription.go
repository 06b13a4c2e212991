package commands

import (
	"cmp"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/timestamppb"

	messagingv1 "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

type subscriptionClient = messagingv1.SubscriptionServiceClient

var (
	newSubscriptionClient = messagingv1.NewSubscriptionServiceClient
	subscriptionModes     = []string{"failover", "shared", "key-shared"}
	oneSubscription       = authArgs(1, "one subscription name, for example billing")
)

func (a *app) subscriptionCommand() *cobra.Command {
	t := &target{}
	cmd := a.group(&cobra.Command{
		Use:   "subscription",
		Short: "Manage durable subscriptions",
		Example: `  granary subscription create billing --stream orders --from beginning
  granary subscription ls`,
	}, a.subscriptionCreateCommand(t), a.subscriptionListCommand(t), a.seekCommand(t), a.resumeSubscriptionCommand(t),
		a.subscriptionRemoveCommand(t))
	t.addTo(cmd)
	return cmd
}

func parseStart(cmd *cobra.Command, text string) (*messagingv1.Start, error) {
	if text == "now" || text == "beginning" {
		return &messagingv1.Start{Beginning: text == "beginning"}, nil
	}
	at, err := parseMoment(text, time.Now())
	if err != nil || text == "0" { // an age of 0 means now, but a Kafka user means the beginning
		return nil, usageFailure(cmd, "invalid starting point %q: "+
			"want beginning, now, a time such as 2026-03-01T12:00:00Z, or an age such as 10m", text)
	}
	return &messagingv1.Start{Time: timestamppb.New(at)}, nil
}

func (a *app) seekCommand(t *target) *cobra.Command {
	var to string
	cmd := &cobra.Command{
		Use:   "seek NAME",
		Short: "Replay or skip a subscription's messages",
		Long: `Moves a subscription and ends its leases. Every retained message from the new position on is
delivered, even if it was acknowledged.

JSON output: name, to.`,
		Example: `  granary subscription seek billing --to beginning
  granary subscription seek billing --to 2h`,
		Args: authArgs(1, "one subscription name and --to beginning, now or a time"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if to == "" {
				return usageFailure(cmd, "--to is required: beginning, now or a time")
			}
			start, err := parseStart(cmd, to)
			if err != nil {
				return err
			}
			req := &messagingv1.SeekRequest{Subscription: args[0], Start: start}
			r, err := callService(cmd, t, newSubscriptionClient, subscriptionClient.Seek, req)
			if err != nil {
				return err
			} else if r.Incomplete {
				fmt.Fprintln(a.Err, "warning: retention has removed messages after that position; they are not delivered")
			}
			to = cmp.Or(jsonTime(start.GetTime()), to)
			return a.printResult(map[string]string{"name": args[0], "to": to}, "moved subscription "+args[0]+" to "+to)
		},
	}
	cmd.Flags().StringVar(&to, "to", "", "beginning, now, a `time`, or an age such as 2h; required")
	cmd.Flags().StringVar(&to, "from", "", "the same `time` as --to")
	return cmd
}

func (a *app) resumeSubscriptionCommand(t *target) *cobra.Command {
	return &cobra.Command{
		Use:   "resume NAME",
		Short: "Resume a paused webhook",
		Long: `Continues the deliveries of a webhook that was paused because its receiver answered 410 Gone.

JSON output: name, wasPaused.`,
		Example: "  granary subscription resume billing",
		Args:    oneSubscription,
		RunE: func(cmd *cobra.Command, args []string) error {
			req := &messagingv1.ResumeRequest{Subscription: args[0]}
			res, err := callService(cmd, t, newSubscriptionClient, subscriptionClient.Resume, req)
			if err != nil {
				return err
			}
			text := "resumed subscription " + args[0]
			if !res.GetWasPaused() {
				text = "subscription " + args[0] + " is not paused"
			}
			return a.printResult(map[string]any{"name": args[0], "wasPaused": res.GetWasPaused()}, text)
		},
	}
}

func (a *app) subscriptionRemoveCommand(t *target) *cobra.Command {
	return &cobra.Command{
		Use:     "rm NAME",
		Short:   "Delete a subscription",
		Long:    "Deletes a subscription and its position. Its dead-letter topic stays.\n\nJSON output: name.",
		Example: "  granary subscription rm billing",
		Args:    oneSubscription,
		RunE: func(cmd *cobra.Command, args []string) error {
			req := &messagingv1.DeleteSubscriptionRequest{Subscription: args[0]}
			if _, err := callService(cmd, t, newSubscriptionClient, subscriptionClient.DeleteSubscription, req); err != nil {
				return err
			}
			return a.printResult(map[string]string{"name": args[0]}, "deleted subscription "+args[0])
		},
	}
}
