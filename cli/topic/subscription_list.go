package topic

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cli"
	messagingv1 "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

const subscriptionFields = "name, stream, mode, filter, lease, maxAttempts, deadLetterTopic, push,\n" +
	"allowedConsumers, features, maxSilence"

type subscriptionView struct {
	Name            string `json:"name"`
	Stream          string `json:"stream"`
	Mode            string `json:"mode"`
	Filter          string `json:"filter,omitempty"`
	Lease           string `json:"lease"`
	MaxAttempts     uint32 `json:"maxAttempts"`
	DeadLetterTopic string `json:"deadLetterTopic,omitempty"`
	Push            string `json:"push,omitempty"`

	AllowedConsumers []string `json:"allowedConsumers,omitempty"`
	Features         bool     `json:"features,omitempty"`
	MaxSilence       string   `json:"maxSilence,omitempty"`
}

func viewOfSubscription(s *messagingv1.Subscription) subscriptionView {
	push := s.GetWebhook().GetUrl()
	if source := s.GetKind().GetSource(); source != "" {
		push = "app:" + s.GetKind().GetApp() + "/sources/" + source
	} else if app := s.GetKind().GetApp(); app != "" {
		push = "app:" + app + "/" + s.GetKind().GetType()
	} else if s.GetKind() != nil {
		push = "kind:" + s.GetKind().GetKind()
	} else if s.GetKafka() != nil {
		push = "kafka:" + s.GetKafka().GetTopic()
	}
	return subscriptionView{Name: s.GetName(), Stream: s.GetStream(),
		Mode:   cli.EnumText(s.GetMode(), cli.SubscriptionModes),
		Filter: s.GetFilter(), Lease: cli.OptionalDuration(s.GetLeaseDuration()), MaxAttempts: s.GetMaxAttempts(),
		DeadLetterTopic: s.GetDeadLetterTopic(), Push: push, AllowedConsumers: s.GetAllowedConsumers(),
		Features: s.GetFeatures(), MaxSilence: cli.OptionalDuration(s.GetMaxSilence())}
}

func allowedText(principals []string) string {
	return cli.Plain(cmp.Or(strings.Join(principals, ", "), "any reader of the stream"))
}

type subscriptionStatusView struct {
	subscriptionView
	Lag            uint64   `json:"lag"`
	LagTruncated   bool     `json:"lagTruncated"`
	Oldest         string   `json:"oldest,omitempty"`
	Leased         uint64   `json:"leased"`
	Acked          uint64   `json:"acked"`
	DeadLettered   uint64   `json:"deadLettered"`
	Expired        uint64   `json:"expired"`
	FilterFailures uint64   `json:"filterFailures,omitempty"`
	FilterError    string   `json:"filterError,omitempty"`
	Consumers      []string `json:"consumers,omitempty"`
	LastError      string   `json:"lastError,omitempty"`
	Paused         string   `json:"paused,omitempty"`
	Gaps           uint64   `json:"gaps,omitempty"`

	Stalled []stalledShardView `json:"stalled,omitempty"`
}

type stalledShardView struct {
	Shard  uint64 `json:"shard"`
	Reason string `json:"reason"`
}

func subscriptionListCommand(a *cli.App, t *cli.Target) *cobra.Command {
	var req messagingv1.ListSubscriptionsRequest
	cmd := &cobra.Command{
		Use:   "ls",
		Short: "List subscriptions and their lag",
		Long: `Lists subscriptions by name. LAG counts unacknowledged messages; a trailing + marks a lower bound.
DEAD counts those that were moved to the dead-letter topic.
EXPIRED counts those that a maximum age removed before they were acknowledged.
FILTER ERRORS counts those on which the filter failed. They go to the dead-letter topic, by default NAME.dead.

JSON output, one object per line: ` + subscriptionFields + `,
lag, lagTruncated, oldest, leased, acked, deadLettered, expired, consumers, lastError, paused, gaps,
stalled (shard, reason), filterFailures, filterError.`,
		Example: "  granary subscription ls --stream orders",
		Args:    cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			table := a.NewTable("NAME", "STREAM", "MODE", ">LAG", ">OLDEST", ">LEASED", ">ACKED", ">DEAD",
				">?EXPIRED", ">?FILTER ERRORS", "?LAST ERROR", "?PUSH")
			r, err := messagingv1.NewSubscriptionServiceClient(t.For(cmd)).ListSubscriptions(cmd.Context(), &req)
			if err != nil {
				return err
			}
			return cli.PrintList(table, "subscription", r.GetSubscriptions(), func(s *messagingv1.SubscriptionStatus) error {
				return printSubscription(a, table, s)
			})
		},
	}
	cmd.Flags().StringVar(&req.Stream, "stream", "", "list only the subscriptions to the stream of this `name`")
	return cmd
}

