package grain

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/internal/duration"
	"github.com/granary-dev/granary/persistence/retention"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

func retentionCommand(a *cli.App) *cobra.Command {
	t := &cli.Target{}
	return t.Group(&cobra.Command{
		Use:     "retention",
		Short:   "Limit how long history, messages and idle grains are kept",
		Example: "  granary retention set --kind account --max-age 90d\n  granary retention ls",
	}, retentionSetCommand(a, t), retentionListCommand(a, t), retentionResumeCommand(a, t))
}

const retentionFields = "app, kind or stream, and those that are set of maxAgeSeconds, expireBefore,\n" +
	"latestPerKey, tombstoneAgeSeconds, idleTtlSeconds."

func retentionSetCommand(a *cli.App, t *cli.Target) *cobra.Command {
	p := &retention.Policy{}
	var forever bool
	cmd := &cobra.Command{
		Use:   "set",
		Short: "Set the retention policy of an app, kind or stream",
		Long: `Replaces the whole policy of an app, kind or stream. Data expires in the background once any limit
applies to it, and cannot be brought back. Expiring history never changes a grain's state; --idle-ttl deletes whole
grains.

--app takes --max-age and --before. It covers the app's events, decisions, ids, review cases and messages, and warns of
windows and labels that need older events.

JSON output: ` + retentionFields,
		Example: `  granary retention set --app payments --max-age 400d
  granary retention set --kind account --max-age 90d --idle-ttl 365d
  granary retention set --stream fraud.alerts --latest
  granary retention set --kind account --forever`,
		Args: cli.ExactArgs(0, "no arguments; use --app, --kind or --stream"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := retention.Validate(p); err != nil {
				return cli.Usage(cmd, "retention set: %v", err)
			}
			if forever != retention.Forever(p) {
				return cli.Usage(cmd, "retention set takes either --forever, or any of --max-age, --before, "+
					"--latest and --idle-ttl")
			}
			r, err := granaryv1.NewRetentionServiceClient(t.For(cmd)).
				SetPolicy(cmd.Context(), &granaryv1.SetPolicyRequest{Policy: p})
			if err != nil {
				return err
			}
			for _, warning := range r.GetWarnings() {
				fmt.Fprintf(a.Err, "warning: %s\n", cli.Plain(warning))
			}
			if a.JSON() {
				return a.PrintJSON(viewOfRetention(p))
			}
			typ, name := retentionTarget(p)
			_, err = fmt.Fprintf(a.Out, "%s %s: %s\nprevious policy: %s\n", typ, cli.Plain(name), retentionText(p),
				retentionText(r.GetPrevious()))
			return err
		},
	}
	f := cmd.Flags()
	age := func(name, usage string, field **durationpb.Duration) {
		f.Func(name, usage, func(text string) error {
			d, err := duration.Parse(text)
			if err != nil {
				return errors.New("want a duration such as 12h or 90d")
			}
			*field = durationpb.New(d)
			return nil
		})
	}
	f.StringVar(&p.App, "app", "", "limit the data of the app with this `name`")
	f.StringVar(&p.Kind, "kind", "", "limit the history of this `kind`")
	f.StringVar(&p.Stream, "stream", "", "limit the messages of the stream with this `name`")
	age("max-age", "expire what is older than this `duration`, such as 12h or 90d", &p.MaxAge)
	f.Func("before", "expire what was journaled before this `time`", func(text string) error {
		at, err := cli.ParseMoment(text, time.Now())
		p.ExpireBefore = timestamppb.New(at)
		return err
	})
	f.BoolVar(&p.LatestPerKey, "latest", false, "keep only the latest record of each grain, or message of each key")
	age("tombstone-age", "with --stream and --latest, keep tombstones for this `duration` (default 1d)", &p.TombstoneAge)
	age("idle-ttl", "delete the kind's grains after this `duration` without a record", &p.IdleTtl)
	f.BoolVar(&forever, "forever", false, "remove the policy and keep everything")
	return cmd
}

func retentionListCommand(a *cli.App, t *cli.Target) *cobra.Command {
	return &cobra.Command{
		Use:   "ls",
		Short: "List retention policies",
		Long: `Lists all policies. Apps, kinds and streams without one are kept forever.

JSON output, one object per line: ` + retentionFields,
		Example: "  granary retention ls",
		Args:    cli.ExactArgs(0, "no arguments"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			r, err := granaryv1.NewRetentionServiceClient(t.For(cmd)).
				ListPolicies(cmd.Context(), &granaryv1.ListPoliciesRequest{})
			if err != nil {
				return err
			}
			if pause := r.GetPause(); pause != nil {
				fmt.Fprintf(a.Err, "warning: %s; see granary retention resume --help\n", cli.Plain(retention.PauseText(pause)))
			}
			if len(r.GetPolicies()) == 0 && !a.JSON() {
				_, err = fmt.Fprintln(a.Out, "no retention policies that you may see: without one, everything is kept forever")
				return err
			}
			table := a.NewTable("TYPE", "NAME", "POLICY")
			for _, p := range r.GetPolicies() {
				typ, name := retentionTarget(p)
				err = cmp.Or(err, table.Item(viewOfRetention(p), typ, name, retentionText(p)))
			}
			return cmp.Or(err, table.Flush())
		},
	}
}

