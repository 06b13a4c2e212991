package topic

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cli"
	messagingv1 "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

func resumeSubscriptionCommand(a *cli.App, t *cli.Target) *cobra.Command {
	return &cobra.Command{
		Use:   "resume NAME...",
		Short: "Start or resume paused subscriptions",
		Long: `Starts subscriptions that were created with --paused. Name all those of an app in one command, so that their
backlogs are merged by event time. It also continues a webhook that was paused because its receiver answered 410 Gone.
After an error, repeat the command.

JSON output, one object for each name: name, wasPaused.`,
		Example: `  granary subscription resume billing
  granary subscription resume logins payouts`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return cli.Usage(cmd, "%s takes one or more subscription names", cmd.CommandPath())
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, names []string) error {
			return resumeAll(cmd.Context(), a, messagingv1.NewSubscriptionServiceClient(t.For(cmd)), names)
		},
	}
}

func resumeAll(ctx context.Context, a *cli.App, client messagingv1.SubscriptionServiceClient, names []string) error {
	for _, name := range names[1:] { // a misspelt name must not let the earlier ones start alone
		_, err := client.GetSubscription(ctx, &messagingv1.GetSubscriptionRequest{Subscription: name})
		if err != nil {
			return err
		}
	}
	for _, name := range names {
		res, err := client.Resume(ctx, &messagingv1.ResumeRequest{Subscription: name})
		if err != nil {
			return err
		}
		text := "resumed subscription " + name
		if !res.GetWasPaused() {
			text = "subscription " + name + " is not paused"
		}
		err = a.Result(map[string]any{"name": name, "wasPaused": res.GetWasPaused()}, text)
		if err != nil {
			return err
		}
	}
	return nil
}