func subscriptionShowCommand(a *cli.App, t *cli.Target) *cobra.Command {
	return &cobra.Command{
		Use:   "show NAME",
		Short: "Show a subscription's settings and progress",
		Long: `Shows a subscription's settings, who may consume it, and its progress.

JSON output: as for granary subscription ls.`,
		Example: "  granary subscription show billing",
		Args:    oneSubscription,
		RunE: func(cmd *cobra.Command, args []string) error {
			req := &messagingv1.GetSubscriptionRequest{Subscription: args[0]}
			r, err := messagingv1.NewSubscriptionServiceClient(t.For(cmd)).GetSubscription(cmd.Context(), req)
			if err != nil {
				return err
			}
			v := viewOfStatus(r.GetStatus())
			if a.JSON() {
				return a.PrintJSON(v)
			}
			return a.PrintFigures(v.figures()...)
		},
	}
}

// figures omits the settings that are not set.
func (v subscriptionStatusView) figures() []cli.Figure {
	delivery := cli.Figure{"allowed consumers", allowedText(v.AllowedConsumers)}
	if v.Push != "" {
		delivery = cli.Figure{"push", cli.Plain(v.Push)}
	}
	stream := v.Stream
	if v.Features {
		stream += ", with features"
	}
	all := []cli.Figure{{"name", v.Name}, {"stream", stream}, {"mode", v.Mode}, {"filter", cli.Plain(v.Filter)},
		{"lease", v.Lease}, {"dead-letter topic", v.DeadLetterTopic}, delivery, {"max silence", v.MaxSilence},
		{"active consumers", cli.Plain(strings.Join(v.Consumers, ", "))}, {"lag", v.lagText()},
		{"leased", cli.Count(v.Leased)}, {"acked", cli.Count(v.Acked)}, {"dead", cli.Count(v.DeadLettered)},
		{"expired", cli.Count(v.Expired)}, {"last error", cli.Plain(v.errorText())}}
	return slices.DeleteFunc(all, func(f cli.Figure) bool { return f[1] == "" })
}

func viewOfStatus(s *messagingv1.SubscriptionStatus) subscriptionStatusView {
	v := subscriptionStatusView{subscriptionView: viewOfSubscription(s.GetSubscription()),
		Lag: s.GetLag(), LagTruncated: s.GetLagTruncated(), Oldest: cli.JSONTime(s.GetOldestTime()), Leased: s.GetLeased(),
		Acked: s.GetAcked(), DeadLettered: s.GetDeadLettered(), Consumers: s.GetConsumers(), LastError: s.GetLastError(),
		Paused: s.GetPaused(), Expired: s.GetExpired(), FilterFailures: s.GetFilterFailures(),
		FilterError: s.GetFilterError(), Gaps: s.GetGaps()}
	for _, shard := range s.GetStalled() {
		v.Stalled = append(v.Stalled, stalledShardView{shard.GetShard(), shard.GetReason()})
	}
	return v
}

func (v subscriptionStatusView) lagText() string {
	if v.LagTruncated {
		return cli.Count(v.Lag) + "+"
	}
	return cli.Count(v.Lag)
}

// errorText returns what most needs an operator, or "".
func (v subscriptionStatusView) errorText() string {
	var stalled []string
	for _, s := range v.Stalled {
		stalled = append(stalled, fmt.Sprint(s.Shard))
	}
	switch {
	case v.Paused != "":
		return "paused: " + v.Paused
	case len(stalled) > 0:
		return fmt.Sprintf("stalled on shard %s: %s", strings.Join(stalled, ", "), v.Stalled[0].Reason)
	case v.Gaps > 0:
		return strings.TrimSuffix("skipped "+cli.Plural(v.Gaps, "abandoned segment")+"; "+v.LastError, "; ")
	}
	return v.LastError
}

func printSubscription(a *cli.App, t *cli.Table, s *messagingv1.SubscriptionStatus) error {
	v := viewOfStatus(s)
	if a.JSON() {
		return a.PrintJSONLine(v)
	}
	oldest := "-"
	if s.GetOldestTime() != nil {
		oldest = max(time.Since(s.GetOldestTime().AsTime()), 0).Round(time.Second).String()
	}
	return t.Row(v.Name, v.Stream, v.Mode, v.lagText(), oldest, cli.Count(v.Leased), cli.Count(v.Acked),
		cli.Count(v.DeadLettered), cli.Count(v.Expired), cli.CountOrDash(v.FilterFailures),
		cli.Clip(cli.Dash(v.errorText()), 40), cli.Dash(v.Push))
}