func retentionResumeCommand(a *cli.App, t *cli.Target) *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:   "resume",
		Short: "Let data expire again after a gap in time",
		Long: `Retention pauses after a gap of more than an hour, such as a restore, an outage or a clock jump. This command
ends the pause. Everything that is too old by the cluster's clock then expires, and cannot be brought back.

If the clock is wrong, correct it first. To keep data that aged during the gap, first raise its limit with
"granary retention set". Without --yes, the command only describes the pause.

JSON output: resumed, and after a pause since, now, affected.`,
		Example: "  granary retention resume --yes",
		Args:    cli.ExactArgs(0, "no arguments"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if yes {
				r, err := granaryv1.NewRetentionServiceClient(t.For(cmd)).
					ResumeRetention(cmd.Context(), &granaryv1.ResumeRetentionRequest{})
				if err != nil {
					return err
				}
				return printResumed(a, r.GetEnded())
			}
			r, err := granaryv1.NewRetentionServiceClient(t.For(cmd)).
				ListPolicies(cmd.Context(), &granaryv1.ListPoliciesRequest{})
			switch {
			case err != nil:
				return err
			case r.GetPause() == nil:
				return printResumed(a, nil)
			}
			return cli.Usage(cmd, "%s; check the clock, then add --yes to confirm",
				cli.Plain(retention.PauseText(r.GetPause())))
		},
	}
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "confirm that data may expire")
	return cmd
}

func printResumed(a *cli.App, ended *granaryv1.RetentionPause) error {
	view, text := map[string]any{"resumed": ended != nil}, "retention is not paused"
	if ended != nil {
		view["since"], view["now"], view["affected"] = cli.JSONTime(ended.Since), cli.JSONTime(ended.Now), ended.Affected
		text = "retention resumed; it was paused since " + cli.TimeText(ended.Since)
	}
	return a.Result(view, text)
}

type retentionView struct {
	App          string  `json:"app,omitempty"`
	Kind         string  `json:"kind,omitempty"`
	Stream       string  `json:"stream,omitempty"`
	MaxAge       float64 `json:"maxAgeSeconds,omitempty"`
	ExpireBefore string  `json:"expireBefore,omitempty"`
	LatestPerKey bool    `json:"latestPerKey,omitempty"`
	TombstoneAge float64 `json:"tombstoneAgeSeconds,omitempty"`
	IdleTTL      float64 `json:"idleTtlSeconds,omitempty"`
}

func viewOfRetention(p *retention.Policy) retentionView {
	return retentionView{App: p.GetApp(), Kind: p.GetKind(), Stream: p.GetStream(),
		MaxAge:       p.GetMaxAge().AsDuration().Seconds(),
		ExpireBefore: cli.JSONTime(p.GetExpireBefore()), LatestPerKey: p.GetLatestPerKey(),
		TombstoneAge: p.GetTombstoneAge().AsDuration().Seconds(), IdleTTL: p.GetIdleTtl().AsDuration().Seconds()}
}

func retentionTarget(p *retention.Policy) (typ, name string) {
	if p.GetApp() != "" {
		return "app", p.GetApp()
	}
	if p.GetStream() != "" {
		return "stream", p.GetStream()
	}
	return "kind", p.GetKind()
}

func retentionText(p *retention.Policy) string {
	var parts []string
	add := func(applies bool, text string) {
		if applies {
			parts = append(parts, text)
		}
	}
	add(retention.Forever(p), "keep forever")
	add(p.GetMaxAge() != nil, "expire after "+exactAge(p.GetMaxAge().AsDuration()))
	add(p.GetExpireBefore() != nil, "expire before "+cli.ExpiryText(p.GetExpireBefore()))
	add(p.GetLatestPerKey(), "keep the latest per key")
	add(p.GetLatestPerKey() && p.GetStream() != "", "keep tombstones for "+exactAge(retention.TombstoneAge(p)))
	add(p.GetIdleTtl() != nil, "delete grains idle for "+exactAge(p.GetIdleTtl().AsDuration()))
	return strings.Join(parts, ", ")
}

// exactAge is the inverse of [duration.Parse].
func exactAge(d time.Duration) string {
	if day := 24 * time.Hour; d%day == 0 {
		return fmt.Sprintf("%dd", d/day)
	}
	return strings.NewReplacer("h0m0s", "h", "m0s", "m").Replace(d.String())
}
